"""An order is done only if its result works. Otherwise the progress says why not."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from qlop.cycle.controller.orders.states import with_states
from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.features.restore_tests import CopyChecked, CopyRun, RestoreTested, TestResult
from qlop.model.guest.guest import Power
from qlop.model.guest.health import AgentCheck, CheckState, Condition, Health, health_of
from qlop.model.guest.purpose import Purpose
from qlop.model.history.folds.fold import fold as history_of
from qlop.model.history.records import Failure, Finished, History, Inflight, JournalRecord, Outcome
from qlop.model.ids import ActionId, GuestName, OrderId, ServiceName, VmId
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.active_orders import fold
from qlop.model.orders.orders import BackUp, DeleteCopy, Head, MakeCopy, Restart, Restore
from qlop.model.orders.timed_snapshot import KeepSnapshot, SnapshotState, TimedSnapshot
from qlop.model.reading import Known, Unknown
from qlop.model.status.order_state import Followed, OrderState, Stage
from qlop.model.status.status import BEFORE_FIRST_CYCLE, SubjectStatus
from qlop.model.verdict import Act, Converged, Held, Hold
from qlop.reporting.render.order_progress import end_word, progress
from tests import builders as b
from tests.reporting.render.worlds import INTENDED

HEAD = Head(id=OrderId("o1"), at=b.NOW, by="ani", reason="", until=b.NOW + timedelta(days=1))
SWAP = Restore(**HEAD, service=b.WEB, index=1, volume="nas:a", replaces=VmId(9))
BACKUP = BackUp(**HEAD, service=b.WEB, index=1, vmid=b.WEB_VMID, storage=b.NAS)
TEST = MakeCopy(
    **HEAD,
    service=b.WEB,
    index=1,
    purpose=Purpose.RESTORE_TEST,
    volume="nas:a",
    taken_at=b.NOW,
    kept_until=b.NOW,
)
GUEST = SubjectStatus(
    name=GuestName("web"),
    service=b.WEB,
    vmid=b.WEB_VMID,
    node=b.PVE1,
    power=Power.RUNNING,
    verdict=Converged(),
)


def found(
    order: Followed,
    guest: SubjectStatus = GUEST,
    history: History | None = None,
    records: tuple[JournalRecord, ...] = (),
    **status: Any,
) -> OrderState:
    desired = b.desired(b.desired_guest())
    if guest.health is not None:
        service = replace(desired.services[b.WEB], checks=(AgentCheck(),))
        desired = replace(desired, services={b.WEB: service})
    if history is not None:
        history = replace(history, order_attempts=history_of(records).order_attempts)
    observed = b.observed(*status.get("guests", {}).values())
    source = replace(b.plan_input(desired, observed, history), orders=fold([order]))
    seen = replace(BEFORE_FIRST_CYCLE, subjects=(guest,), **status)
    return progress(order, with_states(seen, source))


def health(condition: Condition) -> Health:
    return Health(condition=condition, since=b.NOW)


def held(reason: Hold) -> dict[str, Any]:
    return {"vmid": 9, "verdict": Held(reason=reason, message="why")}


@pytest.mark.parametrize(
    ("changes", "stage"),
    [
        ({}, Stage.DONE),
        ({"verdict": Act(actions=(ActionId(f"web/{Verb.BACK_UP.value}/1"),))}, Stage.DONE),
        ({"verdict": Act(actions=(ActionId("web/configure/1"),))}, Stage.WORKING),
        ({"vmid": 9}, Stage.UNSURE),
        ({"power": Power.STOPPED}, Stage.UNSURE),
        (held(Hold.NO_STORAGE), Stage.HELD),
        (held(Hold.BUDGET), Stage.UNSURE),
        (held(Hold.TASK_RUNNING), Stage.WORKING),
    ],
)
def test_swap_is_done_when_the_new_guest_runs(changes: dict[str, Any], stage: Stage) -> None:
    assert found(SWAP, replace(GUEST, **changes)).stage is stage


@pytest.mark.parametrize(
    ("reason", "word"),
    [(Hold.NO_STORAGE, "needs you"), (Hold.FROZEN, "waits"), (Hold.BUDGET, "waits")],
)
def test_held_order_says_whether_it_needs_a_person(reason: Hold, word: str) -> None:
    end = found(SWAP, replace(GUEST, **held(reason)))

    assert end_word(Stage.HELD, end.need).text == word


def test_restored_guest_must_pass_its_health_checks() -> None:
    sick = replace(GUEST, health=health(Condition.UNHEALTHY))

    assert found(SWAP, replace(GUEST, health=health(Condition.HEALTHY))).stage is Stage.DONE
    assert found(SWAP, sick).stage is Stage.WORKING
    starting = replace(GUEST, health=health(Condition.UNKNOWN))
    assert found(SWAP, starting, unhealthy=frozenset({sick.name})).stage is Stage.WORKING
    assert found(SWAP, sick, unhealthy=frozenset({sick.name})).stage is Stage.FAILED


def test_only_a_failure_that_names_the_order_is_its_result() -> None:
    def after(order: OrderId | None) -> OrderState:
        failure = Failure(count=1, at=b.NOW, error="", message="full", order=order)
        history = History(failures={ActionId("web/restore/1"): failure})
        return found(SWAP, replace(GUEST, vmid=VmId(9)), history)

    assert after(SWAP.id).message == "The restore of web has failed: full"
    assert after(None).stage is Stage.UNSURE


def test_order_that_can_not_proceed_says_why() -> None:
    assert found(BACKUP, stalled="no quorum") == OrderState(Stage.UNSURE, "no quorum")
    assert found(BACKUP, acting=False).stage is Stage.HELD
    assert found(replace(BACKUP, index=2), orders=(BACKUP,)).stage is Stage.HELD
    assert found(replace(BACKUP, until=b.NOW)).stage is Stage.FAILED
    assert found(replace(BACKUP, vmid=VmId(9))).stage is Stage.FAILED


@pytest.mark.parametrize(
    ("outcome", "stage"), [(Outcome.SUCCEEDED, Stage.DONE), (Outcome.FAILED, Stage.FAILED)]
)
def test_backup_ends_as_its_action_does(outcome: Outcome, stage: Stage) -> None:
    intended = replace(INTENDED, service=b.WEB, expects={expect.ORDER.name: BACKUP.id})
    finished = Finished(
        at=b.NOW, action=intended.action, attempt=intended.attempt, outcome=outcome
    )
    history = History(restarted=frozenset({BACKUP.id}))

    assert found(BACKUP, history=history, records=(intended, finished)).stage is stage

    unseen = replace(history, inflight={intended.subject: Inflight(intended=intended)})
    busy = replace(GUEST, verdict=Held(reason=Hold.IN_FLIGHT, message="Running."))
    assert found(BACKUP, busy, unseen, (intended, finished)).stage is Stage.WORKING


@pytest.mark.parametrize("result", TestResult)
def test_copy_is_done_only_if_its_checks_have_passed(result: TestResult) -> None:
    about: dict[str, Any] = {
        "at": b.NOW,
        "index": 1,
        "vmid": 9900,
        "name": "web",
        "result": result,
    }
    times: dict[str, Any] = {"backup": "nas:a", "taken_at": b.NOW, "begun_at": b.NOW}
    tested = RestoreTested(**about, **times, service=b.WEB, run="o1")
    checked = CopyChecked(**about, service=b.WEB)
    run = CopyRun(**times, run="o1", vmid=VmId(9900), node=b.PVE1, checked=checked)
    history = History(
        restore_tests={(b.WEB, 1): (tested,)}, copies={(ServiceName("test-copy/web"), 1): run}
    )
    copy = replace(TEST, purpose=Purpose.TEST_COPY)
    stage = Stage.DONE if result is TestResult.PASSED else Stage.FAILED

    assert found(TEST, history=history).stage is stage
    assert found(copy, history=replace(history, restore_tests={})).stage is stage
    assert found(replace(TEST, id=OrderId("o2")), history=history).stage is Stage.UNSURE


@pytest.mark.parametrize(
    ("outcome", "condition", "stage"),
    [
        (Outcome.SUCCEEDED, Condition.HEALTHY, Stage.DONE),
        (Outcome.SUCCEEDED, Condition.UNKNOWN, Stage.WORKING),
        (Outcome.FAILED, Condition.HEALTHY, Stage.FAILED),
    ],
)
def test_restart_is_done_when_it_has_succeeded_and_the_guest_is_healthy(outcome, condition, stage):
    order = Restart(**HEAD, service=b.WEB, index=1, vmid=b.WEB_VMID)
    intended = replace(INTENDED, service=b.WEB, expects={expect.ORDER.name: order.id})
    finished = Finished(
        at=b.NOW, action=intended.action, attempt=intended.attempt, outcome=outcome
    )
    guest, history = (
        replace(GUEST, health=health(condition)),
        History(restarted=frozenset({order.id})),
    )

    assert found(order, guest).stage is Stage.UNSURE
    assert found(order, guest, history, (intended, finished)).stage is stage


def test_pass_from_before_a_restart_does_not_end_it():
    order = Restart(**HEAD, service=b.WEB, index=1, vmid=b.WEB_VMID, reset=True)
    intended = replace(INTENDED, at=b.NOW, service=b.WEB, expects={expect.ORDER.name: order.id})
    finished = Finished(
        at=b.NOW, action=intended.action, attempt=intended.attempt, outcome=Outcome.SUCCEEDED
    )
    old = CheckState(check="agent", condition=Condition.HEALTHY, since=b.NOW - timedelta(hours=1))
    guest = replace(GUEST, health=health_of((old,)))
    history = History(restarted=frozenset({order.id}))

    assert found(order, guest, history, (intended, finished)).stage is Stage.WORKING


def test_deletion_of_a_copy_is_done_when_its_order_is_used():
    order = DeleteCopy(**HEAD, service=b.WEB, index=1)

    assert found(order, orders=(order,)).stage is Stage.UNSURE
    assert found(order).stage is Stage.DONE


def failed(verb: str, count: int = 1, *, is_shut_down: bool = False) -> History:
    failure = Failure(count=count, at=b.NOW, error="", message="refused", order=HEAD["id"])
    tried = {ActionId("web/shutdown/1"): b.NOW} if is_shut_down else {}
    return History(failures={ActionId(f"web/{verb}/1"): failure}, tried=tried)


@pytest.mark.parametrize("verb", ["protect-backup", "assign-pool", "configure", "snapshot"])
@pytest.mark.parametrize("reason", [Hold.IN_FLIGHT, Hold.CONFIG_UNREAD, Hold.DENIED, Hold.BACKOFF])
def test_refused_optional_step_does_not_fail_a_swap(verb, reason):
    assert found(SWAP, replace(GUEST, **held(reason)), failed(verb)).stage is not Stage.FAILED


def test_optional_step_that_keeps_failing_does_not_fail_a_swap():
    paused = replace(GUEST, **held(Hold.BACKOFF))

    assert found(SWAP, paused, failed("assign-pool", 3)).stage is not Stage.FAILED
    assert found(SWAP, paused, failed("configure", 3)).stage is Stage.FAILED


@pytest.mark.parametrize("verb", ["start", "configure"])
def test_step_after_the_shutdown_is_repeated_before_the_swap_fails(verb):
    off = replace(GUEST, power=Power.STOPPED, **held(Hold.BACKOFF))

    first, third = (found(SWAP, off, failed(verb, count, is_shut_down=True)) for count in (1, 3))

    assert (first.stage, first.is_off) == (Stage.UNSURE, True)
    assert (third.stage, third.is_off) == (Stage.FAILED, True)


def test_failed_or_expired_restart_is_followed_until_its_guest_runs_again():
    order = Restart(**HEAD, service=b.WEB, index=1, vmid=b.WEB_VMID)
    intended = replace(INTENDED, service=b.WEB, expects={expect.ORDER.name: order.id})
    finished = Finished(
        at=b.NOW, action=intended.action, attempt=intended.attempt, outcome=Outcome.FAILED
    )
    history = History(restarted=frozenset({order.id}), tried={ActionId("web/restart/1"): b.NOW})
    off = replace(GUEST, power=Power.STOPPED, verdict=Act(actions=(ActionId("web/start/1"),)))

    for one in (order, replace(order, until=b.NOW)):
        assert found(one, off, history, (intended, finished)).stage is Stage.WORKING


SNAPSHOT = KeepSnapshot(
    **HEAD,
    service=b.WEB,
    index=1,
    vmid=b.WEB_VMID,
    hardware_id="",
    snapshot="before",
    ends_at=b.NOW + timedelta(days=1),
    first=HEAD["id"],
    first_at=b.NOW,
)
LISTED = ObservedSnapshot(name="before", taken_at=b.NOW, ours=False, with_memory=False)


@pytest.mark.parametrize(
    ("state", "deletes", "stage"),
    [
        (SnapshotState.TAKING, False, Stage.WORKING),
        (SnapshotState.KEPT, False, Stage.DONE),
        (SnapshotState.FAILED, False, Stage.FAILED),
        (SnapshotState.UNKNOWN, False, Stage.UNSURE),
        (SnapshotState.KEPT, True, Stage.UNSURE),
    ],
)
def test_order_of_a_snapshot_follows_its_state(state, deletes, stage):
    order = replace(SNAPSHOT, deletes=deletes)
    timed = TimedSnapshot(order=order, guest=GUEST.name, state=state, message="")

    assert found(order, timed_snapshots=(timed,)).stage is stage


@pytest.mark.parametrize(
    ("listed", "deletes", "stage"),
    [
        (Known(()), True, Stage.DONE),
        (Known(()), False, Stage.FAILED),
        (Known((LISTED,)), True, Stage.FAILED),
        (Unknown("no answer"), True, Stage.FAILED),
    ],
)
def test_snapshot_is_deleted_only_if_pve_no_longer_lists_it(listed, deletes, stage):
    guests = {b.WEB_VMID: b.guest(snapshots=listed)}

    assert found(replace(SNAPSHOT, deletes=deletes), guests=guests).stage is stage
