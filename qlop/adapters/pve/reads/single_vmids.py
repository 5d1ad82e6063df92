"""List the backups of a server VMID by VMID, if it is too slow to list them all.

A Proxmox Backup Server opens each backup for a list (``list_snapshots`` in
api2/admin/datastore.rs), and pveproxy gives up after 30 seconds. For one VMID, the server opens
only the backups of that guest (``list_volumes`` in PVE/Storage/PBSPlugin.pm).
"""

import asyncio
from collections.abc import Awaitable, Callable, Container, Iterable
from itertools import islice
from typing import Final

from qlop.adapters.system import progress
from qlop.model.ids import VmId
from qlop.model.reading import Known, Unknown

PLUGINS: Final = frozenset({"pbs"})
"""The storage types for which one VMID is faster than all."""
AT_ONCE: Final = 4
UNUSED_MAX: Final = 100
"""A range is left after so many unused VMIDs in a row. New guests get the lowest free one."""


async def read[T](
    of_vmid: Callable[[VmId], Awaitable[Known[tuple[T, ...]] | Unknown]],
    ranges: Iterable[Iterable[int]],
    guests: Container[VmId],
) -> dict[VmId, tuple[T, ...]]:
    """Return the backups of each VMID that was answered. All other VMIDs are unknown."""
    found: dict[VmId, tuple[T, ...]] = {}
    for numbers in ranges:
        due, unused = (VmId(one) for one in numbers if one not in found), 0
        while unused < UNUSED_MAX and (vmids := [*islice(due, AT_ONCE)]):
            answers = await asyncio.gather(*map(of_vmid, vmids))
            progress.made()
            if len(vmids) == AT_ONCE and all(isinstance(one, Unknown) for one in answers):
                return found  # The server is dead, and each further call may take 30 seconds.
            for vmid, answer in zip(vmids, answers, strict=True):
                if isinstance(answer, Known):
                    found[vmid] = answer.value
                unused = 0 if found.get(vmid, True) or vmid in guests else unused + 1
    return found
