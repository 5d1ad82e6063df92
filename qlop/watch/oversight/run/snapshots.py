"""Read the snapshots of all guests for people. No plan sees these lists."""

import asyncio
from collections import deque
from collections.abc import Collection, Mapping
from dataclasses import replace
from datetime import timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_config
from qlop.adapters.pve.reads import api_reads
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import ObservedGuest, ObservedSnapshot
from qlop.model.reading import Known, Unknown
from qlop.model.status.status import Status
from qlop.ports import Clock, PveApi

PAUSE = timedelta(seconds=10)
READS_MAX = 50
"""In one round, one after the other."""
QUICK_LISTS = 200
"""Beyond this many lists, a round reads only one guest that shows no sign of a snapshot."""

Snapshots = tuple[ObservedSnapshot, ...]


async def read(api: PveApi, guest: ObservedGuest) -> Known[Snapshots] | Unknown:
    """Return the snapshots of a guest."""
    call = read_calls.guest_snapshots(guest.kind, guest.node, guest.vmid)
    return await api_reads.ask(api, call, parse_config.parse_snapshots)


async def read_into(api: PveApi, status: Status, vmids: Collection[VmId]) -> Status:
    """Return the status of a command with the snapshots of some guests, if it lacks them."""
    lists = dict(status.snapshots)
    of_node: dict[NodeName, list[ObservedGuest]] = {}
    for guest in filter(None, map(status.guests.get, vmids)):
        if isinstance(guest.config, Known) and guest.vmid not in lists:
            of_node.setdefault(guest.node, []).append(guest)

    async def read_node(guests: list[ObservedGuest]) -> None:
        for guest in guests:
            answer = await read(api, guest)
            if isinstance(answer, Unknown):
                return  # Each further guest of this node could take a whole timeout.
            lists[guest.vmid] = answer.value

    await asyncio.gather(*map(read_node, of_node.values()))
    return replace(status, snapshots=lists)


class SnapshotLists:
    """The lists of the snapshots of all guests.

    Each list is read once, and again when the digest of the guest changes.
    The digest covers the whole file with its snapshots (``parse_vm_config``, PVE/QemuServer.pm).
    """

    def __init__(self, api: PveApi, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._guests: Mapping[VmId, ObservedGuest] = {}
        self._digests: dict[VmId, str] = {}
        self._lists: Mapping[VmId, Snapshots] = {}
        self._due = deque[ObservedGuest]()

    def added_to(self, status: Status, _desired: object) -> Status:
        """Return the status with the lists that are still valid."""
        if status.guests is not self._guests:
            self._note(status.guests)
        return replace(status, snapshots=self._lists)

    async def run(self) -> None:
        """Read the missing lists until this is cancelled."""
        while True:
            await self._clock.sleep(PAUSE)
            await self._read_some()

    def _note(self, guests: Mapping[VmId, ObservedGuest]) -> None:
        lists = {}
        self._due.clear()
        for vmid, guest in guests.items():
            digest = _digest_of(guest)
            if digest is None or guest.template:
                continue
            # The lock of each nightly backup changes the digest for a while.
            if vmid in self._lists and (digest == self._digests[vmid] or guest.lock == "backup"):
                lists[vmid] = self._lists[vmid]
            elif _shows_snapshot(guest):
                self._due.appendleft(guest)
            else:
                self._due.append(guest)
        self._guests = guests
        self._lists = lists
        self._digests = {vmid: self._digests[vmid] for vmid in lists}

    async def _read_some(self) -> None:
        for _ in range(READS_MAX):
            if not self._due:
                return
            guest = self._due.popleft()
            try:
                snapshots = await read(self._api, guest)
            except BaseException:  # Also after a hang.
                self._due.append(guest)
                raise
            digest = _digest_of(guest)
            if digest is None or digest != _digest_of(self._guests.get(guest.vmid)):
                continue  # The guest has changed during the read, and is due again.
            if isinstance(snapshots, Unknown):
                self._due.append(guest)
                return
            self._digests[guest.vmid] = digest
            self._lists = {**self._lists, guest.vmid: snapshots.value}
            if len(self._lists) >= QUICK_LISTS and not _shows_snapshot(guest):
                return


def _digest_of(guest: ObservedGuest | None) -> str | None:
    if guest is None or not isinstance(guest.config, Known):
        return None
    return guest.config.value.digest


def _shows_snapshot(guest: ObservedGuest) -> bool:
    """Return whether a guest certainly has a snapshot.

    Any other guest may have some too. PVE removes ``parent`` if a person goes back to the first
    snapshot, and deletes it (``snapshot_delete``, PVE/AbstractConfig.pm).
    """
    return isinstance(guest.config, Known) and "parent" in guest.config.value.options
