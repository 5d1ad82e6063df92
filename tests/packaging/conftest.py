"""Build the packages once for all tests, and give each test a machine of its own."""

import fcntl
import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.packaging import pve1
from tests.packaging.machine import Machine, booted


@pytest.fixture(scope="session")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The Debian package. The wheel is beside it."""
    own = tmp_path_factory.getbasetemp()
    dist = (own.parent if "PYTEST_XDIST_WORKER" in os.environ else own) / "dist"
    with dist.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not dist.exists():
            environment = {k: v for k, v in os.environ.items() if not k.startswith("COVERAGE")}
            environment |= {"DEBFULLNAME": "Ani & Budi / IT", "DEBEMAIL": "it@example.org"}
            script = Path(__file__).parents[2] / "scripts" / "package"
            subprocess.run([script, dist], env=environment, check=True)
    (found,) = dist.glob("*.deb")
    return found


@pytest.fixture
def machine(package: Path, tmp_path: Path) -> Iterator[Machine]:
    """A machine on which ``scripts/package`` has been run."""
    with booted(tmp_path / "machine") as found:
        found.upload(package)
        yield found


@pytest.fixture
def node(machine: Machine, tmp_path: Path) -> Iterator[Callable[[list[str]], str]]:
    """The shell of the node pve1."""
    with pve1.serving(machine, tmp_path / "pve1") as shell:
        yield shell
