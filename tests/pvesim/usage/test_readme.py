"""The examples in pvesim's README work when copied."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.lab import START, Lab
from pvesim.pytest_plugin import ServedCluster
from pvesim.serve.running import DIRECTORY_VARIABLE
from tests.contract.test_recordings import GUEST_FLOORS
from tests.pvesim import clients

README = (Path(__file__).parents[3] / "pvesim" / "README.md").read_text(encoding="utf-8")
LABELS = {
    "status": "HTTP status",
    "texts": "error message",
    "config": "configuration that later reads show",
    "outcome": "how tasks end",
    "answer": "the whole answer",
}


def example(beginning: str) -> str:
    """Return the example that begins with this text."""
    (found,) = re.findall(rf"```[a-z]+\n({re.escape(beginning)}.*?)```", README, re.DOTALL)
    return str(found)


@pytest.mark.real
@pytest.mark.slow  # starts several programs
@pytest.mark.timeout(90)
def test_first_example(pvesim_cluster: ServedCluster) -> None:
    home = str(Path(pvesim_cluster.connection.token_file).parent)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"

    done = subprocess.run(
        ["bash", "-euc", example('eval "$(pvesim env)"')],
        env={**os.environ, DIRECTORY_VARIABLE: home, "PATH": path},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stderr
    assert '"node":"pve3"' in done.stdout
    assert ":qmclone:9001:root@pam!qlop:" in done.stdout
    assert done.stdout.endswith("node pve2: power down\n")


@pytest.mark.real
@pytest.mark.slow  # starts pytest
@pytest.mark.timeout(90)
def test_pytest_example(tmp_path: Path) -> None:
    (tmp_path / "test_backup.py").write_text(example("# test_backup.py"), encoding="utf-8")
    kept = {name: value for name, value in os.environ.items() if name != "REQUESTS_CA_BUNDLE"}

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--rootdir", str(tmp_path), str(tmp_path)],
        cwd=tmp_path,
        env=kept,
        capture_output=True,
        text=True,
        check=False,
    )

    assert "3 passed" in done.stdout, done.stdout


@pytest.mark.real
@pytest.mark.slow  # Ansible starts a process for each task
@pytest.mark.timeout(300)
def test_ansible_example(pvesim_cluster: ServedCluster, tmp_path: Path) -> None:
    done = clients.play(example("# site.yml"), pvesim_cluster.connection, tmp_path)

    assert re.findall(r"(?:ok|changed|failed)=\d+", done.stdout) == [
        "ok=3",
        "changed=3",
        "failed=0",
    ]


def test_accidents(lab: Lab) -> None:

    for line in example("pvesim do guest 9001").splitlines():
        assert lab.by_hand(shlex.join(shlex.split(line)[2:])), line


def test_own_cluster() -> None:
    lab = Lab(cluster_spec.load(example("# cluster.yaml")))
    token = "PVEAPIToken=ci@pve!build=11111111-2222-3333-4444-555555555555"

    assert lab.call("GET", "/nodes/alpha/qemu/100/status/current", as_=token).status == 200
    assert commands.do(lab.cluster, "guest 100 hang-app nginx", START)
    assert commands.do(lab.cluster, "guest 100 stop", START)


@pytest.mark.parametrize("question", GUEST_FLOORS)
def test_documented_shares_equal_the_tested_minimum(question: str) -> None:
    assert f"| {LABELS[question]} | {GUEST_FLOORS[question]} % |" in README
