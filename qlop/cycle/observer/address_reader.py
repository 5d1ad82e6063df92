"""Read the addresses of running guests beside the cycles: soon after a start, then each hour."""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.adapters.pve.reads.reported_addresses import AT_ONCE_MAX, read_report
from qlop.adapters.system import progress
from qlop.model.action.traits import RESTARTING_TASKS
from qlop.model.addresses.reports import can_report, covers, signatures
from qlop.model.bugs import LONG_READS
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import NodeName, Upid, VmId
from qlop.model.observed.address_report import AddressReport
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known
from qlop.model.times.pauses import grown
from qlop.ports import Clock, PveApi

EVERY = timedelta(hours=1)
FIRST_PAUSE = timedelta(seconds=10)
"""The pause after a start. It doubles after each read that has found no address."""
CALL_PAUSE = timedelta(seconds=1)
FRESH = timedelta(minutes=2)
"""A guest is asked for a plan at most so often. The pause doubles while it gives no address."""
CYCLE_WAIT_S = 0.5
"""How long a cycle of the daemon waits for these answers. A command waits for all."""
COMMAND_WAIT_S = 30.0


@dataclass(slots=True, kw_only=True)
class _Turn:
    """When a guest is asked next."""

    guest: ObservedGuest
    due: datetime
    misses: int = 0
    asked_at: datetime | None = None
    boots_until: datetime | None = None
    """Until then, a VM is asked although its agent has not answered since the start."""
    was_silent: bool = False
    """Its agent was silent outside of a boot. It may not be installed."""

    def is_booting(self, now: datetime) -> bool:
        return self.boots_until is not None and now < self.boots_until


class AddressReader:
    """Asks one guest at a time. Outside of a boot, it asks only agents that have just answered."""

    def __init__(self, api: PveApi, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._observed: Observed | None = None
        self._listed: Mapping[VmId, ObservedGuest] | None = None
        self._starts: set[Upid] = set()
        self._turns: dict[VmId, _Turn] = {}
        self._reports: dict[VmId, AddressReport] = {}
        self._has_news = asyncio.Event()
        self._unasked: set[VmId] = set()
        self._asking: asyncio.Task[None] | None = None
        self._is_running = False

    @property
    def reports(self) -> Mapping[VmId, AddressReport]:
        """Return the last report of each guest."""
        return dict(self._reports)

    @property
    def unasked(self) -> frozenset[VmId]:
        """Return the guests that ran at the first observation, and were not asked since."""
        return frozenset(self._unasked)

    def follow(self, observed: Observed) -> Mapping[VmId, AddressReport]:
        """Note which guests have started or changed, and return the last reports."""
        self._observed = observed if observed.complete else None
        if observed.complete:
            is_first, now = self._listed is None, self._clock.now()
            if observed.guests is not self._listed:
                self._note_guests(observed.guests, now, is_first=is_first)
            self._note_tasks(observed, now, is_first=is_first)
            self._unasked -= {one for one in self._unasked if self._turns[one].was_silent}
            self._has_news.set()
        return self.reports

    async def ask(self, vmids: Collection[VmId]) -> None:
        """Ask some guests out of turn. The daemon waits only a moment, and reads on afterwards."""
        if self._asking is not None and self._asking.done():
            finished, self._asking = self._asking, None
            finished.result()
        if self._asking is None and (due := self._due_for_plan(vmids)):
            self._asking = asyncio.create_task(self._read_all(due), name="read addresses")
            wait_s = CYCLE_WAIT_S if self._is_running else COMMAND_WAIT_S
            await asyncio.wait({self._asking}, timeout=wait_s)

    async def close(self) -> None:
        """Cancel the reads out of turn."""
        if self._asking is not None:
            self._asking.cancel()
            await asyncio.gather(self._asking, return_exceptions=True)
            self._asking = None

    def _due_for_plan(self, vmids: Collection[VmId]) -> list[_Turn]:
        """Return those of the guests that were not asked lately, the unasked ones first."""
        observed, now = self._observed, self._clock.now()
        if observed is None:
            return []
        due = []
        for vmid in sorted(
            self._turns.keys() & vmids, key=lambda one: (one not in self._unasked, one)
        ):
            turn, guest = self._turns[vmid], observed.guests[vmid]
            pause = grown(FRESH, EVERY, turn.misses)
            is_old = turn.asked_at is None or abs(now - turn.asked_at) >= pause
            is_due = vmid in self._unasked or (is_old and _may_ask(turn, observed, now))
            if is_due and can_report(guest, observed):
                due.append(turn)
        return due

    async def _read_all(self, turns: list[_Turn]) -> None:
        """Ask one guest of each node at a time, because a silent agent blocks a worker of PVE."""
        by_node: dict[NodeName, list[_Turn]] = {}
        for turn in turns:
            by_node.setdefault(turn.guest.node, []).append(turn)
        queues = iter(by_node.values())

        async def work() -> None:
            for queue in queues:
                for turn in queue:
                    async with progress.watched(LONG_READS):
                        await self._read(turn)

        await asyncio.gather(*(work() for _ in range(AT_ONCE_MAX)))

    @progress.watched()
    async def run(self) -> NoReturn:
        """Read the addresses that are due after each observation. Never returns."""
        self._is_running = True
        while True:
            await progress.rest(self._has_news.wait())
            self._has_news.clear()
            while (turn := self._next_turn()) is not None:
                await self._read(turn)
                await self._clock.sleep(CALL_PAUSE)

    def _note_guests(
        self, guests: Mapping[VmId, ObservedGuest], now: datetime, *, is_first: bool
    ) -> None:
        self._listed = guests
        for vmid in self._turns.keys() - guests.keys():
            del self._turns[vmid]
            self._reports.pop(vmid, None)
            self._unasked.discard(vmid)
        for vmid, guest in guests.items():
            turn = self._turns.get(vmid)
            if turn is None:
                self._turns[vmid] = _Turn(guest=guest, due=now)
                if not is_first:
                    self._begin(vmid, now)
                elif guest.power is not Power.STOPPED:
                    self._unasked.add(vmid)
            elif turn.guest is not guest and isinstance(guest.config, Known):
                before, turn.guest = turn.guest, guest
                has_started = before.power is not Power.RUNNING and guest.power is Power.RUNNING
                if not (has_started or isinstance(before.config, Known)):
                    turn.due = min(turn.due, now)  # Its configuration was read for the first time.
                elif has_started or _cards(before) != _cards(guest):
                    self._begin(vmid, now)

    def _note_tasks(self, observed: Observed, now: datetime, *, is_first: bool) -> None:
        """Note the reboots between two observations."""
        if not observed.has_tasks:
            return
        starts = {
            task.upid: task.vmid
            for task in observed.tasks
            if task.verb in RESTARTING_TASKS and task.exit_status
        }
        for upid, vmid in starts.items():
            if not is_first and upid not in self._starts and vmid in self._turns:
                self._begin(vmid, now)
        self._starts = set(starts)

    def _begin(self, vmid: VmId, now: datetime) -> None:
        """Ask a guest soon, because it may get another address."""
        turn = self._turns[vmid]
        is_vm = turn.guest.kind is GuestKind.VM
        due = now + FIRST_PAUSE if is_vm else now
        self._turns[vmid] = replace(turn, due=due, misses=0, boots_until=now + agent_limits.BOOT)
        if vmid in self._reports:
            self._reports[vmid] = replace(self._reports[vmid], is_outdated=True)

    def _next_turn(self) -> _Turn | None:
        """Return a guest that is due, and can be asked. One that boots comes first."""
        observed, now = self._observed, self._clock.now()
        if observed is None:
            return None
        due = [turn for turn in self._turns.values() if turn.due <= now]
        due.sort(key=lambda turn: (not turn.is_booting(now), turn.due))
        return next((turn for turn in due if _may_ask(turn, observed, now)), None)

    async def _read(self, turn: _Turn) -> None:
        vmid = turn.guest.vmid
        report = await read_report(self._api, self._clock, turn.guest)
        self._unasked.discard(vmid)
        turn.asked_at = self._clock.now()
        if self._turns.get(vmid) is not turn:
            return  # The guest was started, changed or deleted meanwhile.
        if report is not None and report.addresses:
            self._reports[vmid], turn.misses = report, 0
        else:
            turn.misses += 1
            if report is not None and (report.possible or vmid in self._reports):
                last = report if report.possible else self._reports[vmid]
                self._reports[vmid] = replace(last, is_outdated=True)
        turn.due = self._clock.now() + _pause(turn, report, self._clock.now())
        self._recheck_twins(turn)

    def _recheck_twins(self, turn: _Turn) -> None:
        """Ask guests with the same addresses again soon. One of the reports may be outdated."""
        own = self._signatures(turn)
        addresses = {address for claims in own for address, _, _ in claims}
        for vmid, report in self._reports.items():
            other = self._turns[vmid]
            is_alike = any(one.address in addresses for one in report.addresses)
            theirs = self._signatures(other) if is_alike and other is not turn else ()
            if any(covers(a, b) or covers(b, a) for a in own for b in theirs):
                for one in (turn, other):
                    one.due = min(one.due, (one.asked_at or one.due) + FRESH)

    def _signatures(self, turn: _Turn) -> set[frozenset[AddressClaim]]:
        report = self._reports.get(turn.guest.vmid)
        if report is None or turn.guest.power is not Power.RUNNING:
            return set()
        return signatures(turn.guest, report.addresses)


def _pause(turn: _Turn, report: AddressReport | None, now: datetime) -> timedelta:
    if report is None or not report.addresses:
        return grown(FIRST_PAUSE, EVERY, turn.misses)
    if turn.is_booting(now) and all(":" in one.address for one in report.addresses):
        return 3 * FIRST_PAUSE  # IPv6 is often there before the answer of DHCP.
    return EVERY


def _may_ask(turn: _Turn, observed: Observed, now: datetime) -> bool:
    """Return whether a guest can be asked now. If it can't report at all, put off its turn."""
    guest = observed.guests[turn.guest.vmid]
    if guest.lock:  # A backup or snapshot needs the agent to freeze the file systems.
        return False
    if guest.kind is GuestKind.VM and not _may_answer(turn, observed, now):
        return False
    if is_lasting(guest) and can_report(guest, observed):
        return True
    turn.due = now + EVERY
    return False


def _may_answer(turn: _Turn, observed: Observed, now: datetime) -> bool:
    """Return whether an agent has answered the last question for its file systems, or boots."""
    details = observed.usage.details.get(turn.guest.vmid)
    is_silent = details is not None and details.silent_since is not None
    if details is not None and details.agent_answers and not is_silent:
        turn.was_silent = False
        return True
    if turn.is_booting(now):
        return not turn.was_silent
    turn.was_silent |= is_silent
    return False


def _cards(guest: ObservedGuest) -> object:
    if not isinstance(guest.config, Known):
        return None
    return guest.config.value.nics, guest.config.value.running_nics
