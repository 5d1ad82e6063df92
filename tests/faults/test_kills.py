"""Kill the daemon at any step of any action. After a restart, the result must be the same.

Each run kills qlop after each change that PVE has carried out, before the answer arrives. The seed
selects other moments around records, changes and reads. The night run tries all of them.
"""

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import override

import pytest

from qlop.adapters.journal.memory import MemoryJournal
from qlop.model.action.verb import Verb
from qlop.model.history.records import JournalRecord
from qlop.ports import Json, PortError, PveCall
from tests import virtual_time
from tests.faults.action_cases import ActionCase, all_cases
from tests.faults.daemon_run import DaemonRun, Killed, seed_of
from tests.faults.trial import PreparedCase, prepared_case, state_of_guests, steps, violations
from tests.faults.watched_cluster import WatchedApi
from tests.sampling import Sample

SELECTED = 2
"""About so many reads, and so many other moments, are selected for each action."""


class Moment(Enum):
    """When the process is killed during a call or record."""

    BEFORE = "before it is sent"
    COMMITTED = "after it is carried out"
    AFTER = "after the answer"


@dataclass(frozen=True, slots=True, kw_only=True)
class KillPoint:
    """A moment of the ``number``th call or record of a run."""

    what: str
    number: int
    moment: Moment

    @override
    def __str__(self) -> str:
        return f"{self.what} {self.number}, {self.moment.value}"


@dataclass(slots=True)
class KillSwitch:
    """Counts calls and records, and kills the process at ``kill_point``.

    ``first_call`` and ``last_call`` are the calls around the first and the last record.
    """

    kill_point: KillPoint | None = None
    is_dead: bool = False
    counts: dict[str, int] = field(default_factory=dict)
    mutations: set[int] = field(default_factory=set)
    first_call: int = 0
    last_call: int = 0

    def begin(self, what: str) -> int:
        """Count a call or record, or stop before it."""
        if self.is_dead:
            raise Killed
        number = self.counts[what] = self.counts.get(what, 0) + 1
        self.reach(what, number, Moment.BEFORE)
        return number

    def reach(self, what: str, number: int, moment: Moment) -> None:
        """Stop if this is the moment of the kill point."""
        if self.kill_point == KillPoint(what=what, number=number, moment=moment):
            self.is_dead = True
            raise Killed


@dataclass(slots=True)
class KillableApi:
    """The API of a process that can be killed."""

    api: WatchedApi
    kill_switch: KillSwitch

    async def call(self, call: PveCall) -> Json:
        number = self.kill_switch.begin("call")
        if call.is_mutation:
            self.kill_switch.mutations.add(number)
            answer = asyncio.ensure_future(self.api.call(call))
            await asyncio.sleep(0)  # Now the cluster has received the call.
            try:
                self.kill_switch.reach("call", number, Moment.COMMITTED)
                result = await answer
            except Killed:
                answer.cancel()
                raise
        else:
            result = await self._answered(number, call)
        self.kill_switch.reach("call", number, Moment.AFTER)
        return result

    async def _answered(self, number: int, call: PveCall) -> Json:
        """Return the answer. The process can also be killed after an error."""
        try:
            return await self.api.call(call)
        except PortError:
            self.kill_switch.reach("call", number, Moment.AFTER)
            raise


@dataclass(slots=True)
class KillableJournal:
    """The journal of a process that can be killed before or after a record."""

    kept: MemoryJournal
    kill_switch: KillSwitch

    def append(self, record: JournalRecord) -> None:
        number = self.kill_switch.begin("record")
        if not self.kill_switch.first_call:
            self.kill_switch.first_call = self.kill_switch.counts.get("call", 0)
        self.kill_switch.last_call = self.kill_switch.counts.get("call", 0) + 1
        self.kept.append(record)
        self.kill_switch.reach("record", number, Moment.AFTER)

    def records(self) -> Sequence[JournalRecord]:
        return self.kept.records()


@dataclass(frozen=True, slots=True, kw_only=True)
class RunResult:
    """The guests at the end, the changes, and the violated laws."""

    guests: list[tuple[object, ...]]
    done: list[str]
    broken: list[str]
    kill_switch: KillSwitch


async def _run(case: ActionCase, kill_point: KillPoint | None) -> RunResult:
    prepared = await prepared_case(case, seed=seed_of(case.id))
    kill_switch = KillSwitch(kill_point=kill_point)
    first = _daemon(prepared, kill_switch)
    try:
        await first.run_until_idle()
    except Killed:
        assert kill_point is not None
    last = first
    if kill_switch.is_dead:
        await asyncio.sleep(1)
        last = _daemon(prepared, KillSwitch())
        await last.run_until_idle()
    broken = violations(prepared, last)
    if kill_point is not None and not kill_switch.is_dead:
        broken.append("the daemon was not killed")
    return RunResult(
        guests=state_of_guests(prepared.cluster),
        done=[f"{one.route} {prepared.cluster.exit_of(one)}" for one in prepared.changes()],
        broken=[f"{one} [{last.summary()}] [{steps(prepared)}]" for one in broken],
        kill_switch=kill_switch,
    )


def _daemon(prepared: PreparedCase, kill_switch: KillSwitch) -> DaemonRun:
    return DaemonRun(
        api=KillableApi(prepared.api, kill_switch),
        prober=prepared.api.prober,
        journal=KillableJournal(prepared.journal, kill_switch),
        manifests=prepared.case.after.text(prepared.case.kind),
        accepted_holds=prepared.case.accepted_holds,
    )


def kill_points(kill_switch: KillSwitch) -> Iterator[KillPoint]:
    """Return all moments at which such a run can be interrupted."""
    for number in range(1, kill_switch.counts["record"] + 1):
        for moment in (Moment.BEFORE, Moment.AFTER):
            yield KillPoint(what="record", number=number, moment=moment)
    for number in range(kill_switch.first_call, kill_switch.last_call + 1):
        if number in kill_switch.mutations:
            for moment in Moment:
                yield KillPoint(what="call", number=number, moment=moment)
        elif number <= kill_switch.counts["call"]:
            yield KillPoint(what="call", number=number, moment=Moment.AFTER)


def _selected(sample: Sample, kill_switch: KillSwitch, turn: int) -> Iterator[KillPoint]:
    """Return the kill points for this run of the tests."""
    reads, others = [], []
    for kill_point in kill_points(kill_switch):
        if kill_point.moment is Moment.COMMITTED:
            yield kill_point
        elif kill_point.what == "call" and kill_point.number not in kill_switch.mutations:
            reads.append(kill_point)
        else:
            others.append(kill_point)
    for points in (reads, others):
        yield from sample.part(points, one_in=max(1, len(points) // SELECTED), turn=turn)


CASES = {(one.kind, one.before, one.after, one.remaining): one for one in all_cases()}
"""The two actions of a replacement are separate cases for faults, but one run."""


def _without_repeated_cloudinit(done: list[str]) -> list[str]:
    """Return the calls without a repeated update of a cloud-init drive.

    PVE does not show whether the drive was updated. So qlop repeats this call if its result is
    unknown. All other calls must occur once.
    """
    again = done[1:] and done[-1] == done[-2] and "/cloudinit" in done[-1]
    return done[:-1] if again else done


def _has_only_settings_back(ended: RunResult, reference: RunResult) -> bool:
    """Return whether the guest is as after the rollback, except that it still has its snapshot."""
    ((*state, snapshots, options),) = [guest[:6] for guest in ended.guests]
    ((*wanted_state, _, wanted_options),) = [guest[:6] for guest in reference.guests]
    differing = {key for key, _ in {*options} ^ {*wanted_options}}
    return state == wanted_state and len(snapshots) == 1 and differing <= {"parent", "description"}


@pytest.mark.slow  # about seven runs each, and at night hundreds
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("turn", "case"),
    [pytest.param(turn, one, id=one.id) for turn, one in enumerate(CASES.values())],
)
def test_daemon_killed_at_any_step_reaches_the_same_state(
    turn: int, case: ActionCase, tally: Counter[str], sample: Sample
) -> None:
    reference = virtual_time.run(_run(case, None))
    assert reference.broken == []
    errors = []
    for kill_point in _selected(sample, reference.kill_switch, turn):
        ended = virtual_time.run(_run(case, kill_point))
        tally["kills at each step of each action"] += 1
        errors += [f"{kill_point}: {one}" for one in ended.broken]
        if case.verb is Verb.ROLLBACK and not any("/rollback" in call for call in ended.done):
            # The guest may have worked while qlop was dead, so its disks wait for an answer.
            if not _has_only_settings_back(ended, reference):
                errors.append(f"{kill_point}: {ended.guests} lacks its old settings or snapshot")
            continue
        if ended.guests != reference.guests:
            errors.append(f"{kill_point}: {ended.guests} instead of {reference.guests}")
        if _without_repeated_cloudinit(ended.done) != _without_repeated_cloudinit(reference.done):
            errors.append(f"{kill_point}: {ended.done} instead of {reference.done}")

    assert not errors, "\n".join(errors)
