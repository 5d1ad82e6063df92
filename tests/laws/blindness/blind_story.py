"""Play a story while one of its reads fails."""

import asyncio
import functools
from collections.abc import Iterator
from dataclasses import replace
from typing import override

from qlop.cycle.controller.cycle import CycleResult
from qlop.model.features.backups import BackupState
from qlop.model.features.restore_tests import RestoreTested, TestResult
from qlop.model.status.status import Status
from qlop.model.verdict import held_in
from tests.laws.blindness.blind_api import BlindApi, Fault
from tests.laws.blindness.law import Outcome, nones
from tests.scenarios import stage, story
from tests.virtual_time import now_s

GRACE_S = 150.0
"""Both runs continue for so long after the end of the story, so that qlop can read again."""
LOOK_S = 60.0

_GREEN = frozenset({"matches", "backup good", "survive ready", "drained"})


class _BlindRun(stage.StoryRun):
    """A story with a fault. If a delay makes one of its steps impossible, it ends there."""

    def __init__(self, *arguments, fault: Fault | None, seeing: _BlindRun | None) -> None:
        super().__init__(*arguments)
        self._fault, self._seeing = fault, seeing
        self._blind: BlindApi | None = None
        self._is_cut = False
        self._claims: set[str] = set()
        self._texts: set[str] = set()

    @override
    async def _qlop(self, what: str) -> None:
        if self._blind is None:
            self._blind = BlindApi(self._api, self._cluster.world, self._fault)
            self._environment.api = self._blind
        await super()._qlop(what)

    @override
    async def _wait_until(self, at: float) -> None:
        if not self._is_cut:
            await super()._wait_until(at)

    @override
    async def _do(self, step: story.Step) -> None:
        if self._is_cut:
            return
        self._blind.begin_phase()
        broken = len(self._invariants.broken)
        try:
            await super()._do(step)
        except Exception:
            if self._blind.existing is None:
                raise
            self._is_cut = True
        self._is_cut |= len(self._invariants.broken) > broken

    @override
    async def _wait_for_end(self) -> None:
        if self._seeing is None:
            await super()._wait_for_end()
            reads = self._blind.reads[:]
            await asyncio.sleep(GRACE_S)
            self.end_s, self.outcome, self._blind.reads = now_s(), self._outcome(), reads
            return
        await self._wait_until(self._seeing.end_s)
        self.outcome, seen = self._outcome(), self._seeing.outcome
        if self.outcome.result != seen.result or not self.outcome.claims <= seen.claims:
            await self._look_again()

    async def _look_again(self) -> None:
        """Drop what a new qlop without the fault says too: a delay has made it true."""
        if self._is_cut or [*self._daemons] != ["qlop"]:
            return
        blind = self.outcome
        await self._qlop("kill")
        self._environment.api = self._api
        self._claims.clear()
        await self._qlop("start")
        await asyncio.sleep(LOOK_S)
        result = None if blind.result == self._outcome().result else blind.result
        self.outcome = replace(blind, result=result, claims=blind.claims - self._claims)

    @override
    async def _check_no_changes(self) -> None:
        pass

    @override
    def _broken(self) -> tuple[str, ...]:
        return ()

    @override
    def _note_cycle(self, result: CycleResult) -> None:
        super()._note_cycle(result)
        self._texts.update(_texts(result.status))
        # A fault may keep qlop from making backups. Then it is true that there is none.
        has_backups = any(one.content == "backup" for one in self._cluster.world.volumes.values())
        self._claims.update(
            _claims(result.status, with_backups=has_backups or self._seeing is None)
        )

    def _outcome(self) -> Outcome:
        passed = {
            f"{record.service}: restore test passed"
            for record in self._disk.records
            if isinstance(record, RestoreTested) and record.result is TestResult.PASSED
        }
        result = None
        if self._last is not None and not self._is_cut:
            result = frozenset(f"{name}: {word}" for name, word in _words(self._last.status))
        daemons = (*self._stopped, *self._daemons.values())
        return Outcome(
            api=self._blind,
            result=result,
            claims=frozenset(self._claims | passed),
            texts=[*self._texts, *self._script.lines],
            crash="; ".join(error for daemon in daemons for error in daemon.errors),
        )


def _words(status: Status) -> Iterator[tuple[str, str]]:
    for one in status.everything:
        yield one.name, "matches" if one.is_ready else "does not match"
    yield from ((one.guest, f"backup {one.state.value}") for one in status.backups)
    yield from ((one.guest, f"survive {one.state.value}") for one in status.survive)
    yield from ((one.node, one.state.value) for one in status.drains)


def _claims(status: Status, *, with_backups: bool) -> Iterator[str]:
    yield from (f"{name}: {word}" for name, word in _words(status) if word in _GREEN)
    for backup in status.backups:
        if backup.state is BackupState.MISSING and with_backups:
            yield f"{backup.guest}: no usable backup"
    for one in status.everything:
        if held := held_in(one.verdict):
            yield from (f"{one.name}: {word}" for word in nones(f"{held.message} {held.remedy}"))


def _texts(status: Status) -> Iterator[str]:
    yield from (status.stalled, *status.gaps, *(one.message for one in status.findings))
    yield from (one.message for one in status.backups)
    yield from map(repr, (*status.survive, *status.drains))
    for one in status.everything:
        held = held_in(one.verdict)
        yield f"{held.message} {held.remedy}" if held else getattr(one.verdict, "note", "")
        yield one.inflight.intended.summary if one.inflight is not None else ""
    for guest in status.subjects:
        yield from guest.warnings
        yield repr(guest.health) if guest.health is not None else ""


def _play(name: str, fault: Fault | None, seeing: _BlindRun | None) -> _BlindRun:
    runs: list[_BlindRun] = []

    def begin(*arguments: object) -> _BlindRun:
        runs.append(_BlindRun(*arguments, fault=fault, seeing=seeing))
        return runs[0]

    stage.play(_story(name), run=begin)
    return runs[0]


_story = functools.lru_cache(maxsize=1)(story.read)
_seeing = functools.lru_cache(maxsize=1)(lambda name: _play(name, None, None))


def run(name: str, fault: Fault | None) -> Outcome:
    """Play the story ``name``. With a fault, it ends at the same time as without."""
    seeing = _seeing(name)
    return (seeing if fault is None else _play(name, fault, seeing)).outcome
