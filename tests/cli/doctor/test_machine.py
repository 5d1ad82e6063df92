"""The repository of the manifests is checked with git, and nothing in it is run."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from qlop.adapters.settings.settings import Settings
from qlop.cli.doctor import machine
from qlop.model.messages.check_result import Outcome

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # runs git several times
]


def git(root: Path, *arguments: str) -> None:
    identity = ["-c", "user.name=ani", "-c", "user.email=ani@example.org"]
    subprocess.run(
        ["git", "-C", str(root), *identity, *arguments], check=True, capture_output=True
    )


def test_changes_must_be_committed(tmp_path: Path) -> None:
    assert machine.check_repository(tmp_path) == []

    (tmp_path / "web.yaml").write_text("a: 1\n")
    (result,) = machine.check_repository(tmp_path)
    assert (result.outcome, "is not in git" in result.message) == (Outcome.WARN, True)

    git(tmp_path, "init")
    (result,) = machine.check_repository(tmp_path)
    assert "changes that are not committed (1)" in result.message

    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "-m", "First manifests")
    (result,) = machine.check_repository(tmp_path)
    assert result.outcome is Outcome.PASS


def test_commands_in_the_repository_are_not_run(tmp_path: Path) -> None:
    (tmp_path / "web.yaml").write_text("a: 1\n")
    git(tmp_path, "init")
    git(tmp_path, "config", "core.fsmonitor", f"touch {tmp_path / 'run'}; false")

    machine.check_repository(tmp_path)

    assert not (tmp_path / "run").exists()


def test_missing_host_keys_are_reported_for_each_node(tmp_path: Path) -> None:
    settings = Settings.model_validate(
        {
            "api": {
                "endpoints": ["pve1", "pve2"],
                "token_id": "qlop@pve!daemon",
                "token_secret": "x",
            },
            "ssh": {"key_file": tmp_path / "key", "known_hosts": tmp_path / "known_hosts"},
        }
    )

    found = asyncio.run(machine.check_ssh(settings))  # Its thread needs real time.

    assert [result.outcome for result in found] == [Outcome.WARN, Outcome.WARN]
    assert found[1].message.startswith("SSH to pve2 does not work: the known hosts file")
