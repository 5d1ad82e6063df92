"""After a crash at any step of an action, the next process finishes it without sending it again.

Here ``settle`` does the work of the planner: it finds out whether the cluster has the task or the
effect of an action without an answer.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import override

import pytest

from qlop.adapters.journal.memory import MemoryJournal
from qlop.model.action.verb import Verb
from qlop.model.history.records import Inflight, JournalRecord, Outcome
from qlop.model.ids import Upid
from qlop.ports import Json, PveCall
from tests.cycle.executor.executor_harness import SUCCEEDED, Harness, result_of
from tests.cycle.executor.fake_cluster import FakeCluster, Killed, now_s
from tests.cycle.executor.planned import GUEST_VERBS, WITHOUT_RUNS, cluster_for, planned


class CrashingJournal(MemoryJournal):
    """A journal whose process crashes before or after it has written its n-th record."""

    def __init__(
        self, records: Sequence[JournalRecord] = (), *, crash_before: int = 0, crash_after: int = 0
    ) -> None:
        super().__init__(records)
        self._crash_before = crash_before
        self._crash_after = crash_after

    @override
    def append(self, record: JournalRecord) -> None:
        number = len(self.records()) + 1
        if number == self._crash_before:
            raise Killed
        super().append(record)
        if number == self._crash_after:
            raise Killed


Crash = Callable[[FakeCluster], CrashingJournal]
"""Prepares a cluster and a journal so that the first process crashes at a certain step."""


def before_record(number: int) -> Crash:
    return lambda _cluster: CrashingJournal(crash_before=number)


def after_record(number: int) -> Crash:
    return lambda _cluster: CrashingJournal(crash_after=number)


def before_request(cluster: FakeCluster) -> CrashingJournal:
    def kill(call: PveCall) -> None:
        if call.is_mutation:
            raise Killed

    cluster.before = kill
    return CrashingJournal()


def after_request(cluster: FakeCluster) -> CrashingJournal:
    def kill(call: PveCall) -> None:
        if call.is_mutation:
            raise Killed

    cluster.after = kill
    return CrashingJournal()


def during_task(cluster: FakeCluster) -> CrashingJournal:
    def kill(call: PveCall) -> None:
        if call.route.endswith("/tasks/{upid}/status") and now_s() > 2:
            raise Killed

    cluster.before = kill
    return CrashingJournal()


CRASHES = [
    pytest.param(before_record(1), id="before-the-intended-record"),
    pytest.param(after_record(1), id="after-the-intended-record"),
    pytest.param(before_request, id="before-the-request"),
    pytest.param(after_request, id="after-the-request"),
    pytest.param(before_record(2), id="before-the-dispatched-record"),
    pytest.param(after_record(2), id="after-the-dispatched-record"),
    pytest.param(during_task, id="during-the-task"),
    pytest.param(before_record(3), id="before-the-finished-record"),
    pytest.param(after_record(3), id="after-the-finished-record"),
]


async def run_until_crash(cluster: FakeCluster, verb: Verb, journal: CrashingJournal) -> Harness:
    harness = Harness(cluster, journal)
    with suppress(Killed):
        try:
            async with harness.resumed():
                harness.start(planned(verb))
        except BaseExceptionGroup as group:
            raise Killed from group
    cluster.before = cluster.after = lambda _call: None
    return harness


def settle(harness: Harness, cluster: FakeCluster, left: Inflight) -> None:
    intended = left.intended
    tasks = [task for task in cluster.tasks.values() if task.vmid == intended.vmid]
    upid = Upid(tasks[0].upid) if tasks else None
    outcome = Outcome.SUCCEEDED if cluster.mutations else Outcome.FAILED
    assert harness.executor.settle(intended.action, intended.attempt, outcome, "seen", upid=upid)


async def run_again(cluster: FakeCluster, verb: Verb, records: Sequence[JournalRecord]) -> Harness:
    """Start a new process with the old journal, and act like the controller."""
    harness = Harness(cluster, MemoryJournal(records))
    async with harness.resumed():
        for _ in range(20):
            await asyncio.sleep(1)
            for left in harness.ledger.history().inflight.values():
                if left.ambiguous:
                    settle(harness, cluster, left)
            if not cluster.mutations:
                harness.start(planned(verb))
    return harness


@pytest.mark.parametrize("verb", GUEST_VERBS)
@pytest.mark.parametrize("crash", CRASHES)
async def test_action_is_sent_only_once_despite_a_crash(verb: Verb, crash: Crash) -> None:
    cluster = cluster_for(verb)

    first = await run_until_crash(cluster, verb, crash(cluster))
    second = await run_again(cluster, verb, first.journal.records())

    assert len(cluster.mutations) == 1
    assert second.ledger.history().inflight == {}
    assert second.ledger.history().failures == {}
    finals = [step for step in second.steps() if step in {"succeeded", "failed"}]
    assert finals[-1] == "succeeded"
    assert finals.count("succeeded") == 1


@pytest.mark.parametrize("verb", WITHOUT_RUNS)
@pytest.mark.parametrize("length", [1, 2, 3])
@pytest.mark.parametrize("stopped_s", [0, 100], ids=["task-runs", "task-ended"])
async def test_action_is_continued_from_any_number_of_records_without_another_request(
    verb: Verb, length: int, stopped_s: float
) -> None:
    cluster = cluster_for(verb)
    first = Harness(cluster)
    async with first.shut_down():
        first.start(planned(verb))
        await asyncio.sleep(0.05)
    second = Harness(cluster, MemoryJournal(first.journal.records()[:length]))
    await asyncio.sleep(stopped_s)

    async with second.resumed():
        pass

    assert len(cluster.mutations) == 1
    if length == 1:
        assert second.steps() == ["intended", "unknown"]
    else:
        assert second.steps()[0] == "intended"
        assert second.steps()[-1] == "succeeded"


async def test_running_migration_continues_while_qlop_restarts() -> None:
    cluster = cluster_for(Verb.MIGRATE)
    cluster.task_s = 2400
    first = Harness(cluster)
    async with first.shut_down():
        first.start(planned(Verb.MIGRATE))
        await asyncio.sleep(60)
        first.executor.stop()
    stopped_at_s = now_s()

    second = Harness(cluster, MemoryJournal(first.journal.records()))
    async with second.resumed():
        continued = second.executor.inflight

    assert stopped_at_s == pytest.approx(60)
    assert first.steps() == ["intended", "task"]
    assert continued == {"web"}
    assert result_of(second.results[-1]) == SUCCEEDED
    assert second.steps() == ["intended", "task", "succeeded"]
    assert len(cluster.mutations) == 1


async def test_action_with_unknown_result_stays_in_flight_after_a_restart() -> None:
    cluster = cluster_for(Verb.START)
    first = await run_until_crash(cluster, Verb.START, after_request(cluster))
    second = Harness(cluster, MemoryJournal(first.journal.records()))
    async with second.resumed():
        pass

    third = Harness(cluster, MemoryJournal(second.journal.records()))
    async with third.resumed():
        pass

    assert third.steps() == ["intended", "unknown"]
    assert third.results == []


class Unanswered(FakeCluster):
    """Accepts every change, and never answers."""

    @override
    async def call(self, call: PveCall) -> Json:
        answer = await super().call(call)
        if call.is_mutation:
            await asyncio.sleep(1e6)
        return answer


async def test_action_that_is_cancelled_while_it_is_sent_stays_in_flight() -> None:
    cluster = Unanswered()
    cluster.guests |= cluster_for(Verb.START).guests
    first = Harness(cluster)
    async with first.shut_down():
        first.start(planned(Verb.START))
        await asyncio.sleep(1)

    assert first.steps() == ["intended"]
    assert len(cluster.mutations) == 1
