"""Pending changes of PVE and a missing snapshot delay an update."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action_id import approval_key
from qlop.model.desired.change_policy import ChangePolicy
from qlop.model.guest.guest_run import RunKind
from qlop.model.history.folds.fold import fold
from qlop.model.history.folds.software import run_id
from qlop.model.history.records import Outcome
from qlop.model.history.turn import Turn
from qlop.model.orders.orders import Approve
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner import three_replicas as three
from tests.cycle.planner.three_replicas import boot_task
from tests.features.software.test_plans import OUTDATED, ended, record
from tests.features.software.test_rounds import in_round
from tests.features.software.updated_site import (
    FIRST,
    alone,
    outdated,
    update_verdict,
    with_first,
)

UPDATE = ("snapshot", "update-packages")
AWAITS_REBOOT = Known(OUTDATED | record("1", RunKind.UPDATE, changes=4, needs_reboot=True))


def with_pending_cores(source):
    """Return one guest whose cores wait for a reboot that nobody has approved."""
    source = alone(source)
    guest = source.observed.guests[FIRST]
    config = replace(guest.config.value, pending=frozenset({"cores"}))
    want = replace(source.desired.guests["web-1"], change_policy=ChangePolicy())
    source = replace(source, desired=replace(source.desired, guests={"web-1": want}))
    return with_first(source, guests=replace(guest, config=Known(config)))


def test_update_waits_while_its_reboot_would_apply_unapproved_changes():
    plan = planning.audited(with_pending_cores(outdated()))

    assert plan.actions == ()
    assert "would also apply pending changes" in update_verdict(plan).message
    assert "cores" in update_verdict(plan).message


def test_round_installs_packages_in_spite_of_pending_changes():
    assert planning.verbs(planning.audited(with_pending_cores(in_round()))) == UPDATE


@pytest.mark.parametrize(("hours", "expected"), [(1, ()), (3, UPDATE)])
def test_round_begins_no_update_shortly_before_an_approved_reboot(hours, expected):
    source = with_pending_cores(in_round())
    (reboot,) = planning.audited(source).awaiting_approval
    since = b.NOW + timedelta(hours=hours)
    approval = Approve(**planning.ORDER, action=approval_key(reboot.action), since=since)

    assert planning.verbs(planning.audited(planning.ordered(source, approval))) == expected


def test_required_reboot_is_held_if_it_would_apply_unapproved_changes():
    source = with_first(with_pending_cores(outdated()), guest_runs=AWAITS_REBOOT)

    held = update_verdict(planning.audited(source))

    assert held.reason is Hold.ROLLOUT_STALLED
    assert held.message.startswith("The updated packages require a reboot.")
    assert "`qlop restart web-1`" in held.remedy


def test_required_reboot_is_only_noted_if_the_manifest_forbids_it():
    source = with_first(alone(outdated(may_reboot=False)), guest_runs=AWAITS_REBOOT)

    plan = planning.audited(source)

    assert plan.actions == ()
    assert update_verdict(plan).note == "a reboot was required at 2026-11-24 08:00 UTC"


def test_guest_that_cannot_get_a_snapshot_is_updated_only_if_the_manifest_says_so():
    snapshots = tuple(three.snapshot(f"s{number}", ours=False) for number in range(40))
    full = three.guest(1, "4", snapshots=snapshots)

    held = planning.audited(with_first(alone(outdated()), guests=full))
    allowed = planning.audited(with_first(alone(outdated(takes_snapshot=False)), guests=full))

    assert held.actions == ()
    assert "write snapshot: false in osUpdates" in update_verdict(held).remedy
    assert planning.verbs(allowed) == ("update-packages",)


def test_reboot_of_an_update_waits_for_its_turn():
    source = alone(outdated())
    update = planning.audited(source).on_guests[-1]
    records = ended(update, Outcome.SUCCEEDED)
    own = source.observed.guests[FIRST].config.value.hardware_id
    installed = record(
        "1", RunKind.UPDATE, id=run_id(records[0]), needs_reboot=True, hardware_id=own
    )
    source = with_first(replace(source, history=fold(records)), guest_runs=Known(installed))
    assert planning.verbs(planning.audited(source)) == ("reboot",)

    other = b.guest(10100, name="old", config=b.config(b.mark("old", 1, 10100)))
    turn = Turn(guest="old", service="old", vmid=other.vmid, began_at=b.NOW, acted_at=b.NOW)
    shutdown = replace(boot_task(other.vmid), verb="qmshutdown", exit_status="", ended_at=None)
    observed = replace(
        source.observed, guests={**source.observed.guests, other.vmid: other}, tasks=(shutdown,)
    )
    history = replace(source.history, turns={turn.guest: turn})

    plan = planning.audited(replace(source, observed=observed, history=history))

    assert planning.answer(plan, "web-1") is Hold.TURN
