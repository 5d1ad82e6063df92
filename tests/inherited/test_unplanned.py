"""A status from the plan of a failed cycle has the same outages as one from the real plan."""

from dataclasses import replace

import pytest

from qlop.cycle.controller.status import status as statuses
from qlop.cycle.planner import planner
from qlop.cycle.planner.unplanned import all_unplanned
from qlop.model import bugs
from qlop.model.plan.plan import Plan
from qlop.model.status.guest_record import GuestRecords
from qlop.model.verdict import Hold
from qlop.reporting.problems import guests
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.rules.by_hand import left_off
from qlop.rules.ownership import ownership
from tests.inherited.site import adopted
from tests.planted_bugs import planted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


@pytest.fixture
def site(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        yield site


def last_cycle(site):
    return site.daemon.shared.parts.cycle_runner.last


def judged(status, inputs, plan):
    subjects = statuses.subjects(inputs.desired, inputs.observed, inputs.history, plan)
    status = replace(status, subjects=subjects, unmanaged=plan.unmanaged, unknown=plan.unknown)
    records = GuestRecords(status)
    return {
        "outages": sorted(problem.key for problem in guests.down(status, records)),
        "guests": {record.name: (record.vmid, record.state) for record in records},
        "kept": [subject.name for subject in subjects if subject.is_kept],
        "left off": plan.left_off,
        "deleted": plan.deleted_by_hand,
    }


def compared(site, journal=None):
    """Return the plan and the outages, which must be the real ones. ``journal`` is an older one."""
    last = last_cycle(site)
    inputs = replace(last.inputs, history=journal or last.inputs.history)
    plan = all_unplanned(inputs)
    found = judged(last.status, inputs, plan)
    assert found == judged(last.status, inputs, planner.plan(inputs))
    empty = Plan(revision=plan.revision, actions=(), verdicts={})
    described = ("verdicts", "object_verdicts", "unmanaged", "unknown", "left_off")
    rest = replace(plan, **{name: getattr(empty, name) for name in described})
    assert replace(rest, deleted_by_hand=frozenset()) == empty
    return plan, found["outages"]


def hold_of(plan, name):
    return plan.verdicts[name].verdict.reason


def test_healthy_guests_are_held_and_no_outage(site):
    plan, outages = compared(site)

    assert outages == []
    assert hold_of(plan, "wiki") is Hold.BUG
    assert plan.verdicts["wiki"].vmid == site.guest("wiki").vmid


def test_guests_of_dead_node_keep_their_vmids_after_a_restart(site):
    guest = site.guest("erp-app")
    site.do(f"node {guest.node} down", wait_s=180)
    compared(site)
    site.stop_daemon()
    site.start_daemon()
    site.wait(120)

    plan, outages = compared(site)

    assert plan.verdicts["erp-app"].vmid == guest.vmid
    assert any("erp-app" in key for key in outages)


def test_shutdown_and_deletion_that_the_journal_lacks_are_no_outage(site):
    journal = last_cycle(site).inputs.history
    site.in_gui("wiki", "POST", "/status/shutdown")
    site.wait(120)
    plan, outages = compared(site, journal)
    assert ([*plan.left_off], outages) == (["wiki"], [])

    site.in_gui("wiki", "DELETE")
    site.wait(120)

    for history in (journal, None):
        plan, outages = compared(site, history)
        assert hold_of(plan, "wiki") is Hold.MISSING
        assert (plan.deleted_by_hand, outages) == ({"wiki"}, [])


def test_guest_that_vanished_after_a_crash_is_an_outage(site):
    journal = last_cycle(site).inputs.history
    site.type("qlop suspend erp-app --for 1h --reason test")
    site.do("guest 104 crash", wait_s=120)
    assert len(compared(site, journal)[1]) == 1

    site.in_gui("erp-app", "PUT", "/config", protection="0")
    site.in_gui("erp-app", "DELETE")
    site.wait(120)

    plan, outages = compared(site, journal)
    assert hold_of(plan, "erp-app") is Hold.MISSING
    assert len(outages) == 1


def test_released_guest_awaits_its_adoption(site):
    site.type("qlop release wiki")
    site.wait(60)

    plan, outages = compared(site)

    assert (hold_of(plan, "wiki"), outages) == (Hold.ADOPTION, [])
    assert plan.verdicts["wiki"].vmid == site.guest("wiki").vmid


def test_removed_and_retired_guests_keep_their_names(site):
    site.manifest("wiki").unlink()
    site.push("Remove the wiki")
    site.wait(120)
    plan, outages = compared(site)
    assert (hold_of(plan, "wiki"), outages) == (Hold.ORPHANED, [])

    site.add("cluster", "policy: {prune: {services: {wiki: stop}}}")
    site.wait(1200)

    assert not site.guest("wiki").is_running
    assert compared(site)[1] == []


@pytest.mark.parametrize("rule", [left_off.find, ownership.identify])
def test_bug_in_a_rule_loses_no_guest(site, rule):
    log = BugLog(site.now, lambda _: None)

    with bugs.handled_by(log), planted(rule):
        plan = all_unplanned(last_cycle(site).inputs)

    assert plan.verdicts["wiki"].vmid == site.guest("wiki").vmid
    assert len(log.bugs()) == 1
