"""Test the systemd unit with systemd."""

import shutil
import subprocess
from pathlib import Path

import pytest

UNIT = Path(__file__).parents[2] / "systemd" / "qlop.service"
EXPOSURE_MAX = 25
"""The maximum exposure level in tenths. systemd's scale is from 0 to 10."""

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # systemd-analyze is slow
]


def analyzed(*arguments: str) -> subprocess.CompletedProcess[str]:
    assert shutil.which("systemd-analyze"), "systemd-analyze is missing: apt-get install systemd"
    return subprocess.run(
        ["systemd-analyze", *arguments], capture_output=True, text=True, check=False
    )


def test_unit_has_a_low_exposure_level() -> None:
    done = analyzed(
        "security", "--offline=true", "--no-pager", f"--threshold={EXPOSURE_MAX}", str(UNIT)
    )

    assert done.returncode == 0, done.stdout[-2000:]
    assert "Overall exposure level" in done.stdout


def test_unit_hides_no_file_that_the_metrics_of_the_process_need() -> None:
    assert "ProcSubset=pid" not in UNIT.read_text().splitlines()


def test_unit_is_valid(tmp_path: Path) -> None:
    program = tmp_path / "qlop"
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    copy = tmp_path / "qlop.service"
    copy.write_text(UNIT.read_text().replace("/opt/qlop/bin/qlop", str(program)))

    done = analyzed("verify", "--man=no", str(copy))

    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_invalid_unit_is_detected(tmp_path: Path) -> None:
    copy = tmp_path / "qlop.service"
    copy.write_text(UNIT.read_text().replace("WatchdogSec=5min", "WatchdogSeconds=5min"))

    done = analyzed("verify", "--man=no", str(copy))

    assert "WatchdogSeconds" in done.stderr
