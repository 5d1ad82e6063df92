"""Read the files in guests that a plan asks for, through the guest agent.

No list shows changes of files. So they are read again regularly, after each action on their
guest, and when a health check of the guest fails.
"""

import asyncio
import contextlib
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from itertools import chain

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_agent
from qlop.adapters.system import progress
from qlop.model.features.files import ObservedFile
from qlop.model.guest.guest import FileLocation
from qlop.model.ids import VmId
from qlop.model.reading import Known, Reading, Unknown
from qlop.ports import Clock, JustStartedError, PortError, PveApi

PERIOD = timedelta(minutes=5)
"""After this time a change by hand is noticed."""

RETRY = timedelta(seconds=30)
"""The pause after a failed read. A silent agent blocks a worker of PVE for three seconds."""

DEADLINE_S = 5.0
"""The time for all reads of one observation. Remaining files come first in the next one."""

GUESTS = 2
"""How many guests are read at a time. A node has three workers, and one must stay free."""


class GuestFileReader:
    """Reads files in guests, and keeps the results as long as a plan asks for them."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._due_at: dict[FileLocation, datetime] = {}
        self._compared_at: dict[VmId, datetime] = {}
        self._comparing = progress.Turns()
        self.found: Mapping[FileLocation, Reading[ObservedFile]] = {}

    def forget(self, vmid: VmId) -> None:
        """Read the files of a guest again in the next observation."""
        self.found = {file: found for file, found in self.found.items() if file.vmid != vmid}

    def forget_written(self, vmid: VmId, paths: Collection[str]) -> None:
        """Read these files of a guest again, and those that a new package may have brought."""
        self.found = {
            file: found
            for file, found in self.found.items()
            if file.vmid != vmid or (file.path not in paths and _has_mark(found))
        }

    async def read_due(self, now: datetime, wanted: Collection[FileLocation]) -> None:
        """Read wanted files that are new or old, and forget the others."""
        self.found = {file: found for file, found in self.found.items() if file in wanted}
        self._due_at = {file: self._due_at[file] for file in self.found}
        old = sorted((at, file) for file, at in self._due_at.items() if at <= now)
        due = [*sorted({*wanted} - self.found.keys()), *(file for _, file in old)]
        if not due:
            return
        by_guest: dict[VmId, list[FileLocation]] = {}
        for file in due:
            by_guest.setdefault(file.vmid, []).append(file)
        guests = iter(by_guest.values())

        async def read_guests() -> None:
            for position, file in enumerate(chain.from_iterable(guests)):
                if not position:  # A slow guest must not always be read first.
                    self._keep(file, Unknown(f"no answer in {DEADLINE_S:.0f} s"), now)
                self._keep(file, await self._read(file), now)

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(DEADLINE_S):
                await asyncio.gather(*(read_guests() for _ in range(GUESTS)))

    async def have_changed(self, vmid: VmId, clock: Clock) -> bool:
        """Return whether a file of a guest has changed. The next observation then reads all of them.

        This runs beside the cycles, because the guest may hang. It asks one guest at a time, and
        each guest at most once in ``RETRY``. A failed read ends it, and changes no result.
        """
        last = self._compared_at.get(vmid)
        if not self._readable(vmid) or (last is not None and abs(clock.now() - last) < RETRY):
            return False
        self._compared_at[vmid] = clock.now()
        async with self._comparing:
            for file, before in self._readable(vmid).items():
                try:
                    found = await asyncio.wait_for(self._read(file), DEADLINE_S)
                except TimeoutError:
                    break
                if isinstance(found, Unknown):
                    break
                if found != before:
                    self._due_at |= dict.fromkeys(self._readable(vmid), clock.now())
                    return True
        return False

    def _readable(self, vmid: VmId) -> dict[FileLocation, Reading[ObservedFile]]:
        """Return the last readings of a guest. Files that could not be read have their own retries."""
        return {
            file: found
            for file, found in self.found.items()
            if file.vmid == vmid and not isinstance(found, Unknown)
        }

    def _keep(self, file: FileLocation, found: Reading[ObservedFile], now: datetime) -> None:
        self.found = {**self.found, file: found}
        self._due_at[file] = now + (RETRY if isinstance(found, Unknown) else PERIOD)

    async def _read(self, file: FileLocation) -> Reading[ObservedFile]:
        try:
            answer = await self._api.call(read_calls.agent_file(file.node, file.vmid, file.path))
        except JustStartedError as error:
            return Unknown(str(error), is_early=True)
        except PortError as error:
            return parse_agent.parse_file_error(str(error))
        return parse_agent.parse_file(answer)


def _has_mark(found: Reading[ObservedFile]) -> bool:
    return isinstance(found, Known) and bool(found.value.marked_path)
