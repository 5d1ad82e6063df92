"""When runs are planned, held and undone."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import time, timedelta
from typing import Any

import pytest

from qlop.adapters.journal.compact import forgettable
from qlop.cycle.executor.intent import intended_for
from qlop.cycle.safety.audit import audit
from qlop.model.action.action_id import approval_key
from qlop.model.action.traits import takes_down
from qlop.model.action.verb import verb_of
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.features.software import DesiredProvision, DriftMode, OsUpdates
from qlop.model.guest.guest_run import GuestRun, GuestRuns, RunKind, RunState
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.history.folds.fold import fold
from qlop.model.history.folds.software import run_id
from qlop.model.history.records import (
    Dispatched,
    Finished,
    History,
    Intended,
    JournalRecord,
    Outcome,
)
from qlop.model.history.trial import TrialResult
from qlop.model.ids import CycleId, ObjectId, OrderId, ServiceName
from qlop.model.orders.orders import NEVER, Approve, BreakGlass, Freeze, Order, Scope, ScopeKind
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known, Unknown
from qlop.model.times.windows import CalendarWindow
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.gates.dependency import start_hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner import three_replicas as three

WEB = ServiceName("web")
WANTED = DesiredProvision(digest="b2", playbooks=("provision/web/site.yml",))
RUN, CHECK = ("provision",), ("check-software",)
HEAD: dict[str, Any] = {
    "id": OrderId("a"),
    "by": "ani",
    "reason": "",
    "at": b.NOW,
    "until": three.LATER,
}
NEW = History(unprovisioned=dict.fromkeys(map(three.vmid, (1, 2, 3)), b.NOW))


def window(hours: int) -> tuple[CalendarWindow, ...]:
    """Return a window that opens so many hours from now."""
    start, end = (time((b.NOW.hour + hours + more) % 24) for more in (0, 2))
    return (
        CalendarWindow(name="", weekdays=frozenset(range(7)), start=start, end=end, zone="UTC"),
    )


def record(basis: str, kind: RunKind = RunKind.PROVISION, **changes: Any) -> GuestRuns:
    run = GuestRun(id="1", at=b.NOW, state=RunState.SUCCEEDED, basis=basis)
    return {kind: replace(run, **changes)}


OLD, DONE, FAILED = record("a1"), record("b2"), record("b2", state=RunState.FAILED)
DRIFTED = {**DONE, **record("1", RunKind.DRIFT_CHECK, changes=2)}
OUTDATED = record("", RunKind.UPDATE_CHECK, changes=4)


def site(
    runs: Sequence[GuestRuns | None],
    history: History | None = None,
    *,
    mode: ChangeMode = ChangeMode.DO,
    orders: Iterable[Order] = (),
    **service: Any,
) -> PlanInput:
    """Return three healthy guests with these records. None: the records can't be read."""
    policy = ChangePolicy(fields={"provision": mode})
    desired = three.desired(
        *(three.want(n, change_policy=policy, windows=window(5)) for n in (1, 2, 3))
    )
    service.setdefault("provision", None if "os_updates" in service else WANTED)
    desired = replace(desired, services={WEB: replace(desired.services[WEB], **service)})
    found = {
        three.vmid(n): Unknown("no agent") if own is None else Known(_of_guest(n, own))
        for n, own in enumerate(runs, start=1)
    }
    observed = three.observed(*(three.guest(n, "4") for n in (1, 2, 3)))
    return b.plan_input(desired, replace(observed, guest_runs=found), history, orders=orders)


def _of_guest(index: int, runs: GuestRuns) -> GuestRuns:
    own = b.mark("web", index, three.vmid(index)).hardware_id
    return {kind: replace(run, hardware_id=run.hardware_id or own) for kind, run in runs.items()}


def ended(planned: PlannedAction, outcome: Outcome) -> list[JournalRecord]:
    return [
        intended_for(planned, cycle=CycleId("c"), attempt=1, at=b.NOW),
        Dispatched(at=b.NOW, action=planned.id, attempt=1),
        Finished(at=b.NOW, action=planned.id, attempt=1, outcome=outcome),
    ]


CASES: dict[str, tuple[PlanInput, list[planning.Answer]]] = {
    "nothing-repeats-without-a-journal": (site([DONE] * 3), [None] * 3),
    "one-after-another": (site([DONE, OLD, OLD]), [None, RUN, Hold.ROLLOUT]),
    "closed-window": (site([OLD] * 3, mode=ChangeMode.WINDOW), [Hold.WINDOW] * 3),
    "frozen": (site([OLD] * 3, orders=[Freeze(**HEAD)]), [Hold.FROZEN] * 3),
    "new-guests-do-not-ask": (site([{}, {}, None], NEW, mode=ChangeMode.ASK), [RUN, RUN, Hold.GUEST_UNREACHABLE]),
    "record-of-the-template": (site([record("b2", hardware_id="t"), DONE, DONE], NEW), [RUN, None, None]),
    "unrecorded-first-run": (site([OLD] * 3, NEW, mode=ChangeMode.ASK), [Hold.APPROVAL] * 3),
    "new-long-ago": (replace(site([{}] * 3, NEW), now=b.NOW + timedelta(days=7)), [Hold.APPROVAL] * 3),
    "adopted-guests-ask": (site([{}] * 3), [Hold.APPROVAL] * 3),
    "restored-in-place": (site([OLD, DONE, DONE], History(provisioned={(WEB, 1): "b2"})), [Hold.APPROVAL, None, None]),
    "restored-as-successor": (site([record("a1", hardware_id="x"), record("b2", hardware_id="y"), DONE]), [Hold.APPROVAL, None, None]),
    "reverted-after-a-failure": (site([record("c3", state=RunState.FAILED), DONE, DONE], History(provisioned={(WEB, 1): "b2"})), [RUN, None, None]),
    "unknown-result": (site([None, OLD, OLD]), [None, Hold.ROLLOUT, Hold.ROLLOUT]),
    "unrecorded-run": (site([record("b2", state=RunState.RUNNING), OLD, DONE]), [Hold.TASK_RUNNING, Hold.ROLLOUT, None]),
    "failure-holds-the-service": (site([OLD, FAILED, DONE]), [Hold.ROLLOUT_STALLED, Hold.RUN_FAILED, None]),
    "emergency-repeats-no-failure": (site([FAILED, DONE, DONE], orders=[BreakGlass(**HEAD, scope=Scope(kind=ScopeKind.SERVICE, name="web"))]), [Hold.RUN_FAILED, None, None]),
    "check-is-due": (site([record("b2", at=b.NOW + timedelta(hours=n)) for n in (-6, -5, 999)]), [CHECK, None, CHECK]),
    "drift-is-corrected": (site([DONE, DRIFTED, DONE], provision=replace(WANTED, drift=DriftMode.CORRECT)), [None, RUN, None]),
    "one-update-at-a-time": (site([OUTDATED, OUTDATED, {}], os_updates=OsUpdates(windows=window(0))), [("snapshot", "update-packages"), None, CHECK]),
    "no-update-outside-the-window": (site([OUTDATED, OUTDATED, {}], os_updates=OsUpdates(windows=window(5))), [None] * 3),
}  # fmt: skip


@pytest.mark.parametrize("name", CASES)
def test_plan(name: str) -> None:
    source, expected = CASES[name]

    plan = planning.audited(source)

    assert [planning.answer(plan, f"web-{n}") for n in (1, 2, 3)] == expected


def test_drift_is_reported_without_holding_the_guest() -> None:
    plan = planning.audited(site([DRIFTED, DONE, DONE]))

    held = held_in(plan.object_verdicts[ObjectId("provision/web-1")].verdict)
    assert held is not None
    assert (held.reason, planning.answer(plan, "web-1")) == (Hold.SOFTWARE_DRIFT, None)


def test_dependents_wait_for_the_first_run() -> None:
    assert start_hold(PlanBuilder(site([{}] * 3, NEW)), WEB) is not None
    assert start_hold(PlanBuilder(site([DONE] * 3, NEW)), WEB) is None


def test_no_update_begins_while_a_replica_is_unhealthy() -> None:
    source = site([OUTDATED] * 3, os_updates=OsUpdates(windows=window(0)))
    observed = replace(source.observed, health=three.healths(web3=Condition.UNHEALTHY))

    assert planning.audited(replace(source, observed=observed)).actions == ()


def test_audit_refuses_runs_without_a_basis() -> None:
    source = site([OLD] * 3)
    plan = planning.audited(source)
    (planned,) = plan.on_guests

    assert takes_down(planned.action, planned.impact)
    assert audit(source, replace(plan, actions=(replace(planned, impact=Impact.NONE),)))
    assert audit(site([None] * 3), plan)
    assert audit(site([FAILED] * 3), plan)
    assert audit(site([OLD] * 3, mode=ChangeMode.WINDOW), plan)
    assert audit(site([OLD] * 3, provision=replace(WANTED, digest="c3")), plan)


DISKS = replace(three.AUTO, disks=True)


@pytest.mark.parametrize(
    ("service", "hours", "expected"),
    [
        pytest.param({"rollback": three.AUTO}, 0, RUN, id="previous-playbook"),
        pytest.param({"rollback": DISKS}, 0, RUN, id="disks-wait-for-the-playbook"),
        pytest.param(
            {"rollback": DISKS, "os_updates": OsUpdates(windows=window(0))},
            0,
            (),
            id="updates-need-their-own-word",
        ),
    ],
)
def test_failed_run_is_undone(
    service: dict[str, Any], hours: int, expected: tuple[str, ...]
) -> None:
    plan = plan_after_failure(service, hours, changes=4)

    assert undoing(plan) == expected
    assert [one.result for one in plan.trial_results] == ([] if expected else [TrialResult.LOST])


@pytest.mark.parametrize(
    ("result", "expected"),
    [
        ({"changes": 0, "error": "E: Failed to fetch"}, ()),
        ({"changes": 4, "error": "E: dpkg"}, ("rollback",)),
        ({"changes": 0, "was_interrupted": True}, ("rollback",)),
    ],
)
def test_disks_are_rolled_back_only_if_the_update_may_have_installed_something(
    result: dict[str, Any], expected: tuple[str, ...]
) -> None:
    updates = OsUpdates(windows=window(0), rolls_back=True)

    plan = plan_after_failure({"os_updates": updates}, 0, **result)

    assert undoing(plan) == expected


@pytest.mark.parametrize("hours", [0.1, 72])
@pytest.mark.parametrize(
    ("service", "verbs"),
    [
        ({"rollback": three.AUTO}, RUN),
        ({"rollback": DISKS}, ("rollback",)),
        ({"os_updates": OsUpdates(windows=window(0), rolls_back=True)}, ("rollback",)),
    ],
)
def test_late_rollback_of_a_run_asks_and_takes_both_answers(
    service: dict[str, Any], verbs: tuple[str, ...], hours: float
) -> None:
    asking = plan_after_failure(service, hours, changes=4)
    (request,) = (one for one in asking.awaiting_approval if one.action.subject == "web-1")
    head: Any = {**HEAD, "at": b.NOW + timedelta(hours=hours), "until": None}
    approval = Approve(**head, action=approval_key(request.action))
    approved = plan_after_failure(service, hours, [approval], changes=4)
    refused = plan_after_failure(service, hours, [replace(approval, since=NEVER)], changes=4)

    assert (planning.answer(asking, "web-1"), asking.trial_results) == (Hold.APPROVAL, ())
    assert ("would be lost" in request.reason) == (verbs != RUN)
    assert planning.verbs(approved, "web-1") == verbs
    assert planning.verbs(refused, "web-1") == ()
    assert [one.result for one in refused.trial_results] == [TrialResult.LOST]


def undoing(plan: Plan) -> tuple[str, ...]:
    """Return the planned and the requested steps. The disks of a healthy guest need an approval."""
    assert "rollback" not in planning.verbs(plan)
    asked = [one for one in plan.awaiting_approval if one.undoes]
    return (*planning.verbs(plan), *(verb_of(one.action).value for one in asked))


def plan_after_failure(
    service: dict[str, Any], hours: float, orders: Sequence[Order] = (), **result: Any
) -> Plan:
    """Return the plan some hours after a run has failed in the first guest."""
    before = {**OLD, **OUTDATED}
    snapshot, run = planning.audited(site([before] * 3, **service)).on_guests
    records = [*ended(snapshot, Outcome.SUCCEEDED), *ended(run, Outcome.FAILED)]
    intended = records[3]
    assert isinstance(intended, Intended)
    failed = record(
        "b2",
        RunKind(intended.expects["run"]),
        id=run_id(intended),
        state=RunState.FAILED,
        fallback="a1",
        **result,
    )
    runs = [{**before, **failed}, before, before]
    records += planning.audited(site(runs, fold(records), **service)).trial_results
    source = site(runs, fold(records), orders=orders, **service)
    first = three.guest(1, "4", snapshots=(three.snapshot(intended.expects["snapshot"]),))
    observed = replace(source.observed, guests={**source.observed.guests, first.vmid: first})

    return planning.audited(replace(source, observed=observed, now=b.NOW + timedelta(hours=hours)))


def test_old_records_of_runs_can_be_deleted() -> None:
    records: list[JournalRecord] = []
    for number, outcome in enumerate((Outcome.FAILED, *[Outcome.SUCCEEDED] * 3)):
        source = site([record("a1", id=str(number))] * 3, rollback=three.AUTO)
        records += ended(planning.audited(source).on_guests[-1], outcome)
        results = [TrialResult.GOOD] if number else [TrialResult.BAD, TrialResult.LOST]
        records += [three.judged(result, fingerprint="provision-b2") for result in results]
    records += three.tried()

    assert not fold(records).bad
    assert len(forgettable(records, three.LATER)) == 6


def test_only_an_update_releases_the_snapshot_of_a_failed_update() -> None:
    updates = OsUpdates(windows=window(0))
    snapshot, update = planning.audited(site([OUTDATED] * 3, os_updates=updates)).on_guests
    (playbook,) = planning.audited(site([OLD] * 3)).on_guests
    first = three.guest(1, "4", snapshots=(three.snapshot(update.expects["snapshot"]),))
    records = [*ended(snapshot, Outcome.SUCCEEDED), *ended(update, Outcome.FAILED)]
    records.append(three.judged(TrialResult.LOST))

    for run, expected in ((playbook, "It stays until"), (update, "asks whether to delete it")):
        records += [*ended(run, Outcome.SUCCEEDED), three.judged(TrialResult.GOOD)]
        source = site([DONE] * 3, fold(records))
        health = {
            vmid: replace(old, is_confirmed=True) for vmid, old in source.observed.health.items()
        }
        guests = {**source.observed.guests, first.vmid: first}
        observed = replace(source.observed, guests=guests, health=health)
        plan = planning.audited(replace(source, observed=observed))
        (timed,) = plan.timed_snapshots
        assert (planning.verbs(plan), expected in timed.message) == ((), True), timed.message
