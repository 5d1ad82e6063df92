"""An update that a person has rolled back does not return by itself in the same window."""

import re

from qlop.model.action.action_id import approval_key
from qlop.model.guest.guest_run import RunState
from qlop.model.orders.orders import Approve, approval_id
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from tests.cycle.planner import planning
from tests.features.software.test_plans import OUTDATED
from tests.features.software.updated_site import (
    alone,
    installed,
    judged,
    later,
    outdated,
    update_verdict,
    with_first,
)


def updated(source, **result):
    source, journal = installed(source, **result)
    return judged(later(source, minutes=6), journal)


def rolled_back(source):
    return with_first(source, guest_runs=Known(OUTDATED))


def approved_as_shown(source, text):
    """Return the input after a person has run the `qlop approve` command in a text."""
    shown = re.search(r"`qlop approve (\S+)`", text)[1]
    keys = [approval_key(offer.action) for offer in planning.audited(source).offers]
    (key,) = (key for key in keys if approval_id(key) == shown)
    return planning.ordered(source, Approve(**planning.ORDER | {"at": source.now}, action=key))


def test_rolled_back_update_is_only_offered_in_the_same_window():
    plan = planning.audited(rolled_back(updated(alone(outdated()))))

    assert (plan.actions, plan.awaiting_approval) == ((), ())
    assert "lacks its update of 2026-11-24 08:00 UTC" in update_verdict(plan).note


def test_next_window_checks_a_rolled_back_guest_again():
    source = later(rolled_back(updated(alone(outdated()))), days=1)

    assert planning.verbs(planning.audited(source)) == ("check-software",)


def test_shown_command_installs_the_update_outside_the_window():
    source = later(rolled_back(updated(alone(outdated()))), hours=3)
    note = update_verdict(planning.audited(source)).note

    plan = planning.audited(approved_as_shown(source, note))

    assert planning.verbs(plan) == ("snapshot", "update-packages")


def test_rollback_stops_the_replicas_that_lack_the_update():
    source = updated(outdated())

    continued = planning.audited(source)
    stopped = planning.audited(rolled_back(source))

    assert planning.verbs(continued, "web-2") == ("snapshot", "update-packages")
    assert stopped.actions == ()
    assert update_verdict(stopped, "web-2").reason is Hold.ROLLOUT_STALLED
    assert "web-1 was rolled back" in update_verdict(stopped, "web-2").message


def test_failed_update_returns_after_a_rollback_only_with_its_command():
    failed = updated(alone(outdated()), state=RunState.FAILED, error="E: dpkg")
    source = later(rolled_back(failed), days=1)

    waiting = planning.audited(source)
    held = update_verdict(waiting)
    approved = planning.audited(approved_as_shown(source, held.remedy))

    assert (waiting.actions, held.reason) == ((), Hold.RUN_FAILED)
    assert "E: dpkg. The guest was rolled back or restored" in held.message
    assert "not repaired" not in held.message
    assert planning.verbs(approved) == ("snapshot", "update-packages")


def test_rollback_holds_the_other_replicas_in_later_windows_too():
    plan = planning.audited(later(rolled_back(updated(outdated())), days=1))

    assert plan.actions == ()
    assert update_verdict(plan, "web-2").reason is Hold.ROLLOUT_STALLED
