"""Read the state inside the guests that a plan asks for: records of runs, or boot reports."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Mapping
from datetime import datetime, timedelta

from qlop.adapters.pve.reads.guest_files import DEADLINE_S, PERIOD, RETRY
from qlop.model.guest.guest_run import RunPlace
from qlop.model.ids import VmId
from qlop.model.reading import Known, Unknown
from qlop.model.times.pauses import grown
from qlop.ports import PortError

SOON = timedelta(seconds=5)
"""The pause while a guest is busy. Also after the first failed read: the guest may boot."""


class InGuestReader[T]:
    """Reads one kind of state inside guests, such as the records of runs.

    A guest is read regularly, and after each action on it.
    """

    def __init__(
        self, read: Callable[[RunPlace], Awaitable[T]], is_busy: Callable[[T], bool]
    ) -> None:
        self._read_one, self._is_busy = read, is_busy
        self._read_at: dict[VmId, tuple[datetime, timedelta]] = {}
        self._changed: set[VmId] = set()
        self.found: Mapping[VmId, Known[T] | Unknown] = {}

    def forget(self, vmid: VmId) -> None:
        """Read a guest again in the next observation."""
        self._changed.add(vmid)
        self.found = {other: found for other, found in self.found.items() if other != vmid}

    async def read_due(self, now: datetime, wanted: Collection[RunPlace]) -> None:
        """Read what is missing or old, and forget all other guests."""
        if not wanted and not self.found:
            return
        places = {place.vmid: place for place in wanted}
        self.found = {vmid: found for vmid, found in self.found.items() if vmid in places}
        self._read_at = {vmid: self._read_at[vmid] for vmid in self.found}
        old = sorted(
            (at, vmid) for vmid, (at, pause) in self._read_at.items() if abs(now - at) >= pause
        )
        due = [*sorted(places.keys() - self.found.keys()), *(vmid for _, vmid in old)]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(DEADLINE_S):
                for vmid in due:
                    await self._read(places[vmid], now, is_first=vmid == due[0])

    async def _read(self, place: RunPlace, now: datetime, *, is_first: bool) -> None:
        _, before = self._read_at.get(place.vmid, (now, SOON / 2))
        pause = grown(before, RETRY)
        # A slow guest must not always be read first.
        found: Known[T] | Unknown = Unknown(f"no answer in {DEADLINE_S:.0f} s")
        if is_first:
            self._read_at[place.vmid], self.found = (now, pause), {**self.found, place.vmid: found}
        self._changed.discard(place.vmid)
        try:
            state = await self._read_one(place)
        except PortError as error:
            found = Unknown(str(error), is_refused=error.is_refusal)
        else:
            found, pause = Known(state), SOON if self._is_busy(state) else PERIOD
        if place.vmid in self._changed:
            return  # An action has ended meanwhile, so the answer may be outdated.
        self._read_at[place.vmid], self.found = (now, pause), {**self.found, place.vmid: found}
