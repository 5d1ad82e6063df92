"""Read what is mounted in the VMs that a plan asks for."""

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_usage import parse_mount_table, with_further_mounts
from qlop.cycle.observer.plan_questions.in_guests import InGuestReader
from qlop.model.guest import agent_limits
from qlop.model.guest.guest_run import RunPlace
from qlop.model.ids import VmId
from qlop.model.observed.mount_table import MountTable
from qlop.model.observed.state import Observed
from qlop.model.observed.usage import VmDetails
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.ports import Clock, ErrorKind, PortError, PveApi


class MountTableReader:
    """Reads whole lists, and reads again when the short list for the free space has changed.

    Only the daemon has that short list, which it reads each minute. It lacks some mounts.
    """

    def __init__(
        self, api: PveApi, read_file: Callable[[RunPlace, str], Awaitable[str]], clock: Clock
    ) -> None:
        self._api = api
        self._read_file = read_file
        self._clock = clock
        self._tables = InGuestReader(self._read, is_busy=lambda _: False)
        self._with_runs: Mapping[VmId, RunPlace] = {}
        self._signs: Mapping[VmId, object] = {}
        self._disks: Mapping[VmId, object] = {}

    @property
    def found(self) -> Mapping[VmId, Known[MountTable] | Unknown]:
        """Return the last answers."""
        return self._tables.found

    def forget(self, vmid: VmId) -> None:
        """Read a VM again in the next observation."""
        self._tables.forget(vmid)

    async def read_due(self, now: datetime, asked: Questions, observed: Observed) -> None:
        """Read what is missing or old. A VM without runs is asked only while its agent answers."""
        self._with_runs = {place.vmid: place for place in asked.guest_runs}
        details = observed.usage.details
        signs = {place.vmid: _sign(details.get(place.vmid)) for place in asked.mounts}
        disks = {place.vmid: _disks(observed, place.vmid) for place in asked.mounts}
        for vmid, found in self.found.items():
            boots_until = found.value.boots_until if isinstance(found, Known) else None
            if signs.get(vmid) != self._signs.get(vmid) or (boots_until and now >= boots_until):
                self.forget(vmid)
            elif disks.get(vmid) != self._disks.get(vmid):
                self.forget(vmid)  # The run for these disks must not undo a recent `umount`.
        self._signs = signs
        self._disks = disks
        places = [
            self._with_runs.get(place.vmid, place)
            for place in asked.mounts
            if place.vmid in self._with_runs or signs[place.vmid] is not None
        ]
        await self._tables.read_due(now, places)

    async def _read(self, place: RunPlace) -> MountTable:
        try:
            answer = await self._api.call(read_calls.agent_file_systems(place.node, place.vmid))
        except PortError as error:
            if error.kind is ErrorKind.DENIED:
                return MountTable(entries=None)
            raise
        found = parse_mount_table(answer)
        if not isinstance(found, Known):
            raise PortError(ErrorKind.TRANSIENT, found.reason)
        if place.vmid not in self._with_runs:  # The token may not read its files.
            return found.value

        mount_info = await self._read_file(place, "/proc/self/mountinfo")
        table = with_further_mounts(found.value, mount_info)

        # PVE does not see a reboot from inside.
        uptime = re.match(r"[0-9]{1,10}", await self._read_file(place, "/proc/uptime"))
        left = agent_limits.BOOT - timedelta(seconds=int(uptime[0])) if uptime else timedelta(0)
        if left <= timedelta(0):
            return table
        return replace(table, boots_until=self._clock.now() + left)


def _disks(observed: Observed, vmid: VmId) -> object:
    """Return the disks of a VM, None if they are unknown."""
    guest = observed.guests.get(vmid)
    if guest is None or not isinstance(guest.config, Known):
        return None
    return guest.config.value.disks


def _sign(details: VmDetails | None) -> frozenset[tuple[str, str]] | None:
    """Return the folders and devices in the short list, None if the agent has not just answered."""
    if details is None or not details.has_just_answered:
        return None
    return frozenset((found.mountpoint, found.device) for found in details.file_systems)
