"""Test that ``scripts/setup`` finds the right Python, and names missing programs."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

SETUP = Path(__file__).parents[2] / "scripts" / "setup"
NEEDED = {
    "chromium-headless-shell": "chromium-headless-shell",
    "haproxy": "haproxy",
    "keepalived": "keepalived",
    "socat": "socat",
    "lego": "lego",
    "pebble": "pebble",
    "etcd": "etcd-server",
    "curl": "curl",
    "git": "git",
    "sshd": "openssh-server",
    "ssh-keygen": "openssh-client",
    "promtool": "prometheus",
    "amtool": "prometheus-alertmanager",
    "ansible-playbook": "ansible-core",
    "sudo": "sudo",
    "ip": "iproute2",
    "man": "man-db",
    "pgrep": "procps",
    "systemd-analyze": "systemd",
    "pg_createcluster": "postgresql",
    "mariadbd": "mariadb-server-core",
    "mariadb-dump": "mariadb-client",
    "openssl": "openssl",
    "rsync": "rsync",
    "arping": "iputils-arping",
    "bzip2": "bzip2",
    "xz": "xz-utils",
    "zstd": "zstd",
    "age": "age",
    "fakeroot": "fakeroot",
}
IN_SBIN = {"haproxy", "keepalived", "ip", "mariadbd", "sshd"}
"""These are also looked for in /usr/sbin, where this machine may have them."""


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    """A machine without apt-get, with a Python environment that is already complete."""
    (tmp_path / "scripts").mkdir()
    shutil.copy(SETUP, tmp_path / "scripts" / "setup")
    shutil.copy(SETUP.parents[1] / ".python-version", tmp_path)
    for folder in ("bin", ".venv/bin"):
        (tmp_path / folder).mkdir(parents=True)
    for name in ("dirname", "id", "sh"):
        found = shutil.which(name)
        assert found is not None, name
        (tmp_path / "bin" / name).symlink_to(found)
    program(tmp_path / ".venv" / "bin" / "python")
    return tmp_path


def program(path: Path, script: str = "") -> None:
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def set_up(machine: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [str(machine / "scripts" / "setup"), *arguments],
        env={"PATH": str(machine / "bin")},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.slow(reason="needs the programs of the gate in /usr/sbin")
@pytest.mark.parametrize("missing", sorted(NEEDED.keys() - IN_SBIN))
def test_missing_program_is_reported_with_its_package(machine: Path, missing: str) -> None:
    for name in NEEDED.keys() - {missing}:
        program(machine / "bin" / name)

    done = set_up(machine, "--test")

    assert done.returncode == 1
    assert done.stderr == (
        "setup: the tests need programs that are not installed; as root: apt-get install"
        f" {NEEDED[missing]}\n"
    )


@pytest.mark.slow(reason="needs the programs of the gate in /usr/sbin")
def test_all_missing_packages_are_in_one_command(machine: Path) -> None:
    program(machine / "bin" / "sshd")

    assert set_up(machine, "--test").stderr.endswith(
        "apt-get install chromium-headless-shell etcd-server socat lego pebble"
        " curl git openssh-client prometheus prometheus-alertmanager ansible-core sudo"
        " man-db procps openssl rsync iputils-arping systemd postgresql bzip2 xz-utils mariadb-client zstd"
        " age fakeroot\n"
    )


@pytest.fixture
def old_machine(machine: Path) -> Path:
    """A machine whose ``.venv`` and ``python3`` have another version of Python."""
    for name in ("find", "mkdir", "rm"):
        (machine / "bin" / name).symlink_to(shutil.which(name) or name)
    for name in (".venv/bin/python", "bin/python3"):
        program(machine / name, "exit 1")
    return machine


@pytest.mark.slow(reason="creates a virtual environment")
def test_environment_with_another_python_is_replaced(old_machine: Path) -> None:
    version = (old_machine / ".python-version").read_text().strip()
    (old_machine / f"bin/python{version}").symlink_to(Path(sys.executable).resolve())
    (old_machine / ".venv/.setup-run").touch()

    set_up(old_machine)  # It ends at the requirements, which this machine lacks.

    found = subprocess.check_output([old_machine / ".venv/bin/python", "-V"], text=True)
    assert found.startswith(f"Python {version}.")
    assert not (old_machine / ".venv/.setup-run").exists()


def test_environment_stays_if_no_python_can_be_installed(old_machine: Path) -> None:
    done = set_up(old_machine)

    assert done.returncode == 1
    assert done.stderr.endswith("as root: apt-get install python3 python3-venv\n")
    assert (old_machine / ".venv/bin/python").exists()


def test_tests_without_mysql_are_announced(machine: Path) -> None:
    script = shutil.copy(SETUP.with_name("install-mysql"), machine / "scripts")

    done = subprocess.run(
        [script], env={"PATH": str(machine / "bin")}, capture_output=True, text=True, check=True
    )

    assert done.stdout.endswith("so the tests of plain dumps use MariaDB instead of MySQL\n")
