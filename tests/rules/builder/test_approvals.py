"""An approval allows one attempt of one action, and an emergency needs no approval."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action import RebootGuest
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.history.records import Dispatched, Finished, JournalRecord, Outcome
from qlop.model.ids import ActionId, OrderId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import (
    EVERYTHING,
    Approve,
    BreakGlass,
    Order,
    Scope,
    ScopeKind,
    approval_id,
)
from qlop.model.plan.plan import Plan
from qlop.model.verdict import Held, Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner.change_policies import (
    ASK,
    CORES,
    SHUT,
    SOON,
    WARN,
    WINDOW,
    having,
    plan_for,
    saying,
    want,
)

WANT = want(saying(), options=CORES)
PENDING = having(cores="4", pending=["cores"])


def requested_reboot(plan: Plan) -> ActionId:
    (request,) = plan.awaiting_approval
    assert isinstance(request.action, RebootGuest)
    return approval_key(request.action)


def approve(
    action: ActionId, *, hours: float = 1, at_hours: float = -1, since_hours: float | None = None
) -> Approve:
    return Approve(
        id=OrderId("o1"),
        at=b.NOW + timedelta(hours=at_hours),
        by="ani",
        reason="",
        until=b.NOW + timedelta(hours=hours),
        action=action,
        since=None if since_hours is None else b.NOW + timedelta(hours=since_hours),
    )


def test_hold_names_the_command_to_approve_the_reboot() -> None:
    plan = plan_for(WANT, PENDING)
    short = approval_id(requested_reboot(plan))

    assert planning.held(plan) == Held(
        reason=Hold.APPROVAL,
        repeats_request=True,
        approval=short,
        message="Waiting for an approval to reboot the guest, because cpu.cores will take effect"
        " with a reboot.",
        remedy=f"See `qlop plan`, then run `qlop approve {short}`.",
    )


def test_approved_reboot_is_planned() -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    plan = plan_for(WANT, PENDING, approve(action))

    assert [approval_key(planned.action) for planned in plan.actions] == [action]
    assert (plan.awaiting_approval, plan.reconsider_at) == ((), SOON)


@pytest.mark.parametrize(
    ("wanted", "have"),
    [
        pytest.param(
            want(saying(), options={"cores": "8"}), PENDING, id="option-has-another-value"
        ),
        pytest.param(
            want(saying(), options={"cores": "4", "vga": "std"}),
            having(cores="4", vga="std", pending=["cores", "vga"]),
            id="another-option-is-pending-too",
        ),
    ],
)
def test_approval_does_not_cover_a_reboot_with_other_changes(
    wanted: DesiredGuest, have: ObservedGuest
) -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    plan = plan_for(wanted, have, approve(action))

    assert "reboot" not in planning.verbs(plan)


def test_approval_survives_a_migration_of_the_guest() -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    plan = plan_for(WANT, replace(PENDING, node=b.PVE2), approve(action))

    assert planning.verbs(plan) == ("reboot",)


def test_approval_from_an_older_version_is_valid() -> None:
    (asked,) = plan_for(WANT, PENDING).awaiting_approval
    plan = plan_for(WANT, PENDING, approve(asked.id))

    assert planning.verbs(plan) == ("reboot",)


def test_reboot_approved_for_later_waits_until_then() -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    plan = plan_for(WANT, PENDING, approve(action, since_hours=1, hours=2))

    assert planning.held(plan) == Held(
        reason=Hold.WINDOW,
        message="Waiting until 2026-11-24 09:00 UTC, as approved, to reboot the guest, because"
        " cpu.cores will take effect with a reboot.",
        remedy="No action needed. To withdraw the approval: `qlop revoke o1`.",
        until=SOON,
    )
    assert (plan.awaiting_approval, plan.reconsider_at) == ((), SOON)


def test_reboot_approved_for_later_is_planned_at_that_time() -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    plan = plan_for(WANT, PENDING, approve(action, since_hours=0))

    assert planning.verbs(plan) == ("reboot",)


def test_approval_is_invalid_after_its_end() -> None:
    action = requested_reboot(plan_for(WANT, PENDING))

    assert planning.answer(plan_for(WANT, PENDING, approve(action, hours=0))) is Hold.APPROVAL


ON_PVE2 = ActionId("web/reboot/c0ffee")
"""The same reboot, attempted on the previous node of the guest."""


def attempt(action: ActionId, outcome: Outcome) -> tuple[JournalRecord, ...]:
    at = b.NOW - timedelta(minutes=30)
    return (
        replace(b.intended(Verb.REBOOT, action=ON_PVE2, at=at), approval=action),
        Dispatched(at=at, action=ON_PVE2, attempt=1, upid=None),
        Finished(at=at, action=ON_PVE2, attempt=1, outcome=outcome),
    )


def test_approval_is_valid_for_one_reboot() -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    used = plan_for(WANT, PENDING, approve(action), history=attempt(action, Outcome.SUCCEEDED))
    again = plan_for(
        WANT, PENDING, approve(action, at_hours=0), history=attempt(action, Outcome.SUCCEEDED)
    )

    assert planning.answer(used) is Hold.APPROVAL
    assert planning.verbs(again) == ("reboot",)


@pytest.mark.parametrize(
    ("outcome", "answer"),
    [
        pytest.param(Outcome.FAILED, Hold.APPROVAL, id="failed"),
        pytest.param(Outcome.SUPERSEDED, ("reboot",), id="never-sent"),
    ],
)
def test_failed_attempt_uses_the_approval_and_unsent_one_does_not(
    outcome: Outcome, answer: planning.Answer
) -> None:
    action = requested_reboot(plan_for(WANT, PENDING))
    plan = plan_for(WANT, PENDING, approve(action), history=attempt(action, outcome))

    assert planning.answer(plan) == answer


def test_hold_names_the_failure_of_the_approved_attempt() -> None:
    (asked,) = plan_for(WANT, PENDING).awaiting_approval
    at = b.NOW - timedelta(minutes=30)
    failed = (
        b.intended(Verb.REBOOT, action=asked.id, at=at),
        Finished(at=at, action=asked.id, attempt=1, outcome=Outcome.FAILED, message="got timeout"),
    )
    held = planning.held(plan_for(WANT, PENDING, approve(asked.id), history=failed))

    assert "The last attempt failed: got timeout." in held.message


def emergency(scope: Scope, *, hours: float = 1) -> BreakGlass:
    return BreakGlass(
        id=OrderId("o9"),
        at=b.NOW,
        by="budi",
        reason="fire",
        until=b.NOW + timedelta(hours=hours),
        scope=scope,
    )


WAITING = want(saying(none=WINDOW, reboot=ASK), SHUT, options=CORES)


@pytest.mark.parametrize(
    ("order", "answer"),
    [
        pytest.param(emergency(EVERYTHING), ("configure", "reboot"), id="everything"),
        pytest.param(
            emergency(Scope(kind=ScopeKind.GUEST, name="web")),
            ("configure", "reboot"),
            id="this-guest",
        ),
        pytest.param(
            emergency(Scope(kind=ScopeKind.NODE, name="pve1")),
            ("configure", "reboot"),
            id="node-of-this-guest",
        ),
        pytest.param(
            emergency(Scope(kind=ScopeKind.GUEST, name="db")), Hold.WINDOW, id="another-guest"
        ),
        pytest.param(emergency(EVERYTHING, hours=0), Hold.WINDOW, id="emergency-has-ended"),
    ],
)
def test_emergency_needs_no_window_and_no_approval(order: Order, answer: planning.Answer) -> None:
    assert planning.answer(plan_for(WAITING, having(cores="2"), order)) == answer


def test_emergency_does_not_change_fields_that_are_only_reported() -> None:
    wanted = want(saying({"onboot": WARN}))

    assert planning.verbs(plan_for(wanted, having(), emergency(EVERYTHING))) == ()


def test_new_guest_is_configured_and_started_outside_of_windows() -> None:
    """Nobody uses a guest before its first start."""
    wanted = want(saying(none=WINDOW), SHUT)
    clone = ActionId("web/clone/c0ffee")
    at = b.NOW - timedelta(minutes=1)
    history = (
        b.intended(Verb.CLONE, action=clone, at=at, hardware_id=b.mark().hardware_id),
        Dispatched(at=at, action=clone, attempt=1, upid=None),
        Finished(at=at, action=clone, attempt=1, outcome=Outcome.SUCCEEDED),
    )
    plan = plan_for(wanted, having(power=Power.STOPPED), history=history)

    assert planning.verbs(plan) == ("configure", "start")
