"""The demo ends well at any time."""

import json
import re
import subprocess
import sys

import pytest

from tests.dates.moments import ROOT, SUNDAY_MORNING, environment_at, moments
from tests.e2e.served import wait_until
from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(900)]  # the whole demo

MOMENTS = moments()
DEMO = [sys.executable, "-m", "qlop", "demo", "--port=0"]


def test_each_kind_of_time_is_found():
    assert {"schedule sun 04:00", "window night", "blackout 2026-12-24"} <= MOMENTS.keys()


@pytest.mark.parametrize("name", MOMENTS)
def test_demo_ends_calmly(tmp_path, name):
    done = subprocess.run(
        ["timeout", str(4 * TIMEOUT_S), *DEMO, "--once"],  # SIGTERM also ends its daemon.
        cwd=ROOT,
        env=environment_at(MOMENTS[name], tmp_path),
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    # This shows the date of the daemon. The template may have been renewed meanwhile.
    assert re.search(rf"version \d of {MOMENTS[name]:%Y-%m}", done.stdout), done.stdout
    assert "13/13 guests have a good backup" in done.stdout
    end = done.stdout.rpartition("\n\n")[2].splitlines()
    tested = [line for line in end if line.endswith("and the copy works.")]
    assert tested or name != "Sunday morning"
    assert [line for line in end if line not in tested] == [
        "Running VMs and containers: 13 of 13.",
        "Everything is as the manifests describe it.",
        "To look around and simulate failures, start the demo without --once.",
        "13/13 guests match their manifests",
    ]


def test_weekly_restore_test_passes_for_each_guest_and_needs_nobody(tmp_path):
    log = tmp_path / "output"
    home = tmp_path / "home"
    environment = environment_at(SUNDAY_MORNING, tmp_path)

    def qlop(*words):
        command = [sys.executable, "-m", "qlop", *words, f"--config={home}/qlop.yaml"]
        done = subprocess.run(command, env=environment, capture_output=True, check=False)
        return done.stdout.decode()

    words = [*DEMO, f"--directory={home}"]
    with (
        log.open("w") as output,
        subprocess.Popen(words, cwd=ROOT, env=environment, stdout=output) as demo,
    ):
        try:
            wait_until(
                lambda: log.read_text().count("delete the copy") == 4 or demo.poll(),
                within_s=8 * TIMEOUT_S,
                why=log.read_text,
            )
            report = json.loads(qlop("restore-test", "report", "--json"))
            wait_until(lambda: "NEEDS YOU (0)" in qlop("status"), why=lambda: qlop("status"))
        finally:
            demo.terminate()

    assert [test["result"] for test in report["tests"]] == ["passed"] * 4
