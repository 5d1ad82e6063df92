"""Test the Dockerfile without building the image."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.monitoring.servers import receiving

ROOT = Path(__file__).parents[2]
LINES = (ROOT / "Dockerfile").read_text().replace("\\\n", " ").splitlines()


def instructions(name: str) -> list[str]:
    return [line.removeprefix(f"{name} ") for line in LINES if line.startswith(f"{name} ")]


def test_image_is_built_in_a_separate_stage() -> None:
    assert instructions("FROM")[1:] == ["base AS build", "base"]


def test_base_image_is_pinned_by_digest_and_has_the_python_of_the_project() -> None:
    version = re.escape((ROOT / ".python-version").read_text().strip())
    base = instructions("FROM")[0]

    assert re.fullmatch(rf"python:{version}-slim-\w+@sha256:[0-9a-f]{{64}} AS base", base)


def test_container_does_not_run_as_root() -> None:
    (user,) = instructions("USER")

    assert re.fullmatch(r"[1-9]\d+:[1-9]\d+", user)
    assert LINES.index(f"USER {user}") > LINES.index("FROM base")


def test_copied_files_exist_and_are_not_ignored() -> None:
    allowed = {
        line.removeprefix("!")
        for line in (ROOT / ".dockerignore").read_text().splitlines()
        if line.startswith("!")
    }
    sources = [
        source
        for copied in instructions("COPY")
        if not copied.startswith("--from")
        for source in copied.split()[:-1]
    ]

    assert sources
    assert all((ROOT / source).exists() for source in sources)
    assert {source.partition("/")[0] for source in sources} == allowed


def test_container_starts_the_daemon_and_has_no_secrets() -> None:
    assert not any("TOKEN" in one or "SECRET" in one for one in instructions("ENV"))
    assert instructions("ENTRYPOINT") == ['["qlop"]']
    assert instructions("CMD") == ['["run"]']


def test_image_does_not_contain_pvesim() -> None:
    assert not any("pvesim" in line for line in LINES)


@pytest.mark.real
def test_health_check_ignores_a_proxy() -> None:
    (check,) = instructions("HEALTHCHECK")
    _, *arguments = json.loads(check.partition("CMD")[2])
    with receiving() as daemon, receiving() as proxy:
        command = [sys.executable, *(word.replace("9650", str(daemon.port)) for word in arguments)]
        subprocess.run(command, env={"http_proxy": f"http://127.0.0.1:{proxy.port}"}, check=True)

    assert (daemon.requests, proxy.requests) == ([("/healthz", b"")], [])
