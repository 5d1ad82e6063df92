"""Give each cycle the facts about watched guests and pools, and read them beside the cycles."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.features.oversight.run.agents import AgentWatch, may_ask_agent
from qlop.features.oversight.run.memory import MemoryFile, Remembered
from qlop.features.oversight.run.pools import PoolWatch
from qlop.features.oversight.run.stops import StopWatch
from qlop.model.features.oversight import Trouble, Unseen, WatchReport
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.orders import Accept
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.status import Status
from qlop.ports import Clock, PveApi
from qlop.rules.lasting import is_lasting

READ_PAUSE = timedelta(milliseconds=500)
"""The pause after each guest or node. It limits the calls for any number of guests."""
IDLE_PAUSE = timedelta(seconds=5)
SAVED_EVERY = timedelta(minutes=1)


class SiteWatch:
    """Follows the unmanaged guests, and the agents of managed VMs without health checks."""

    def __init__(self, api: PveApi, clock: Clock, file: MemoryFile, caller: str) -> None:
        self._clock, self._file = clock, file
        self._memory = file.read()
        self._stops = StopWatch(api, self._memory, caller)
        self._agents = AgentWatch(api, self._memory)
        self._pools = PoolWatch(api, self._memory)
        self._source: PlanInput | None = None
        """The data of the last cycle, None if it is incomplete."""
        self._noted: tuple[object, ...] = ()
        self._report: WatchReport | None = None

    def added_to(self, status: Status, source: PlanInput) -> Status:
        """Return the status with the facts. If no guest has changed, this takes no time."""
        observed, memory = source.observed, self._memory
        self._source = source if observed.complete else None
        if observed.complete:
            noted = observed.guests, observed.own_rights, status.subjects, len(observed.storages)
            if noted != self._noted:
                self._note_guests(source, status)
            self._forget_removed_agents(status)
            self._stops.note_tasks(observed, source.now)
            self._noted, memory.at = noted, source.cluster_now
        report = WatchReport(
            guests=tuple(one for _, one in sorted(memory.troubled.items())),
            undecided=tuple(sorted(self._stops.open.keys() - memory.troubled.keys())),
            pools=memory.pools,
            unseen=tuple(one for one in Unseen if one in memory.unseen),
        )
        if report != self._report:  # A restart must not end a problem that was sent.
            self._report = report
            self._file.save(memory)
        return replace(status, watched=report)

    def _forget_removed_agents(self, status: Status) -> None:
        """Expect no answer of an agent whose silence a person has accepted, until it gives one."""
        for order in status.orders:
            if isinstance(order, Accept) and order.risk == "silent-agent":
                for vmid, one in self._memory.troubled.items():
                    if str(vmid) in order.other_names and one.since <= order.at:
                        known = self._memory.guests[vmid]
                        known.has_answered = known.is_silent = False

    def _note_guests(self, source: PlanInput, status: Status) -> None:
        memory, others = self._memory, {one.vmid for one in status.unmanaged}
        managed = {one.vmid: one for one in status.subjects if one.vmid not in others}
        for unread in status.unknown:  # It may have a manifest without being adopted.
            if (known := memory.guests.get(unread.vmid)) and (known.is_running or known.ran_at):
                managed.pop(unread.vmid, None)
        guests = {
            vmid: guest
            for vmid, guest in source.observed.guests.items()
            if is_lasting(guest) and (vmid not in managed or managed[vmid].health is None)
        }
        memory.guests = {vmid: self._remembered(guest) for vmid, guest in guests.items()}
        for vmid, one in [*memory.troubled.items()]:
            guest = guests.get(vmid)
            if guest is None or (
                vmid in managed
                and (one.trouble is not Trouble.HUNG or guest.power is Power.STOPPED)
            ):
                del memory.troubled[vmid]
            else:
                memory.note(guest, one.trouble, one.since)
        unmanaged = {vmid: guest for vmid, guest in guests.items() if vmid not in managed}
        for vmid in guests.keys() - unmanaged.keys():
            memory.guests[vmid].is_running, memory.guests[vmid].ran_at = False, None
            if memory.guests[vmid].is_silent and guests[vmid].power is Power.RUNNING:
                memory.note(guests[vmid], Trouble.HUNG, source.now)
        self._stops.note_guests(unmanaged, source.now)
        self._agents.note_guests(guests, source.now)
        self._note_unseen(unmanaged.values(), source.observed)

    def _remembered(self, guest: ObservedGuest) -> Remembered:
        """Return what is known of a guest, and forget an earlier guest with its VMID."""
        known = self._memory.guests.get(guest.vmid) or Remembered()
        if isinstance(guest.config, Known) and (found := guest.config.value.hardware_id):
            # The id of a container is its MAC address, which an edit of its network can change.
            down = self._memory.troubled.get(guest.vmid)
            is_edited = guest.kind is GuestKind.CONTAINER and down and down.name == guest.name
            if known.hardware_id not in {"", found} and not is_edited:
                known = Remembered()
                self._memory.troubled.pop(guest.vmid, None)
            known.hardware_id = found
        return known

    def _note_unseen(self, guests: Collection[ObservedGuest], observed: Observed) -> None:
        """Note the limits. One ends only if all guests were read, so that it is told once."""
        rights = observed.own_rights
        if rights is None:
            return
        servers = {one.storage for one in observed.storages.values() if one.plugin == "pbs"}
        read = [(one, one.config.value) for one in guests if isinstance(one.config, Known)]
        found = {
            Unseen.VERIFICATIONS: not all(
                rights.sees_backups(one.vmid, name) for name in servers for one in guests
            ),
            Unseen.AGENTS: any(
                config.has_agent and not may_ask_agent(one, observed) for one, config in read
            ),
            Unseen.WITHOUT_AGENT: not all(config.has_agent for _, config in read),
        }
        if len(read) == len(guests) and not observed.disabled:
            self._memory.unseen.difference_update(found)
        self._memory.unseen.update(one for one, is_unseen in found.items() if is_unseen)

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the file can't be written."""
        finding = titled_warning(
            "watched-not-saved",
            title="qlop can't save which guests it has seen running",
            detail=f"{self._file.path}: {self._file.error}",
            hint="Check the free space and the owner of this directory. qlop tries again.",
        )
        return (finding,) if self._file.error else ()

    async def run(self) -> None:
        """Read until this is cancelled. Save regularly, and at the end."""
        try:
            async with asyncio.TaskGroup() as group:
                for reader in (self._stops, self._agents, self._pools):
                    group.create_task(self._read_forever(reader.read_next))
                while True:
                    await self._clock.sleep(SAVED_EVERY)
                    self._file.save(self._memory)
        finally:
            self._file.save(self._memory)

    async def _read_forever(
        self, read_next: Callable[[PlanInput, datetime], Awaitable[bool]]
    ) -> NoReturn:
        while True:
            source = self._source
            has_read = source is not None and await read_next(source, self._clock.now())
            await self._clock.sleep(READ_PAUSE if has_read else IDLE_PAUSE)
