"""The real k6 runs qlop's scripts against nginx, in a closed network."""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from pvesim.real.machine import Machine
from pvesim.real.network import closed_network
from qlop.features.load_tests.run import k6_script
from qlop.model.features.load_tests import DesiredLoadTest, LoadTested, Measurement
from qlop.model.features.restore_tests import TestResult
from qlop.model.ids import GuestName, VmId
from qlop.ports import CommandResult
from tests import builders as b
from tests.features.load_tests.declared import BEGUN, TEST, install_k6

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs k6

PAGE = Path(__file__).parents[3] / "docs" / "load-balancer.md"
LONG = replace(TEST, duration=timedelta(hours=1))


@pytest.fixture
def machine() -> Iterator[Machine]:
    with closed_network() as network:
        found = network.add_machine("runner", "10.10.60.5/24")
        found.write("/var/www/html/index.html", "Login")
        found.sh("apt-get install -y nginx")
        install_k6(found)
        yield found


def measured(machine: Machine, test: DesiredLoadTest, silence_s: int = 60) -> LoadTested:
    wanted = Measurement(record=BEGUN, test=test, address="10.10.60.5", runner=(b.PVE1, VmId(800)))
    done = machine.run(k6_script.start(wanted, silence_s), stdin=k6_script.files(wanted).encode())
    assert machine.sh("ls /run/qlop-load-test; pgrep -x k6 || true") == ""
    return k6_script.judged(
        wanted,
        CommandResult(status=done.status, output=done.out.decode(), errors=done.err.decode()),
    )


def test_scripts_pass_fail_or_are_broken(machine: Machine) -> None:
    example = textwrap.dedent(re.findall(r"script: \|\n(.*?)```", PAGE.read_text(), re.DOTALL)[0])
    own = 'export const options = {stages: [{duration: "1h", target: 1}], thresholds: {checks: ["rate<0"]}};'
    throwing = example.replace("sleep(0.5)", "sleep(0.5); missing()") + own

    good = measured(
        machine,
        replace(TEST, script=example, host="web.example", thresholds={"checks": ("rate==1",)}),
    )
    bad = measured(machine, replace(TEST, script=throwing))
    broken = measured(machine, replace(TEST, script="export default function ("))

    assert (good.result, good.message) == (TestResult.PASSED, "")
    assert bad.result is TestResult.FAILED, bad.message
    assert bad.message.startswith("missed checks rate<0 (measured: 1), script_exceptions count==0")
    assert broken.result is TestResult.NOT_VERIFIED
    assert "script.js: Line 1" in broken.message


def test_errors_end_a_test_in_production_whatever_its_thresholds(machine: Machine) -> None:
    test = replace(
        LONG, path="/missing", runner=GuestName("k6"), thresholds={"http_req_failed": ("rate<=1",)}
    )

    assert measured(machine, test).message == "missed http_req_failed rate<0.01 (measured: 1)"


def test_load_ends_when_qlop_is_silent(machine: Machine) -> None:
    assert measured(machine, LONG, silence_s=1).result is TestResult.NOT_VERIFIED
