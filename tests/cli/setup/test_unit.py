"""The systemd service is installed for the paths of this installation."""

import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from qlop.adapters.system import paths
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import unit
from qlop.cli.setup.unit import Installation

NOW = datetime(2026, 12, 24, 16, tzinfo=UTC)
SYSTEM_UNIT = Path(__file__).parents[3] / "systemd" / "qlop.service"


def installation(root: Path, config: Path = paths.SETTINGS) -> Installation:
    return Installation(
        config=config,
        secret=config.with_name("api-token"),
        program=Path("/opt/qlop/bin/qlop"),
        units=root / "units",
        groups=root / "groups",
    )


@pytest.fixture
def systemctl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Programs of systemd that only record how they were called."""
    log = tmp_path / "calls"
    for name in ("systemctl", "systemd-sysusers"):
        program = tmp_path / "bin" / name
        program.parent.mkdir(exist_ok=True)
        program.write_text(f'#!/bin/sh\necho "{name} $*" >> {log}\n')
        program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.environ['PATH']}")
    return log


def test_standard_paths_need_no_change_of_the_unit(tmp_path: Path) -> None:
    assert unit.unit_text(installation(tmp_path)) == SYSTEM_UNIT.read_text()


def test_unit_has_the_paths_of_another_installation(tmp_path: Path) -> None:
    text = unit.unit_text(installation(tmp_path, Path("/etc/qlop-test/qlop.yaml")))

    assert "Environment=QLOP_CONFIG=/etc/qlop-test/qlop.yaml\nStateDirectory=qlop\n" in text
    assert "LoadCredential=api-token:/etc/qlop-test/api-token\n" in text


@pytest.mark.real
@pytest.mark.slow  # starts several processes
def test_changed_unit_is_kept_and_the_service_restarted(tmp_path: Path, systemctl: Path) -> None:
    assert unit.install(installation(tmp_path), NOW) is None
    (tmp_path / "units" / "qlop.service").write_text("[Service]\n# mine\n")

    copy = unit.install(installation(tmp_path), NOW)

    assert copy is not None
    assert "# mine" in copy.read_text()
    assert (tmp_path / "units" / "qlop.service").read_text() == SYSTEM_UNIT.read_text()
    assert systemctl.read_text().splitlines()[-5:] == [
        "systemctl daemon-reload",
        "systemctl stop qlop",
        "systemd-sysusers ",
        "systemctl reenable qlop",
        "systemctl restart qlop",
    ]


@pytest.mark.real
@pytest.mark.slow  # starts several processes
def test_service_that_does_not_start_is_an_error(tmp_path: Path, systemctl: Path) -> None:
    program = systemctl.parent / "bin" / "systemctl"
    program.write_text('#!/bin/sh\n[ "$1" != restart ] || { echo "Job failed." >&2; exit 1; }\n')

    with pytest.raises(CommandError, match=r"`systemctl restart qlop` failed: Job failed\."):
        unit.install(installation(tmp_path), NOW)


def test_service_is_not_offered_without_systemd(tmp_path: Path) -> None:
    assert "systemd is not running" in unit.obstacle(installation(tmp_path), tmp_path / "none")


@pytest.mark.usefixtures("systemctl")
def test_service_can_not_use_a_home_directory(tmp_path: Path) -> None:
    found = unit.obstacle(installation(tmp_path, Path("/home/ani/qlop.yaml")), tmp_path)

    assert found.startswith("/home/ani/qlop.yaml is in /home, which the service can't see.")


@pytest.mark.real
@pytest.mark.slow  # starts processes
def test_prepared_unit_is_not_started_and_replaces_none(tmp_path: Path, systemctl: Path) -> None:
    for config in (paths.SETTINGS, Path("/etc/other/qlop.yaml")):
        unit.prepare(installation(tmp_path, config))

    assert (tmp_path / "units" / "qlop.service").read_text() == SYSTEM_UNIT.read_text()
    assert systemctl.read_text() == "systemctl daemon-reload\nsystemd-sysusers \n"
