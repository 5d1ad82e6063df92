"""A guest that was stopped on purpose, or retired, is no outage and no problem."""

import asyncio
import re

import pytest

from qlop.model.status.down import outages
from qlop.model.status.needs import Need
from qlop.model.status.service_uptime import ServiceState, service_states
from qlop.model.status.waits import need_in
from qlop.reporting.telemetry.gauges.guests import GAUGES
from tests.laws.recovery.clinic import BACKUP, Clinic, vm
from tests.rules.by_hand.test_by_hand import ASK, guest, press
from tests.scenarios.channels import sent

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

CHECKED = "agent: {}, health: [{agent: true}],"
WEB = vm("web", CHECKED)


def watched(site: Clinic, seconds: float = 5):
    """Run qlop as a daemon, and return its last cycle."""
    found = []

    async def course(cycles):
        await asyncio.sleep(seconds)
        found.append(cycles[-1])

    site.machine.serve(course)
    return found[0]


def notified(cycle) -> list[str]:
    return [one.title for one in sent(cycle.status)]


def gauge(cycle, name: str):
    (found,) = (one for one in GAUGES if one.name == name)
    return {labels[0]: value for labels, value in found.series(cycle.status)}.get("db")


def uptime(cycle) -> ServiceState:
    return service_states(cycle.status, cycle.inputs.desired)["db"]


@pytest.mark.parametrize("more", ["", ASK], ids=["undo", "ask"])
def test_shutdown_during_a_suspension_is_planned_until_that_ends(tmp_path, more):
    site = Clinic(tmp_path, vm(more=more + CHECKED) + WEB)
    site.qlop("suspend db --for 10m")
    press(site, "shutdown")

    cycle = watched(site, 400)

    assert (outages(cycle.status), notified(cycle), uptime(cycle)) == (
        (),
        [],
        ServiceState.PLANNED,
    )
    assert (gauge(cycle, "guest_down"), gauge(cycle, "guest_running")) == (False, None)
    assert cycle.status.guest_named("db").off_until == cycle.status.orders[0].until
    later = watched(site, 400)
    assert guest(site).is_running == (not more)
    assert ("db was stopped in PVE. Leave it off, or start it?" in notified(later)) == bool(more)


def test_crash_during_a_suspension_is_an_outage_also_after_a_shutdown_and_a_start(tmp_path):
    site = Clinic(tmp_path, vm(more=""))
    site.qlop("suspend db --for 1h")
    press(site, "shutdown"), watched(site), press(site, "start")
    site.do("guest 10000 crash")

    cycle = watched(site)

    assert (notified(cycle), uptime(cycle)) == (["Guest db is not running."], ServiceState.DOWN)


def test_shutdown_during_a_freeze_is_no_outage_but_is_reported(tmp_path):
    site = Clinic(tmp_path, vm(more=""))
    site.qlop("suspend --all --for 1h")
    press(site, "shutdown")

    cycle = watched(site)

    assert (notified(cycle), uptime(cycle)) == (["db was changed in PVE."], ServiceState.PLANNED)


def test_guest_that_its_manifest_stops_is_planned(tmp_path):
    site = Clinic(tmp_path, vm(more=CHECKED + "power: running,") + WEB)
    site.edit("power: running", "power: stopped")
    site.qlop("approve db")

    cycle = watched(site, 400)

    assert not guest(site).is_running
    assert (notified(cycle), uptime(cycle)) == ([], ServiceState.PLANNED)


def test_removed_guest_asks_until_it_is_retired_and_can_then_be_deleted(tmp_path):
    site = Clinic(tmp_path, vm(more=BACKUP) + WEB)
    site.edit(vm(more=BACKUP), "")
    removed = watched(site, 200).status
    assert need_in(removed, removed.guest_named("db")) is Need.PERSON

    (advised,) = re.findall("`(prune: .*?)`", removed.guest_named("db").verdict.remedy)
    site.edit("  interval: 30s\n", f"  interval: 30s\n  policy:\n    {advised}\n")
    cycle = watched(site, 300)

    held = cycle.status.guest_named("db").verdict
    assert (
        held.message
        == "The guest was removed from the manifests. It is retired, and stays stopped."
    )
    assert held.remedy == (
        "Guest 10000 has the ONLY COPY of scsi0, scsi1."  # Its first backup is not due yet.
        " To delete it with its disks, open guest 10000 in PVE and choose More > Remove. To use it"
        " again, put its manifest back."
    )
    assert {need_in(cycle.status, one) for one in cycle.status.everything} == {Need.INFO}
    assert (notified(cycle), gauge(cycle, "guest_ready"), cycle.status.wanted) == ([], None, 1)
    site.call("DELETE", f"/nodes/{guest(site).node}/qemu/10000")
    deleted = watched(site, 60)
    assert (notified(deleted), deleted.status.guest_named("db")) == ([], None)


def test_service_that_the_policy_names_as_never_is_retired_and_keeps_running(tmp_path):
    site = Clinic(tmp_path, vm(more="protection: true,") + WEB)
    site.edit(vm(more="protection: true,"), "")
    site.edit("  interval: 30s\n", "  interval: 30s\n  policy: {prune: {services: {db: never}}}\n")

    said = site.qlop("explain db", None)

    assert "It is retired, and stays running." in said
    assert "shut it down, then turn off Options > Protection, then choose More > Remove" in said
