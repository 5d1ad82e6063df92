"""Each outage is told and counted, whoever manages its guest, and no message is false."""

import itertools

import pytest

from tests.inherited.full_setup import all_endpoints, paired
from tests.laws.incidents import accidents, growth, work
from tests.laws.incidents.stage import CONTAINER, GUESTS, IN_HA, MODES, staged
from tests.laws.incidents.truth import Fault

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.

CASES = [*itertools.product(accidents.ACCIDENTS, MODES)]
CASES.remove(("lost-backups", "built"))  # The backups of a manifest may be missing for a day.


@pytest.mark.parametrize(("accident", "mode"), CASES)
def test_accident_is_told_and_counted(tmp_path, accident, mode):
    with staged(tmp_path, mode) as stage:
        before = len(stage.truth.spans)
        accidents.ACCIDENTS[accident](stage, GUESTS)
        stage.close()

    assert stage.truth.spans[before:], "nothing has happened"
    assert not stage.oracle.mistakes, stage.report()


@pytest.mark.parametrize("mode", ["watched", "adopted"])
@pytest.mark.parametrize("fault", [Fault.POWER_CUT, Fault.SHUT_DOWN])
def test_first_seconds_after_a_boot_mislead_nobody(tmp_path, fault, mode):
    with staged(tmp_path, mode) as stage:
        accidents.look_at_booting_node(stage, CONTAINER, fault)
        stage.close()

    assert not stage.oracle.mistakes, stage.report()


def test_crash_of_the_first_guest_in_a_start_order_is_told(tmp_path):
    with staged(tmp_path, "adopted") as stage:
        accidents.look_at_booting_node(stage, "firewall", Fault.POWER_CUT)
        stage.close()
        accidents.stop(stage, ["firewall"], "crash")
        stage.close()

    assert not stage.oracle.mistakes, stage.report()


@pytest.mark.parametrize("mode", ["adopted", "built"])
def test_hold_is_resolved_only_when_its_cause_has_ended(tmp_path, mode):
    with staged(tmp_path, mode) as stage:
        accidents.missing_pool(stage, GUESTS)
        stage.close()

    assert not stage.oracle.mistakes, stage.report()


@pytest.mark.parametrize("mode", MODES)
def test_ordinary_work_sends_nothing(tmp_path, mode):
    with staged(tmp_path, mode) as stage:
        for job in work.JOBS:
            for name in GUESTS:
                work.play(stage, job, name)
            stage.close()
        stage.wait(660)  # Some problems are sent after ten minutes.

    assert (stage.oracle.counts["messages"], stage.oracle.mistakes) == (0, []), stage.report()


@pytest.mark.parametrize("mode", MODES)
def test_acceptance_hides_no_second_fault(tmp_path, mode):
    with staged(tmp_path, mode) as stage:
        accidents.fault_after_acceptance(stage, GUESTS)
        stage.close()

    assert not stage.oracle.mistakes, stage.report()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("hours", [1, 30, 400 * 24])
def test_gap_with_an_acceptance_hides_no_later_crash(tmp_path, mode, hours):
    with staged(tmp_path, mode) as stage:
        accidents.crash_after_gap(stage, GUESTS, hours)
        stage.close()

    assert not stage.oracle.mistakes, stage.report()
    assert stage.oracle.counts["gaps told"] == 1
    assert stage.oracle.counts["outages told"] == len(GUESTS)


@pytest.mark.parametrize("mode", ["adopted", "built"])
def test_takeover_loses_and_repeats_nothing(tmp_path, mode):
    with staged(tmp_path, mode) as stage, paired(stage.site) as pair:
        accidents.takeover_in_outage(stage, GUESTS, pair)
        stage.close()

    assert not stage.oracle.mistakes, stage.report()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(
    "service", ["pve-cluster", "corosync", "pvedaemon", "pveproxy", "pvestatd"]
)
def test_stopped_service_of_the_endpoint_hides_nothing(tmp_path, mode, service):
    with staged(tmp_path, mode) as stage, all_endpoints(stage.site):
        if stage.truth.guest(IN_HA).node == "pve1":  # PVE HA would reset its node.
            stage.in_gui(IN_HA, "POST", "/migrate", target="pve2", online="1")
            stage.wait(90)
        stage.truth.world.ha.active_nodes.discard(
            "pve1"
        )  # Its watchdog ends after ten idle minutes.
        accidents.broken_endpoint(stage, GUESTS, service)
        stage.close()

    assert not stage.oracle.mistakes, stage.report()


@pytest.mark.parametrize("mode", ["watched", "adopted"])
def test_deleted_guests_leave_nothing_in_memory(tmp_path, mode):
    with staged(tmp_path, mode) as stage:
        work.try_out_guests(stage, [4711])
        stage.wait(900)

        tables = [found for found in growth.collections() if isinstance(found[1], dict | set)]
        assert [name for name, table in tables if 4711 in table] == []
        assert stage.oracle.counts["messages"] == 0, stage.report()
