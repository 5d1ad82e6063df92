"""Find the storages and file systems that are nearly full, and the storages that do not work."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from qlop.model.guest.guest import GuestKind
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import names_text
from qlop.model.observed.usage import FULL_SHARE, FileSystem, StorageUsage
from qlop.model.status.guest_record import GuestRecord, GuestRecords, file_systems_of
from qlop.model.status.needs import Need
from qlop.model.status.problem import Delay, Problem, Problems, Proof
from qlop.model.status.status import Status

RISKS: Final = ("little-space", "only-reserve", "no-space")
"""The name of the risk at each level."""
FREED_SHARE: Final = 0.88
"""The problem ends only below this, so that a level near the limit sends no flood."""
_RESERVE_SHARE: Final = 0.935
"""PVE counts the reserve of ext4 as free, so such a file system is full at 94 %."""
_LAST_SHARE: Final = 0.975
_NO_WRITES_SHARE: Final = 0.999
"""From here on, QEMU pauses VMs. People must hear of the cause together with the outage."""
_MARGIN: Final = 0.03


def full(status: Status) -> Problems:
    """Yield the storages, and the guests with a full file system."""
    for one in status.usage.storages:
        if (share := one.used_bytes / (one.total_bytes or 1)) >= FREED_SHARE:
            where = f" on {one.node}" if one.node else ""
            found = Problem(
                key=storage_key(one),
                code="space",
                subjects=(_name(one),),
                title=f"Storage {one.storage}{where} is nearly full.",
                message=f"Storage {one.storage} is {share:.0%} full.",
                remedy="Free some space, or enlarge it. When it is full, guests and backups fail.",
                other_names=(one.storage,),
                proof=Proof.SPACE,
                node=one.node,
            )
            if share >= _NO_WRITES_SHARE:
                found = replace(
                    found,
                    title=f"Storage {one.storage}{where} is full.",
                    remedy="Guests and backups can't write there. Free some space, or enlarge it."
                    " Do not stop a paused VM: it would lose the data that it has not written.",
                    delay=Delay.SHORT,
                )
            yield _rated(found, share, has_reserve=one.has_reserve)
    for guest in _full_guests(status):
        yield _full_guest(guest)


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
    def level_at(used: float) -> int:
        return 2 if used >= _LAST_SHARE else int(has_reserve and used >= _RESERVE_SHARE)

    return replace(
        found,
        need=Need.PERSON if share > FULL_SHARE else Need.INFO,
        level=level_at(share),
        near_level=level_at(share + _MARGIN),
        risk=RISKS[level_at(share)],
    )


def freed(status: Status) -> dict[str, str]:
    """Return the storages and guests that were seen with enough space, by the keys of problems."""
    stores = (
        one for one in status.usage.storages if one.used_bytes < FREED_SHARE * one.total_bytes
    )
    names = {storage_key(one): _name(one) for one in stores}
    for guest in GuestRecords(status):
        if guest.file_systems and not _is_tight(guest.file_systems):
            names[_guest_key(guest.name)] = guest.name
    return names


def _name(storage: StorageUsage) -> str:
    return f"{storage.node}/{storage.storage}" if storage.node else storage.storage


def inactive_key(storage: str) -> str:
    """Return the key of the problem that a storage does not answer."""
    return f"storage/{storage}"


def storage_key(storage: StorageUsage) -> str:
    """Return the key of the problem that a storage is nearly full."""
    return f"space/{storage.node or ''}/{storage.storage}"


def _guest_key(name: str) -> str:
    return f"file-system/{name}"


def inactive_storages(status: Status) -> Problems:
    """Yield each storage that an online node can't use."""
    nodes: dict[str, list[str]] = {}
    for storage, node in status.usage.inactive_storages:
        nodes.setdefault(storage, []).append(node)
    for name, found in nodes.items():
        yield Problem(
            key=inactive_key(name),
            code="unreadable",
            subjects=(name,),
            title=f"Storage {name} does not answer.",
            message=f"Node{'s' * (len(found) > 1)} {names_text(found)} can't use this storage.",
            remedy=Remedy("For the reason, run ", command("pvesm", "status"), f" on {found[0]}."),
            proof=Proof.STORAGE,
            risk="storage-off",
        )
