"""Notes that were edited in PVE stay, and a commit asks before it overwrites them."""

from dataclasses import replace

import pytest

from qlop.model.desired.change_policy import ChangePolicy
from qlop.model.guest.owner_mark import signed_description
from qlop.model.history.records import GuestsSeen
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known
from qlop.rules.ownership.marks import config_of
from tests import builders as b
from tests.cycle.planner import planning


def plan_of(
    declared: str | None, notes: str, history: list[GuestsSeen], *, asks: bool = True
) -> Plan:
    want = b.desired_guest(
        options={} if declared is None else {"description": declared},
        change_policy=ChangePolicy(asks_by_hand=asks),
    )
    have = config_of(b.guest())
    options = {**have.options, "description": signed_description(notes, b.mark())}
    guest = replace(b.guest(), config=Known(replace(have, options=options)))
    plan = planning.plan_of(b.desired(want), b.observed(guest), history)
    if plan.seen is not None:
        history.append(plan.seen)
    return plan


def answer(plan: Plan) -> str:
    if plan.awaiting_approval:
        return "asks"
    return "writes" if plan.actions else "matches"


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        pytest.param([("a", "a"), ("a", "edit")], "matches", id="edit"),
        pytest.param([("a", "a"), ("a", "")], "matches", id="cleared"),
        pytest.param([("a", "a"), ("b", "a")], "writes", id="commit"),
        pytest.param([("a", "a"), ("a", "edit"), ("b", "edit")], "asks", id="commit-after-edit"),
        pytest.param([("a", "a"), ("b", "edit"), ("a", "edit")], "matches", id="revert"),
        pytest.param([(None, "edit"), ("a", "edit"), ("a", "edit")], "asks", id="first-key"),
        pytest.param([(None, ""), ("a", "")], "writes", id="first-notes"),
        pytest.param([("a", "edit")], "asks", id="lost-journal"),
    ],
)
def test_edits_and_commits(steps: list[tuple[str | None, str]], expected: str) -> None:
    history: list[GuestsSeen] = []

    plans = [plan_of(declared, notes, history) for declared, notes in steps]

    assert answer(plans[-1]) == expected
    assert "'edit'" not in repr([seen.watched for seen in history])


def test_open_change_of_an_older_record_ends_without_a_write() -> None:
    history: list[GuestsSeen] = []
    plan_of("a", "a", history, asks=False)
    assert plan_of("a", "edit", history, asks=False).by_hand[0].open

    plan = plan_of("a", "edit", history)

    assert (answer(plan), plan.by_hand[0].open) == ("matches", ())
