"""``qlop demo`` from start to end, with the real daemon."""

import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from tests.e2e.served import PREAMBLE, service
from tests.guides.guide import Guide
from tests.real_guests.real_site import vm

ROOT = Path(__file__).parents[2]

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # the simulated cluster runs in real time, five times as fast
    pytest.mark.timeout(180),
]


TIMEOUT_S = 60.0


def daemons(home: Path) -> list[str]:
    """Return the ids of the daemons that a demo in ``home`` has started."""
    found = subprocess.run(
        ["pgrep", "-f", f"qlop run --config {home}"], capture_output=True, text=True, check=False
    )
    return found.stdout.split()


def run_demo(tmp_path: Path, *options: str) -> subprocess.CompletedProcess[str]:
    environment = {
        **{name: value for name, value in os.environ.items() if not name.startswith("QLOP_")},
        "XDG_RUNTIME_DIR": str(tmp_path),
    }
    return subprocess.run(
        [sys.executable, "-m", "qlop", "demo", "--once", "--port", "0", "--speed", "5", *options],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=150,
    )


@pytest.mark.guide("monitoring.md#prometheus", "Try it")
def test_demo_creates_all_guests_and_checks_them_in_the_simulator(
    tmp_path: Path, guide: Guide
) -> None:
    home = tmp_path / "home"
    _, *options = guide.take("scripts/demo").split()

    manifests = tmp_path / "manifests"
    manifests.mkdir()
    web = vm(
        "web",
        "127.1.0.2{index}/24",
        replicas="2",
        backup='{schedule: "02:30", storage: nas}',
        cloudInit="{user: admin}",
        health="[{http: {port: 1}, interval: 1s, timeout: 1s}]",
    )
    after_web = service("report", power="running", dependsOn="[web]")
    (manifests / "all.yaml").write_text(PREAMBLE + web + after_web)

    done = run_demo(tmp_path, f"--directory={home}", f"--desired-state={manifests}", *options)

    assert done.returncode == 0, done.stdout[-4000:] + done.stderr
    lines = done.stdout.splitlines()
    assert lines[-1] == "converged: 3/3 guests"
    assert "2/3 guests have a good backup: qlop backups" in lines
    assert sorted(line.split()[3] for line in lines if "  ready  " in line) == [
        "report",
        "web-1",
        "web-2",
    ]
    assert len(lines) <= 30, done.stdout
    assert "scripts/demo --real" in done.stdout
    assert "open Prometheus" in done.stdout
    assert "http_sd" not in (home / "monitoring" / "prometheus.yml").read_text()
    assert (home / "journal.sqlite3").exists()
    assert "Traceback" not in (home / "daemon.log").read_text()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signal_stops_the_demo_and_its_daemon(tmp_path: Path, number: signal.Signals) -> None:
    home = tmp_path / "home"
    demo = subprocess.Popen(
        [sys.executable, "-m", "qlop", "demo", "--port", "0", "--directory", str(home)],
        cwd=ROOT,
        env={**os.environ, "XDG_RUNTIME_DIR": str(tmp_path)},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    until_s = time.monotonic() + TIMEOUT_S
    while not (started := daemons(home)) and time.monotonic() < until_s:
        threading.Event().wait(0.1)

    demo.send_signal(number)

    assert started
    assert demo.wait(TIMEOUT_S) == 0
    assert daemons(home) == []


@pytest.mark.parametrize("edited", [False, True], ids=["unchanged", "edited"])
def test_edited_manifests_are_kept_when_the_demo_ends(tmp_path: Path, *, edited: bool) -> None:
    demo = subprocess.Popen(
        [sys.executable, "-m", "qlop", "demo", "--port", "0"],
        cwd=ROOT,
        env={**os.environ, "XDG_RUNTIME_DIR": str(tmp_path), "TMPDIR": str(tmp_path)},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )
    until_s = time.monotonic() + TIMEOUT_S
    while not daemons(tmp_path) and time.monotonic() < until_s:
        threading.Event().wait(0.1)
    (home,) = tmp_path.glob("qlop-demo-*")
    manifests = home / "desired-state"
    if edited:
        (manifests / "cluster.yaml").write_text("# mine")

    demo.terminate()
    _, errors = demo.communicate(timeout=TIMEOUT_S)

    assert (f"Your edited manifests are kept in {manifests}" in errors.replace("\n", "")) is edited
    assert list(home.glob("*")) == ([manifests] if edited else [])
