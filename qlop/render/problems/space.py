"""Find the storages and file systems that are nearly full, and the storages that do not work."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from qlop.model.guest.guest import GuestKind
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import names_text
from qlop.model.observed.space_levels import (
    FREED_SHARE,
    MARGIN,
    RISKS,
    ROOT_HARM,
    level_at,
    storage_key,
)
from qlop.model.observed.usage import FULL_SHARE, FileSystem, StorageUsage
from qlop.model.status.guest_record import GuestRecord, GuestRecords, file_systems_of
from qlop.model.status.needs import Need
from qlop.model.status.problem import Delay, Problem, Problems, Proof
from qlop.model.status.status import Status

__all__ = ["RISKS", "freed", "full", "inactive_key", "inactive_storages", "storage_key"]

_NO_WRITES_SHARE: Final = 0.999
"""From here on, QEMU pauses VMs. People must hear of the cause together with the outage."""
_NO_WRITES_LEVEL: Final = len(RISKS)
"""People have heard "nearly full" before, and must still hear "full"."""


def full(status: Status) -> Problems:
    """Yield the storages, and the guests with a full file system."""
    for store in status.usage.storages:
        if store.used_share >= FREED_SHARE:
            yield _full_storage(store, is_on_root=status.usage.is_on_root(store))
    for guest in _full_guests(status):
        yield _full_guest(guest)


def _full_storage(store: StorageUsage, *, is_on_root: bool) -> Problem:
    share = store.used_share
    where = f" on {store.node}" if store.node else ""
    problem = Problem(
        key=storage_key(store),
        code="space",
        subjects=(store.subject,),
        title=f"Storage {store.storage}{where} is nearly full.",
        message=f"Storage {store.storage} is {share:.0%} full.",
        remedy="Free some space, or enlarge it. When it is full, guests and backups fail.",
        other_names=(store.storage,),
        proof=Proof.SPACE,
        node=store.node,
    )
    problem = _rated(problem, share, has_reserve=store.has_reserve)
    if store.is_thick_lvm:
        return replace(
            problem,
            need=Need.INFO,
            message=f"Storage {store.storage} has given {share:.0%} of its space to disks."
            " This stops no running guest.",
            remedy="Enlarge it before you add, enlarge or restore a disk, or take a snapshot.",
        )
    if is_on_root:
        message = f"{problem.message} It is on the root file system of {store.node}. {ROOT_HARM}"
        delay = Delay.SHORT if problem.level else problem.delay
        problem = replace(problem, message=message, delay=delay)
    if share + MARGIN >= _NO_WRITES_SHARE:
        problem = replace(problem, near_level=_NO_WRITES_LEVEL)
    if share < _NO_WRITES_SHARE:
        return problem
    return replace(
        problem,
        title=f"Storage {store.storage}{where} is full.",
        remedy="Guests and backups can't write there. Free some space, or enlarge it."
        " Do not stop a paused VM: it would lose the data that it has not written.",
        delay=Delay.SHORT,
        level=_NO_WRITES_LEVEL,
    )


def _full_guests(status: Status) -> Iterator[GuestRecord]:
    """Yield the guests with little space. Only these get a record, because each cycle asks."""
    records = GuestRecords(status)
    for declared in status.subjects:
        if _is_tight(file_systems_of(status, declared)):
            yield records.of(declared)
    for other in status.unmanaged:
        if _is_tight(file_systems_of(status, other)):
            guest = records.with_vmid(other.vmid)
            if guest is not None and guest.declared is None:
                yield guest


def _is_tight(disks: Sequence[FileSystem]) -> bool:
    return bool(disks) and max(disk.used_share for disk in disks) >= FREED_SHARE


def _full_guest(guest: GuestRecord) -> Problem:
    disk = max(guest.file_systems, key=lambda disk: disk.used_share)
    problem = Problem(
        key=_guest_key(guest.name),
        code="space",
        subjects=(guest.name,),
        title=f"A file system of {guest.name} is nearly full.",
        message=f"File system {disk.mountpoint} is {disk.used_share:.0%} full.",
        remedy="Free some space in the guest, or enlarge its disk.",
        proof=Proof.SPACE,
    )
    if guest.in_pve is not None:
        problem = replace(problem, other_names=(guest.in_pve.name, str(guest.vmid)))
        if guest.declared is not None:
            unmanaged = f"{guest.in_pve.name} ({guest.vmid})"
            problem = replace(problem, accepted_as=unmanaged, former_keys=(_guest_key(unmanaged),))
    known = guest.declared or guest.in_pve
    has_reserve = known is not None and known.kind is GuestKind.CONTAINER
    return _rated(problem, disk.used_share, has_reserve=has_reserve)


def _rated(found: Problem, share: float, *, has_reserve: bool) -> Problem:
    level = level_at(share, has_reserve=has_reserve)
    return replace(
        found,
        need=Need.PERSON if share > FULL_SHARE else Need.INFO,
        level=level,
        near_level=level_at(share + MARGIN, has_reserve=has_reserve),
        risk=RISKS[level],
    )


def freed(status: Status) -> dict[str, str]:
    """Return the storages and guests that were seen with enough space, by the keys of problems."""
    stores = (
        one for one in status.usage.storages if one.used_bytes < FREED_SHARE * one.total_bytes
    )
    names = {storage_key(one): one.subject for one in stores}
    for guest in GuestRecords(status):
        if guest.file_systems and not _is_tight(guest.file_systems):
            names[_guest_key(guest.name)] = guest.name
    return names


def inactive_key(storage: str) -> str:
    """Return the key of the problem that a storage does not answer."""
    return f"storage/{storage}"


def _guest_key(name: str) -> str:
    return f"file-system/{name}"


def inactive_storages(status: Status) -> Problems:
    """Yield each storage that an online node can't use."""
    nodes: dict[str, list[str]] = {}
    for storage, node in status.usage.inactive_storages:
        nodes.setdefault(storage, []).append(node)
    for name, found in nodes.items():
        noun = "Nodes" if len(found) > 1 else "Node"
        yield Problem(
            key=inactive_key(name),
            code="unreadable",
            subjects=(name,),
            title=f"Storage {name} does not answer.",
            message=f"{noun} {names_text(found)} can't use this storage.",
            remedy=Remedy("For the reason, run ", command("pvesm", "status"), f" on {found[0]}."),
            proof=Proof.STORAGE,
            risk="storage-off",
        )
