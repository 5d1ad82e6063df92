"""The foresight of a night names the order and the questions that the planner will have then."""

from dataclasses import replace
from datetime import UTC, datetime, time, timedelta

import pytest

from qlop.cycle.planner import nights, planner
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.orders import Acknowledge, Approve, Freeze, Scope, ScopeKind, Suspend
from qlop.model.plan.nights import Nights
from qlop.model.status.needs import Need, need_of
from qlop.model.times.windows import CalendarWindow
from qlop.model.verdict import Hold
from qlop.reporting.descriptions.nights import schedule_texts
from tests import builders as b
from tests.cycle.command_rules.sites import head
from tests.cycle.planner import planning
from tests.rules.gates.test_budgets import reboots

NAMES = "abcdefgh"


def window(start="02:00", end="05:00", zone="UTC", name="night"):
    start, end = time.fromisoformat(start), time.fromisoformat(end)
    return CalendarWindow(name=name, weekdays=frozenset(range(7)), start=start, end=end, zone=zone)


NIGHT = window()


def at(clock, day=25):
    """Return a time of the night after ``b.NOW``."""
    return datetime.fromisoformat(f"2026-11-{day}T{clock}Z")


def site(*rules, cores="2", locks=None, done="", max_unavailable=1):
    """Return the input in which each guest needs a reboot. Its rule is a window or a mode."""
    wants, guests = [], []
    for vmid, (name, rule) in enumerate(zip(NAMES, rules, strict=False), start=10001):
        is_mode = isinstance(rule, ChangeMode)
        policy = ChangePolicy(reboot=rule if is_mode else ChangeMode.WINDOW)
        want = b.desired_guest(name, options={"cores": cores}, change_policy=policy)
        wants.append(replace(want, windows=() if is_mode else (rule,)))
        pending = () if name in done else ("cores",)
        config = b.config(b.mark(name, 1, vmid), options={"cores": cores}, pending=pending)
        guests.append(replace(b.guest(vmid, config=config), lock=(locks or {}).get(name, "")))
    desired = b.desired(*wants, max_unavailable=max_unavailable)
    return planning.source_of(desired, b.observed(*guests))


def given(inputs, *orders):
    return replace(inputs, orders=orders_of(orders))


def foreseen(inputs, before=Nights()):  # noqa: B008
    return nights.foresee(inputs, planner.plan(inputs), before)


def plan_at(inputs, now):
    return planner.plan(replace(inputs, now=now, observed=replace(inputs.observed, taken_at=now)))


def answer(fuse):
    fields = head() | {"until": fuse.opening.until}
    return Acknowledge(**fields, fuse=fuse.fingerprint, actions=fuse.actions)


def held_by(fuse):
    return "".join(sorted(action_name(action).subject for action in fuse.actions))


def starts(found):
    return {change.guest: change.opening.since for change in found.changes}


def texts(found):
    return [*schedule_texts(found.changes)]


def test_foreseen_fuse_is_the_one_that_trips():
    inputs = site(*[NIGHT] * 4)

    (fuse,) = foreseen(inputs).fuses

    assert plan_at(inputs, at("02:00")).fuses == (replace(fuse, opening=None),)
    assert (fuse.opening.since, fuse.opening.until) == (at("02:00"), at("05:00"))
    assert foreseen(site(*[NIGHT] * 3)).fuses == ()


def test_answer_holds_for_that_night_and_exactly_these_changes():
    order = answer(*foreseen(site(*[NIGHT] * 5)).fuses)
    inputs = given(site(*[NIGHT] * 5), order)

    assert (reboots(planner.plan(inputs)), foreseen(inputs).fuses) == ([], ())
    assert reboots(plan_at(inputs, at("04:59")))[0] == "a"
    assert reboots(plan_at(given(site(*[NIGHT] * 5, done="a"), order), at("02:03")))[0] == "b"
    assert foreseen(given(site(*[NIGHT] * 5, cores="4"), order)).fuses
    assert foreseen(replace(inputs, now=at("08:00"))).fuses


def test_changes_by_day_are_neither_held_nor_counted_nor_released():
    few = site(*[NIGHT] * 3, ChangeMode.DO, ChangeMode.DO)
    many = site(*[NIGHT] * 4, *[ChangeMode.DO] * 4)

    (fuse,) = foreseen(many).fuses

    assert (foreseen(few).fuses, reboots(planner.plan(few))[0]) == ((), "d")
    assert held_by(fuse) == "abcd"
    assert reboots(planner.plan(given(many, answer(fuse)))) == []


@pytest.mark.parametrize(
    ("second", "held"), [("02:24", []), ("02:18", ["bcdef"]), ("02:04", ["abcdef"])]
)
def test_later_window_counts_what_the_earlier_one_has_left(second, held):
    found = foreseen(site(*[NIGHT] * 3, *[window(second, name="late")] * 3))

    assert [held_by(fuse) for fuse in found.fuses] == held
    assert [change.opening.name for change in found.changes] == ["night"] * 3 + ["late"] * 3


def test_answer_lasts_until_the_last_window_closes():
    (fuse,) = foreseen(site(NIGHT, NIGHT, NIGHT, window(end="06:00"))).fuses

    assert fuse.opening.until == at("06:00")


def test_text_names_the_window_the_order_and_what_does_not_fit():
    (text,) = texts(foreseen(site(*[window(end="02:05")] * 3)))

    assert text == (
        "Window night, 2026-11-25 02:00 UTC to 2026-11-25 02:05 UTC. Interrupted in this order:"
        " a, b. Probably done at 2026-11-25 02:06 UTC. Probably no time is left for c."
        " qlop may have to ask again for the rest."
    )


def test_open_window_needs_no_other_plan():
    found = foreseen(site(*[window("07:00", "08:02")] * 2))

    assert [(change.guest, change.fits) for change in found.changes] == [("a", True), ("b", False)]
    assert (found.plans, found.fuses) == ({}, ())


@pytest.mark.parametrize(
    ("since", "until", "begins"),
    [
        pytest.param(None, at("01:00"), at("02:00"), id="ends-before"),
        pytest.param(None, at("03:00"), at("03:00"), id="ends-in-the-window"),
        pytest.param(at("01:00"), at("06:00"), at("02:00", day=26), id="covers-the-window"),
        pytest.param(at("06:00"), at("07:00"), at("02:00"), id="begins-after"),
        pytest.param(None, None, None, id="has-no-end"),
    ],
)
def test_freeze_moves_the_opening(since, until, begins):
    found = foreseen(given(site(*[NIGHT] * 4), Freeze(**head() | {"until": until}, since=since)))

    assert [fuse.opening.since for fuse in found.fuses] == ([begins] if begins else [])


def test_suspended_guest_goes_in_a_later_night_and_is_not_counted():
    fields = head() | {"until": at("06:00")}
    order = Suspend(**fields, since=at("01:00"), scope=Scope(kind=ScopeKind.GUEST, name="b"))

    found = foreseen(given(site(*[NIGHT] * 4), order))

    assert starts(found) == dict.fromkeys("acd", at("02:00")) | {"b": at("02:00", day=26)}
    assert found.fuses == ()


def test_fuse_at_the_end_of_a_freeze_is_foreseen():
    inputs = given(site(*[ChangeMode.DO] * 4), Freeze(**head() | {"until": at("03:00")}))

    assert [fuse.opening.since for fuse in foreseen(inputs).fuses] == [at("03:00")]


def test_approvals_for_later_take_turns_with_the_window_but_do_not_count():
    inputs = site(ChangeMode.ASK, *[NIGHT] * 3)
    (request,) = planner.plan(inputs).awaiting_approval
    fields = head() | {"until": at("03:00")}
    order = Approve(**fields, action=approval_key(request.action), since=at("02:00"))

    found = foreseen(given(inputs, order))

    assert [change.back_at.minute for change in found.changes] == [3, 6, 9, 12]
    assert (found.of("a").opening.until, found.fuses, found.requests) == (at("03:00"), (), ())
    assert found.of("a").held is None


def test_answer_ends_with_the_window_when_summer_time_begins():
    inputs = site(*[window("01:00", "04:00", "Europe/Berlin")] * 4)

    (fuse,) = foreseen(replace(inputs, now=datetime(2027, 3, 27, 12, tzinfo=UTC))).fuses

    assert fuse.opening.since == datetime(2027, 3, 28, 0, tzinfo=UTC)
    assert fuse.opening.until - fuse.opening.since == timedelta(hours=2)


def test_backup_by_day_does_not_change_the_question():
    found, usual = (
        foreseen(site(*[NIGHT] * 4, locks={"b": "backup"})),
        foreseen(site(*[NIGHT] * 4)),
    )

    assert (found.fuses, found.changes) == (usual.fuses, usual.changes)


def test_hold_at_the_opening_needs_a_person_by_day():
    inputs = site(NIGHT, max_unavailable=0)
    plan = planner.plan(inputs)

    found = foreseen(inputs)

    held = found.shown_in(plan).verdicts["a"].verdict
    assert (held.reason, need_of(held)) == (Hold.WINDOW, Need.PERSON)
    assert "raise maxUnavailable" in held.remedy
    assert texts(found)[0].endswith("Held: a.")


def test_opening_is_planned_again_only_if_the_waiting_changes_differ():
    inputs = site(NIGHT, NIGHT, ChangeMode.ASK, done="c")
    first = foreseen(inputs)

    def is_kept(other):
        return foreseen(other, first).plans[at("02:00")][1] is first.plans[at("02:00")][1]

    assert is_kept(replace(inputs, now=inputs.now + timedelta(hours=1)))
    assert is_kept(site(NIGHT, NIGHT, ChangeMode.DO))
    assert not is_kept(site(NIGHT, NIGHT, NIGHT))
    assert not is_kept(site(NIGHT, NIGHT, ChangeMode.ASK, done="c", cores="4"))
    assert foreseen(site(ChangeMode.ASK, ChangeMode.DO)).plans == {}


def test_question_follows_a_guest_that_has_moved():
    inputs = site(*[NIGHT] * 4)
    guests = {vmid: replace(guest, node=b.PVE2) for vmid, guest in inputs.observed.guests.items()}
    moved = replace(inputs, observed=replace(inputs.observed, guests=guests))

    (fuse,) = foreseen(moved, foreseen(inputs)).fuses

    assert plan_at(given(moved, answer(fuse)), at("02:00")).fuses == ()


def approved_for(inputs, name, since, until):
    (request,) = (
        ask for ask in planner.plan(inputs).awaiting_approval if ask.action.subject == name
    )
    fields = head() | {"until": until}
    return Approve(**fields, action=approval_key(request.action), since=since)


def test_guest_that_is_approved_for_a_window_is_in_its_order():
    inputs = site(NIGHT, ChangeMode.ASK, NIGHT)

    (text,) = texts(foreseen(given(inputs, approved_for(inputs, "b", at("02:00"), at("05:00")))))

    assert text.startswith("Window night")
    assert "in this order: a, b, c." in text


@pytest.mark.parametrize(("end", "need"), [("04:00", Need.PERSON), ("02:30", Need.INTENDED)])
def test_suspension_over_all_of_the_approved_time_needs_a_person_by_day(end, need):
    inputs = site(ChangeMode.ASK)
    scope = Scope(kind=ScopeKind.GUEST, name="a")
    suspension = Suspend(**head() | {"until": at(end)}, scope=scope, since=at("01:00"))
    inputs = given(inputs, approved_for(inputs, "a", at("02:00"), at("03:00")), suspension)

    shown = foreseen(inputs).shown_in(planner.plan(inputs))

    assert need_of(shown.verdicts["a"].verdict) is need


def test_turns_that_go_as_guessed_bring_no_question_for_the_next_window():
    inputs = site(*[NIGHT] * 3, *[window("02:25", name="late")] * 3)
    night = replace(
        inputs, now=at("02:02"), observed=replace(inputs.observed, taken_at=at("02:02"))
    )

    assert foreseen(inputs).fuses == foreseen(night).fuses == ()


def test_windows_that_open_together_are_all_named():
    (text,) = texts(foreseen(site(window(end="02:30", name="short"), NIGHT)))

    assert "Window short" in text
    assert "Window night" in text


def test_guest_that_depends_on_a_fused_one_needs_the_same_answer():
    inputs = site(*[NIGHT] * 4)
    services = {**inputs.desired.services}
    services["a"] = replace(services["a"], depends_on=frozenset("b"))

    found = foreseen(replace(inputs, desired=replace(inputs.desired, services=services)))

    assert found.of("a").held == found.of("b").held
    assert "With a, 4 take turns." in found.fuses[0].message
