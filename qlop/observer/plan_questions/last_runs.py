"""Read from PVE's statistics until when stopped guests have run.

A stopped guest has no value for its memory in use (``update_qemu_status`` of pvestatd).
"""

from collections.abc import Mapping
from datetime import UTC, datetime

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.reading import Known
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_usage import parse_guest_history
from qlop.pve.reads.api_reads import ask

_PERIODS = ("hour", "day", "week", "month", "year")
"""A longer period has fewer points for each day."""


class LastRunReader:
    """Reads the time of each guest once, and keeps it as long as a plan needs it."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.found: Mapping[VmId, datetime | None] = {}

    async def read_due(self, wanted: frozenset[tuple[VmId, GuestKind, NodeName]]) -> None:
        """Read the times of new guests in ``wanted``, and forget those of all others."""
        if {vmid for vmid, _, _ in wanted} != self.found.keys():
            self.found = {
                vmid: self.found[vmid]
                if vmid in self.found
                else await self._read(vmid, kind, node)
                for vmid, kind, node in sorted(wanted, key=lambda guest: guest[0])
            }

    async def _read(self, vmid: VmId, kind: GuestKind, node: NodeName) -> datetime | None:
        for period in _PERIODS:
            call = read_calls.guest_history(kind, node, vmid, period)
            answer = await ask(self._api, call, parse_guest_history)
            if not isinstance(answer, Known):
                return None
            times, used = answer.value.times, answer.value.memory_bytes
            if points := [number for number, value in enumerate(used) if value]:
                after = times[points[-1] + 1 :]
                return datetime.fromtimestamp(after[0], UTC) if after else None
        return None
