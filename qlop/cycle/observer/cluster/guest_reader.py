"""Read guests: choose the next ones, limit parallel reads, and keep the latest answer."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import datetime
from functools import partial

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_config, parse_resources
from qlop.adapters.pve.reads import api_reads, assemble
from qlop.adapters.pve.reads.assemble import Override
from qlop.adapters.pve.reads.limits import ObserverLimits, WantedReads
from qlop.cycle.observer.cluster.guest_cache import (
    NOT_ASKED,
    NOT_READ,
    CachedGuest,
    GuestCache,
    StalePower,
)
from qlop.cycle.observer.cluster.read_workers import ReadJob, ReadWorkers
from qlop.model.evidence import AGE_MAX, Fact
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.text import first_names
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.reading import CHANGED, Known, Reading, Unknown
from qlop.model.units import counted
from qlop.ports import Clock, PveApi

REREADS_MAX = 16
"""The number of guests that one observation reads without a sign of a change. The others wait for
``refresh_forever``."""
FAILURES_MAX = 3
"""After failures, the guests of a node are read again until so many fail in one observation. So an
outage needs few requests, and the data is complete soon after it."""


class GuestReader:
    """Keeps the data of all guests up to date, with as few reads as possible."""

    def __init__(self, api: PveApi, clock: Clock, options: ObserverLimits) -> None:
        self._clock = clock
        self._api = api
        self._options = options
        self.memory = GuestCache()
        self._guests: dict[VmId, ObservedGuest] = {}
        self._offline: frozenset[NodeName] = frozenset()
        self._touched: set[VmId] = set()
        """Guests that the next ``read_due`` reads first."""
        self._stale_power: dict[VmId, StalePower] = {}
        self.suspects = 0
        """How many guests may have changed unnoticed. They are read again, the oldest data first."""
        self._wanted_reads: WantedReads | None = None
        self._reads = 0
        """The number of the last read."""
        self._workers = ReadWorkers(options.concurrency)

    def learn(self, memory: GuestCache) -> None:
        """Continue with the data of another reader, which has been closed."""
        self.memory = memory
        for seen in memory.guests.values():
            seen.is_being_read = False
            memory.dirty.add(seen.row.vmid)
            self._reads = max(self._reads, seen.applied, seen.failed)
        memory.removed = True  # So that `renew` builds a new mapping.

    def take_configs(self, observed: Observed) -> None:
        """Use the configurations of another observation, for guests that PVE still lists alike."""
        for vmid, guest in observed.guests.items():
            seen = self.memory.find(vmid)
            if seen is None:
                continue
            listed = assemble.guest_of(
                seen.row, guest.config, guest.snapshots, override=None, power_known=True
            )
            if listed != guest:
                continue
            seen.config = guest.config
            seen.config_due = False
            if isinstance(guest.snapshots, Known):
                seen.snapshots = guest.snapshots
            self.memory.read_at[vmid] = observed.configs_at[vmid]
            self._finish(seen)

    async def close(self) -> None:
        """Cancel all reads."""
        await self._workers.close()

    def node_of(self, vmid: VmId) -> NodeName | None:
        """Return the node of a guest in the last list, None if it was not listed."""
        seen = self.memory.find(vmid)
        return seen.row.node if seen is not None else None

    def touch(self, vmid: VmId) -> None:
        """Read a guest again in the next ``read_due``, including its power.

        The listed power may be outdated after an action. For some time its node is asked in
        every ``read_due``, and the power is unknown until the node answers.
        """
        self._touched.add(vmid)
        self._stale_power[vmid] = StalePower()
        if self.memory.find(vmid) is not None:
            self.memory.dirty.add(vmid)

    def note_ended(self, vmid: VmId) -> None:
        """Read a guest again, because one of its tasks has ended."""
        self.memory.mark_due(vmid)
        self.memory.mark_snapshots_due(vmid)
        seen = self.memory.find(vmid)
        if seen is not None and seen.override is not None:
            self.touch(vmid)

    def mark_all_stale(self) -> None:
        """Read all guests again soon, because any of them may have changed without a sign."""
        self.suspects = len(self.memory.guests)

    def take_offline(self, offline: frozenset[NodeName]) -> None:
        """Note which nodes are offline. The power of their guests is unknown."""
        changed = offline ^ self._offline
        self._offline = offline
        if changed:
            self.memory.dirty |= {
                seen.row.vmid for seen in self.memory.guests.values() if seen.row.node in changed
            }

    def stalest(self) -> CachedGuest | None:
        """Return the guest that was read longest ago, None if it can't be read now."""
        self.suspects = max(0, self.suspects - 1)
        vmid = next(iter(self.memory.by_age), None)
        if vmid is None:
            return None
        self.memory.by_age.move_to_end(vmid)
        seen = self.memory.find(vmid)
        return seen if seen is not None and self._is_reachable(seen) else None

    def watched_containers(self) -> list[VmId]:
        """Return the containers of the services in ``WantedReads.edits_of``."""
        wanted = self._wanted_reads
        if wanted is None or not wanted.edits_of:
            return []
        return [
            seen.row.vmid
            for seen in self.memory.guests.values()
            if seen.row.kind is GuestKind.CONTAINER
            and (config := _value(seen.config)) is not None
            and config.mark is not None
            and config.mark.cluster == wanted.cluster
            and config.mark.service in wanted.edits_of
        ]

    async def read_again(self, vmid: VmId) -> None:
        """Read a configuration between two observations, unless one of them reads it."""
        for seen in self._reachable([vmid]):
            if not seen.config_due and not seen.is_being_read:
                await self.read_config(seen)

    async def read_due(self, now: datetime, wanted_reads: WantedReads) -> tuple[str, ...]:
        """Read outdated data within the time limit. Return the remaining gaps."""
        if wanted_reads != self._wanted_reads:
            self._wanted_reads = wanted_reads
            for seen in self.memory.guests.values():
                self._update_wanted_reads(seen)
        touched = {seen.row.vmid for seen in self._reachable(sorted(self._touched))}
        self._touched = set(touched)
        for vmid in touched:
            self.memory.mark_due(vmid)
            self.memory.mark_snapshots_due(vmid)
        for vmid in wanted_reads.questions.configurations:
            self.memory.mark_due(vmid)
        self._expire_power(now)
        for vmid in wanted_reads.power_of & self.memory.vmids:
            self._stale_power.setdefault(vmid, StalePower(until=now))
            self.memory.dirty.add(vmid)
        self._expire_configs(now)
        asked = self._reachable(self._without_power())
        due = self._reachable(
            sorted(self.memory.due, key=lambda vmid: (vmid not in touched, vmid))
        )
        jobs = [_job(seen, partial(self._read_power, seen, now)) for seen in asked]
        fresh = [seen for seen in due if not seen.is_being_read and not seen.failed]
        jobs += [_job(seen, partial(self._read, seen)) for seen in fresh]
        jobs += self._retrying([seen for seen in due if seen.failed])
        rereads = self._reachable(sorted(wanted_reads.reread - self.memory.due))[:REREADS_MAX]
        jobs += [
            _job(seen, partial(self.read_config, seen))
            for seen in rereads
            if not seen.is_being_read
        ]
        if await self._workers.work(jobs, self._options.reading_time):
            return ()
        late = [str(seen.row.vmid) for seen in due if seen.config_due or seen.is_being_read]
        text = (
            f"{counted(len(late), 'guest')} could not be read in time ({first_names(late, 3)});"
            " they are read in the next cycle"
        )
        return (text,) if late else ()

    def renew(self) -> dict[VmId, ObservedGuest]:
        """Return all guests. If nothing has changed, return the same objects as before."""
        changed = self.memory.removed
        for vmid in self.memory.dirty:
            seen = self.memory.find(vmid)
            if seen is None:
                continue
            stale = self._stale_power.get(vmid)
            guest = assemble.guest_of(
                seen.row,
                _current(seen.config, due=seen.config_due or seen.is_being_read),
                _current(seen.snapshots, due=seen.snapshots_due or seen.is_being_read),
                override=seen.override,
                power_known=self._is_reachable(seen) and (stale is None or stale.is_answered),
            )
            if seen.guest is not None and seen.guest.template and not self._is_reachable(seen):
                guest = replace(guest, template=True)  # PVE's list forgets this after minutes.
            if guest != seen.guest:
                seen.guest = guest
                changed = True
        self.memory.dirty.clear()
        self.memory.removed = False
        if changed:
            self._guests = {
                seen.row.vmid: seen.guest
                for seen in self.memory.guests.values()
                if seen.guest is not None
            }
        return self._guests

    async def read_config(self, seen: CachedGuest) -> None:
        """Read the configuration of a guest. A slow answer never replaces a later one."""
        self._reads += 1
        number, began_at = self._reads, self._clock.now()
        row = seen.row
        power = seen.override.power if seen.override is not None else row.power
        seen.config_due = False
        reading: Known[GuestConfig] | Unknown = NOT_READ
        try:
            reading = await api_reads.config(
                self._api,
                row.kind,
                row.node,
                row.vmid,
                power=power,
                before=_value(seen.config) if seen.pending_known else None,
            )
        finally:
            if isinstance(reading, Unknown):
                seen.config_due = True
                self._note_failure(seen)
        if number < seen.applied:
            return
        seen.applied = number
        if isinstance(reading, Known) and self.memory.find(row.vmid) is seen:
            self.memory.read_at[row.vmid] = began_at
        seen.pending_known = isinstance(reading, Known) and power is not Power.STOPPED
        self._apply_config(seen, reading)

    def _apply_config(self, seen: CachedGuest, reading: Known[GuestConfig] | Unknown) -> None:
        vmid = seen.row.vmid
        before, after = _value(seen.config), _value(reading)
        self.memory.dirty.add(vmid)
        self.memory.by_age.pop(vmid, None)
        if self.memory.find(vmid) is seen:
            self.memory.by_age[vmid] = None
        if before is None or after is None:
            seen.config = reading
            self.memory.mark_snapshots_due(vmid)
        elif before is not after and (before.digest, before.pending) != (
            after.digest,
            after.pending,
        ):
            seen.config = reading
            if before.options.get("parent") != after.options.get("parent"):
                self.memory.mark_snapshots_due(vmid)
        self._update_wanted_reads(seen)
        self._finish(seen)

    def _update_wanted_reads(self, seen: CachedGuest) -> None:
        """Begin or stop reading the snapshots of a guest, as its service needs them."""
        config = _value(seen.config)
        mark = config.mark if config is not None else None
        wanted = (
            mark is not None
            and self._wanted_reads is not None
            and mark.cluster == self._wanted_reads.cluster
            and mark.service in self._wanted_reads.snapshots_of
        )
        if wanted and seen.snapshots is NOT_ASKED:
            seen.snapshots = NOT_READ
            self.memory.mark_snapshots_due(seen.row.vmid)
        elif not wanted and config is not None and seen.snapshots is not NOT_ASKED:
            seen.snapshots, seen.snapshots_due = NOT_ASKED, False
            self.memory.dirty.add(seen.row.vmid)

    async def _read_snapshots(self, seen: CachedGuest) -> None:
        row = seen.row
        seen.snapshots_due = False
        reading: Reading[object] = NOT_READ
        try:
            call = read_calls.guest_snapshots(row.kind, row.node, row.vmid)
            seen.snapshots = reading = await api_reads.ask(
                self._api, call, parse_config.parse_snapshots
            )
        finally:
            if isinstance(reading, Unknown):
                seen.snapshots_due = True
                self._note_failure(seen)
        self.memory.dirty.add(row.vmid)
        self._finish(seen)

    async def _read_power(self, seen: CachedGuest, now: datetime) -> None:
        """Read the power of a guest from its node. Ignore answers from before the last action."""
        row = seen.row
        self._touched.discard(row.vmid)
        stale = self._stale_power.get(row.vmid)
        if stale is not None:
            stale.is_asking = True
        try:
            call = read_calls.guest_status(row.kind, row.node, row.vmid)
            reading = await api_reads.ask(self._api, call, parse_resources.parse_guest_status)
        finally:
            if stale is not None:
                stale.is_asking = False
        if isinstance(reading, Unknown) or self._stale_power.get(row.vmid) is not stale:
            return
        if stale is not None:
            stale.is_answered = True
        override = Override(
            power=reading.value.power, listed=row.power, until=now + self._options.override
        )
        seen.override = override if override.holds(seen.row, now) else None
        self.memory.dirty.add(row.vmid)

    def _expire_configs(self, now: datetime) -> None:
        """Read configurations again that the slow refresh has not reached in time."""
        limit = now - AGE_MAX[Fact.CONFIGURATION]
        old = [vmid for vmid, at in self.memory.read_at.items() if at < limit]
        for seen in self._reachable(old):
            if not seen.config_due and not seen.is_being_read:
                self.memory.mark_due(seen.row.vmid)

    def _expire_power(self, now: datetime) -> None:
        """Remove old notes about the power of guests, and power states that are too old."""
        for vmid, stale in tuple(self._stale_power.items()):
            if stale.until is None:
                stale.until = now + self._options.override
            if (stale.until <= now and stale.is_answered) or self.memory.find(vmid) is None:
                del self._stale_power[vmid]
                continue
            stale.is_answered = False
            self.memory.dirty.add(vmid)
        for seen in self.memory.guests.values():
            if seen.override is not None and not seen.override.holds(seen.row, now):
                seen.override = None
                self.memory.dirty.add(seen.row.vmid)

    async def _read(self, seen: CachedGuest) -> None:
        seen.is_being_read = True
        try:
            if seen.config_due:
                await self.read_config(seen)
            if seen.snapshots_due and not seen.config_due:
                await self._read_snapshots(seen)
        finally:
            seen.is_being_read = False
            self.memory.dirty.add(seen.row.vmid)

    def _note_failure(self, seen: CachedGuest) -> None:
        """Read a guest again in the next observation, because the last read failed."""
        self._reads += 1
        seen.failed = self._reads
        if self.memory.find(seen.row.vmid) is seen:
            self.memory.due.add(seen.row.vmid)

    def _retrying(self, failed: list[CachedGuest]) -> list[ReadJob]:
        """Return one job per node. It reads the failed guests until too many fail again."""
        of_node: dict[NodeName, list[CachedGuest]] = {}
        for seen in sorted(failed, key=lambda guest: guest.failed):
            of_node.setdefault(seen.row.node, []).append(seen)
        return [
            ReadJob(node=node, run=partial(self._retry, guests))
            for node, guests in of_node.items()
        ]

    async def _retry(self, guests: list[CachedGuest]) -> None:
        failures = 0
        for seen in guests:
            if not seen.is_being_read and seen.failed:
                await self._read(seen)
                failures += seen.failed > 0
            if failures == FAILURES_MAX:
                return

    def _without_power(self) -> list[VmId]:
        """Return the guests whose power must be read from their node."""
        stale = sorted(vmid for vmid, note in self._stale_power.items() if not note.is_asking)
        unreported = [
            vmid
            for vmid in sorted(self.memory.unreported - self._stale_power.keys())
            if (seen := self.memory.find(vmid)) is not None and seen.override is None
        ]
        return [*stale, *unreported[: self._options.status_reads]]

    def _reachable(self, vmids: list[VmId]) -> list[CachedGuest]:
        found = [seen for seen in map(self.memory.find, vmids) if seen is not None]
        return [seen for seen in found if self._is_reachable(seen)]

    def _is_reachable(self, seen: CachedGuest) -> bool:
        return seen.row.node not in self._offline and not seen.row.problem

    def _finish(self, seen: CachedGuest) -> None:
        """Note that a guest is up to date, if all of its data was read."""
        if not seen.config_due and not seen.snapshots_due:
            seen.failed = 0
            self.memory.due.discard(seen.row.vmid)


def _job(seen: CachedGuest, run: Callable[[], Awaitable[None]]) -> ReadJob:
    return ReadJob(node=seen.row.node, run=run)


def _value(reading: Reading[GuestConfig]) -> GuestConfig | None:
    return reading.value if isinstance(reading, Known) else None


def _current[T](reading: Reading[T], *, due: bool) -> Reading[T]:
    """Return the value, or ``CHANGED`` if it is outdated."""
    return CHANGED if due and isinstance(reading, Known) else reading
