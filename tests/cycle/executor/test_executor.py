"""The steps of an action, from its first record to its result, and the errors at each step."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import override

import pytest

from qlop.adapters.journal.memory import MemoryJournal
from qlop.model.action.verb import Verb
from qlop.model.desired.site_policy import Limits
from qlop.model.history.records import Finished, Intended, JournalRecord, Outcome
from qlop.model.ids import CycleId, GuestName, Upid
from qlop.model.status.event import EventKind
from qlop.ports import ErrorKind, PortError, PveCall
from tests import builders as b
from tests.cycle.executor.executor_harness import SUCCEEDED, Harness, result_of
from tests.cycle.executor.fake_cluster import is_mutation, now_s, refusing
from tests.cycle.executor.planned import (
    GUEST_VERBS,
    WITHOUT_RUNS,
    WITHOUT_TASK,
    cluster_for,
    guest_for,
    plan_of,
    planned,
)


@pytest.mark.parametrize("verb", WITHOUT_RUNS)
async def test_action_is_one_request_and_three_records(verb: Verb) -> None:
    harness = Harness(cluster := cluster_for(verb))

    end = await harness.carry_out(planned(verb))

    assert result_of(end) == SUCCEEDED
    assert len(cluster.mutations) == 1
    answer = "dispatched" if verb in WITHOUT_TASK else "task"
    assert harness.steps() == ["intended", answer, "succeeded"]
    assert harness.ledger.history().inflight == {}


@pytest.mark.parametrize("verb", GUEST_VERBS)
async def test_parameters_are_not_in_the_journal_or_events(verb: Verb) -> None:
    harness = Harness(cluster_for(verb))

    await harness.carry_out(planned(verb))

    assert "hunter2" not in repr((harness.journal.records(), harness.events))


async def test_start_and_result_of_an_action_are_events() -> None:
    harness = Harness(cluster_for(Verb.CLONE))

    await harness.carry_out(planned(Verb.CLONE))

    assert [(event.kind, event.message) for event in harness.events] == [
        (EventKind.ACTION_STARTED, "clone template 9000 to web (110) on pve2: as planned"),
        (EventKind.ACTION_FINISHED, "clone template 9000 to web (110) on pve2: done in 5s"),
    ]


async def test_first_record_has_the_expected_effect() -> None:
    harness = Harness(cluster_for(Verb.RESIZE))

    await harness.carry_out(planned(Verb.RESIZE))

    intended = harness.journal.records()[0]
    assert isinstance(intended, Intended)
    expected = {"slot": "scsi0", "size-bytes": str(64 << 30), "key": "value", "written": ""}
    assert intended.expects == expected
    assert intended.queues == ("node:pve1",)


class FullDisk(MemoryJournal):
    """A journal that refuses ``refusals`` records after its first ``full_at`` ones."""

    def __init__(self, full_at: int, refusals: int) -> None:
        super().__init__()
        self._full_at = full_at
        self._refusals = refusals

    def fill(self, refusals: int) -> None:
        self._refusals = refusals

    @override
    def append(self, record: JournalRecord) -> None:
        if len(self.records()) >= self._full_at and self._refusals:
            self._refusals -= 1
            raise PortError(ErrorKind.TRANSIENT, "journal.db: disk is full")
        super().append(record)


async def test_action_that_could_not_be_recorded_is_not_sent() -> None:
    harness = Harness(cluster := cluster_for(Verb.START), FullDisk(0, 1))

    async with harness.resumed():
        first = harness.start(planned(Verb.START))
        error = harness.executor.journal_error
        calls = len(cluster.mutations) + len(cluster.reads)
        second = harness.start(planned(Verb.START))

    assert (first, calls, error) == ((), 0, "journal.db: disk is full")
    assert (len(second), harness.executor.journal_error) == (1, "")
    assert len(cluster.mutations) == 1


@pytest.mark.parametrize("full_at", [1, 2], ids=["dispatched", "finished"])
async def test_result_is_recorded_when_the_disk_has_space_again(
    full_at: int,
) -> None:
    harness = Harness(cluster := cluster_for(Verb.START), FullDisk(full_at, 20))

    end = await harness.carry_out(planned(Verb.START))

    assert result_of(end) == SUCCEEDED
    assert harness.steps() == ["intended", "task", "succeeded"]
    assert len(cluster.mutations) == 1


@pytest.mark.parametrize("kind", [kind for kind in ErrorKind if kind is not ErrorKind.AMBIGUOUS])
async def test_refused_request_is_not_repeated(kind: ErrorKind) -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.before = refusing(kind, "said PVE", on=is_mutation, status=500)

    end = await harness.carry_out(planned(Verb.START))

    assert result_of(end) == (Outcome.FAILED, kind.value, "said PVE")
    assert harness.steps() == ["intended", "failed"]
    assert harness.ledger.history().failures[planned(Verb.START).id].count == 1


async def test_action_without_answer_stays_in_flight() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.after = refusing(ErrorKind.AMBIGUOUS, "connection reset", on=is_mutation)

    async with harness.resumed():
        harness.start(planned(Verb.START))
        await asyncio.sleep(1)
        again = harness.start(planned(Verb.START))

    assert result_of(harness.results[-1]) == (Outcome.UNKNOWN, "ambiguous", "connection reset")
    assert harness.ledger.history().inflight[GuestName("web")].ambiguous
    assert again == ()
    assert len(cluster.mutations) == 1
    assert harness.events[-1].kind is EventKind.ACTION_FAILED


async def test_task_that_was_found_later_is_followed() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.after = refusing(ErrorKind.AMBIGUOUS, "connection reset", on=is_mutation)

    async with harness.resumed():
        harness.start(planned(Verb.START))
        await asyncio.sleep(1)
        settled = harness.executor.settle(
            planned(Verb.START).id, 1, Outcome.UNKNOWN, "", upid=Upid(next(iter(cluster.tasks)))
        )

    assert settled
    assert harness.steps() == ["intended", "unknown", "task", "succeeded"]
    assert len(cluster.mutations) == 1


@pytest.mark.parametrize("outcome", [Outcome.SUCCEEDED, Outcome.FAILED])
async def test_result_from_an_observation_is_recorded_once(outcome: Outcome) -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.after = refusing(ErrorKind.AMBIGUOUS, "connection reset", on=is_mutation)

    async with harness.resumed():
        harness.start(planned(Verb.START))
        await asyncio.sleep(1)
        wrong = harness.executor.settle(planned(Verb.START).id, 2, outcome, "seen")
        right = harness.executor.settle(planned(Verb.START).id, 1, outcome, "seen")
        twice = harness.executor.settle(planned(Verb.START).id, 1, outcome, "seen")

    assert (wrong, right, twice) == (False, True, False)
    assert harness.steps() == ["intended", "unknown", outcome.value]
    assert harness.results[-1].error == ("transient" if outcome is Outcome.FAILED else "")


@pytest.mark.parametrize("with_task", [True, False])
async def test_result_that_could_not_be_recorded_can_be_settled_again(with_task: bool) -> None:  # noqa: FBT001 - a table
    journal = FullDisk(2, 1)
    harness = Harness(cluster := cluster_for(Verb.START), journal)
    cluster.after = refusing(ErrorKind.AMBIGUOUS, "connection reset", on=is_mutation)

    async with harness.resumed():
        harness.start(planned(Verb.START))
        await asyncio.sleep(10)
        journal.fill(1)
        upid = Upid(next(iter(cluster.tasks))) if with_task else None
        id_ = planned(Verb.START).id
        refused = harness.executor.settle(id_, 1, Outcome.SUCCEEDED, "seen", upid=upid)
        settled = harness.executor.settle(id_, 1, Outcome.SUCCEEDED, "seen", upid=upid)

    assert (refused, settled) == (False, True)
    assert harness.steps()[-1] == "succeeded"


async def test_running_migration_can_be_settled() -> None:
    harness = Harness(cluster := cluster_for(Verb.MIGRATE))
    cluster.task_s = 1e9

    async with harness.resumed():
        harness.start(planned(Verb.MIGRATE))
        await asyncio.sleep(60)
        settled = harness.executor.settle(
            planned(Verb.MIGRATE).id, 1, Outcome.FAILED, "HA has recovered it"
        )
        await asyncio.sleep(0)
        left = harness.executor.inflight

    assert (settled, left) == (True, frozenset())
    assert harness.steps() == ["intended", "task", "failed"]


async def test_action_that_is_being_sent_can_not_be_settled() -> None:
    harness = Harness(cluster_for(Verb.START))

    async with harness.resumed():
        harness.start(planned(Verb.START))
        settled = harness.executor.settle(planned(Verb.START).id, 1, Outcome.FAILED, "gone")

    assert not settled
    assert harness.steps() == ["intended", "task", "succeeded"]


async def test_bug_before_the_request_is_a_failure_of_the_action() -> None:
    def broken(_call: PveCall) -> None:
        raise ZeroDivisionError("oops")

    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.before = broken

    end = await harness.carry_out(planned(Verb.START))

    assert result_of(end) == (Outcome.FAILED, "invalid", "bug in qlop: ZeroDivisionError: oops")


async def test_result_is_unknown_after_a_bug_during_the_request() -> None:
    def broken(call: PveCall) -> None:
        if call.is_mutation:
            raise ZeroDivisionError("oops")

    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.after = broken

    end = await harness.carry_out(planned(Verb.START))

    assert result_of(end) == (Outcome.UNKNOWN, "ambiguous", "bug in qlop: ZeroDivisionError: oops")


async def test_slow_action_does_not_delay_other_guests() -> None:
    harness = Harness(cluster := cluster_for(Verb.MIGRATE))
    cluster.guests[guest_for(Verb.START, 111).vmid] = guest_for(Verb.START, 111)
    slow, quick = planned(Verb.MIGRATE), planned(Verb.START, "db", 111)

    async with harness.resumed():
        cluster.slow["migrate"] = 2400
        started = harness.start(slow)
        await asyncio.sleep(1)
        started = [*started, *harness.start(slow, planned(Verb.START), quick)]
        await asyncio.sleep(10)
        busy = harness.executor.inflight

    assert (started, busy) == ([slow.id, quick.id], frozenset({GuestName("web")}))
    assert [end.action for end in harness.results] == [quick.id, slow.id]


async def test_outdated_plan_starts_nothing_on_a_changed_guest() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))

    async with harness.resumed():
        seen = harness.executor.finished_count
        harness.start(planned(Verb.START))
        await asyncio.sleep(20)
        outdated = harness.executor.start(
            plan_of(planned(Verb.START)), cycle=CycleId("c2"), seen=seen, limits=Limits()
        )

    assert outdated == ()
    assert len(cluster.mutations) == 1


async def test_nothing_is_sent_after_stop() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))

    async with harness.resumed():
        harness.start(planned(Verb.START))
        harness.executor.stop()
        later = harness.start(planned(Verb.START, "db", 111))

    assert (later, cluster.mutations) == ((), [])
    assert result_of(harness.results[-1]) == (Outcome.SUPERSEDED, "", "qlop is stopping")


async def test_nothing_is_sent_after_the_lease_is_lost() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))

    async with harness.resumed():
        harness.start(planned(Verb.START))
        harness.leading = False
        later = harness.start(planned(Verb.START, "db", 111))

    assert (later, cluster.mutations) == ((), [])
    assert result_of(harness.results[-1]) == (
        Outcome.SUPERSEDED,
        "",
        "this qlop no longer holds the lease",
    )


async def test_shutdown_waits_for_answers_but_not_for_tasks() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.answer_s, cluster.task_s = 3, 1000

    async with harness.shut_down():
        harness.start(planned(Verb.START))
        await asyncio.sleep(0.1)
        harness.executor.stop()
        await harness.executor.await_sent(timedelta(seconds=8))
        waited_s = now_s()

    assert waited_s == pytest.approx(3, abs=0.2)
    assert harness.steps() == ["intended", "task"]


async def test_shutdown_waits_for_answers_for_a_limited_time() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.answer_s = 3

    async with harness.resumed():
        harness.start(planned(Verb.START))
        await asyncio.sleep(0.1)
        await harness.executor.await_sent(timedelta(seconds=1))
        waited_s = now_s()

    assert waited_s == pytest.approx(1.1, abs=0.01)


async def test_attempts_are_numbered() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.before = refusing(ErrorKind.TRANSIENT, "refused", on=is_mutation, status=500)

    await harness.carry_out(planned(Verb.START))
    await harness.carry_out(planned(Verb.START))

    records: Sequence[JournalRecord] = harness.journal.records()
    assert [entry.attempt for entry in records if isinstance(entry, Intended | Finished)] == [
        1,
        1,
        2,
        2,
    ]
    assert harness.ledger.history().failures[planned(Verb.START).id].count == 2


@pytest.mark.parametrize(
    ("kind", "status"),
    [(ErrorKind.TRANSIENT, None), (ErrorKind.TRANSIENT, 595), (ErrorKind.DENIED, None)],
)
async def test_request_that_was_not_sent_is_not_a_failure_of_the_action(
    kind: ErrorKind, status: int | None
) -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.before = refusing(kind, "no connection", on=is_mutation, status=status)

    await harness.carry_out(planned(Verb.START))
    end = await harness.carry_out(planned(Verb.START))

    history, action = harness.ledger.history(), planned(Verb.START).id
    assert result_of(end) == (Outcome.SUPERSEDED, kind.value, "no connection")
    assert history.failures == {}
    assert history.unsent[action].count == 2


async def test_success_resets_the_count_of_unsent_requests() -> None:
    harness = Harness(cluster := cluster_for(Verb.START))
    cluster.before = refusing(ErrorKind.TRANSIENT, "no connection", on=is_mutation)
    await harness.carry_out(planned(Verb.START))
    cluster.before = lambda _call: None

    end = await harness.carry_out(planned(Verb.START))

    assert result_of(end) == SUCCEEDED
    assert harness.ledger.history().unsent == {}


@pytest.mark.parametrize(("may_have_effect", "error"), [(False, "transient"), (True, "ambiguous")])
async def test_settled_failure_says_whether_it_may_have_had_an_effect(may_have_effect, error):
    harness = Harness(cluster_for(Verb.START))
    harness.ledger.append(b.intended(service="other", vmid=111))
    harness.ledger.append(start := b.intended())

    harness.executor.settle(start.action, 1, Outcome.FAILED, "", may_have_effect=may_have_effect)

    assert [(end.action, end.error) for end in harness.results] == [(start.action, error)]


@pytest.mark.parametrize(("waiting", "starts"), [((), 0), (("other",), 1)])
async def test_action_that_waits_for_a_dead_node_uses_up_no_limit(waiting, starts):
    harness = Harness(cluster := cluster_for(Verb.START))
    other = replace(b.intended(service="other", vmid=111), queues=("node:pve1",))
    plan = plan_of(planned(Verb.START))

    async with harness.resumed():
        harness.ledger.append(other)
        limits = Limits(node=1, cluster=1)
        harness.executor.start(plan, cycle="c1", seen=0, limits=limits, waiting=waiting)

    assert len(cluster.mutations) == starts


@pytest.mark.parametrize(("leading", "methods"), [(True, ["DELETE"]), (False, [])])
async def test_only_the_leader_stops_a_task_and_a_refusal_raises_nothing(leading, methods):
    harness = Harness(cluster := cluster_for(Verb.START), leading=leading)
    sent = []

    def refuse(call):
        sent.append(call.method.value)
        raise PortError(ErrorKind.TRANSIENT, "no answer")

    cluster.before = refuse

    await harness.executor.stop_task("pve1", "UPID:pve1:1:2:3:qmstart:110:root@pam:")

    assert sent == methods
