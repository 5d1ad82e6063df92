"""Take the usage from PVE's list of resources, which every cycle reads anyway."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property

from typing_extensions import override

from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.observed.usage import Load, VmDetails
from qlop.pve.parsers.parse_usage import ListedLoad, parse_listed_load, parse_load
from qlop.pve.parsers.payload import Row

StorageKey = tuple[StorageId, NodeName | None]
"""A storage and its node, None for a shared storage."""


class GuestLoads(Mapping[VmId, Load]):
    """The loads of the running guests. They are parsed on first use, because few plans need them."""

    def __init__(
        self,
        listed: Iterable[ListedLoad],
        guests: Mapping[VmId, ObservedGuest],
        details: Mapping[VmId, VmDetails],
    ) -> None:
        self._listed, self._guests, self._details = listed, guests, details

    @cached_property
    def _loads(self) -> dict[VmId, Load]:
        loads: dict[VmId, Load] = {}
        for listed in self._listed:
            guest = self._guests.get(listed[0].vmid)
            # PVE lists the last figures of an offline node for minutes.
            if guest is None or guest.power is not Power.RUNNING:
                continue
            details = self._details.get(guest.vmid)
            load = parse_listed_load(listed, details.file_systems if details is not None else ())
            if load is not None:
                loads[guest.vmid] = load
        return loads

    @override
    def __getitem__(self, vmid: VmId) -> Load:
        return self._loads[vmid]

    @override
    def __iter__(self) -> Iterator[VmId]:
        return iter(self._loads)

    @override
    def __len__(self) -> int:
        return len(self._loads)


def node_loads(rows: Sequence[Row], observed: Observed) -> dict[NodeName, Load]:
    """Return the loads of the online nodes."""
    loads = {
        NodeName(str(row.get("node"))): parse_load(row)
        for row in rows
        if row.get("type") == "node"
    }
    return {name: load for name, load in loads.items() if load and observed.is_online(name)}


def active_storages(observed: Observed) -> dict[StorageKey, ObservedStorage]:
    """Return the storages with a known size. A shared storage is included once."""
    found: dict[StorageKey, ObservedStorage] = {}
    for _, store in sorted(observed.storages.items()):
        if store.active and store.total_bytes > 0 and observed.is_online(store.node):
            found.setdefault((store.storage, None if store.shared else store.node), store)
    return found
