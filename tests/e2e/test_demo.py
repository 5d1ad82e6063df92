"""``qlop demo`` from start to end, with the real daemon."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.served import PREAMBLE, service, wait_until
from tests.guides.guide import Guide
from tests.real_guests.real_site import vm
from tests.time_limits import TIMEOUT_S
from tests.warm_start import programs

ROOT = Path(__file__).parents[2]

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # the simulated cluster runs in real time, five times as fast
    pytest.mark.timeout(180),
]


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
    words = ("demo", "--once", "--port", "0", "--speed", "5", *options)
    return subprocess.run(
        [programs.python(), "-m", "qlop", *words],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=2 * TIMEOUT_S,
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
    assert lines[-1] == "3/3 guests match their manifests"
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


@pytest.mark.parametrize(("number", "edited"), [(signal.SIGHUP, False), (signal.SIGTERM, True)])
def test_signal_stops_the_demo_and_its_daemon_and_keeps_only_edited_manifests(
    tmp_path: Path, number: signal.Signals, *, edited: bool
) -> None:
    demo = subprocess.Popen(
        [sys.executable, "-m", "qlop", "demo", "--port", "0"],
        cwd=ROOT,
        env={**os.environ, "XDG_RUNTIME_DIR": str(tmp_path), "TMPDIR": str(tmp_path)},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )
    wait_until(lambda: daemons(tmp_path))
    (home,) = tmp_path.glob("qlop-demo-*")
    manifests = home / "desired-state"
    if edited:
        (manifests / "cluster.yaml").write_text("# mine")

    demo.send_signal(number)
    _, errors = demo.communicate(timeout=TIMEOUT_S)

    assert (demo.returncode, daemons(tmp_path)) == (0, [])
    assert (f"Your edited manifests are kept in {manifests}" in errors.replace("\n", "")) is edited
    assert list(home.glob("*")) == ([manifests] if edited else [])


SIGNAL_AT_THE_START = """
import runpy, signal, subprocess

class Interrupted(subprocess.Popen):
    def __init__(self, words, *more, **options):
        super().__init__(words, *more, **options)
        if "--config" in words:
            signal.raise_signal(signal.{name})

signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores it.
subprocess.Popen = Interrupted
runpy.run_module("qlop", run_name="__main__")
"""


@pytest.mark.parametrize(
    ("name", "options", "code"),
    [("SIGTERM", (), 0), ("SIGINT", (), 0), ("SIGHUP", ("--once",), 130)],
)
def test_signal_at_the_start_of_the_daemon_leaves_nothing_behind(tmp_path, name, options, code):
    done = subprocess.run(
        [
            sys.executable,
            "-c",
            SIGNAL_AT_THE_START.format(name=name),
            "demo",
            "--port",
            "0",
            *options,
        ],
        cwd=ROOT,
        env={**os.environ, "XDG_RUNTIME_DIR": str(tmp_path), "TMPDIR": str(tmp_path)},
        capture_output=True,
        check=False,
        timeout=TIMEOUT_S,
    )

    assert (done.returncode, daemons(tmp_path), [*tmp_path.glob("qlop-demo-*")]) == (code, [], [])
