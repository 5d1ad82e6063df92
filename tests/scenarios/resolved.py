"""Judge a "Resolved" by what pvesim holds, and by the manifests.

Each check returns whether the problem is certainly still there.
"""

import re

from pvesim.backup import jobs
from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests.status import used_disk
from pvesim.storage import volumes
from qlop.model.desired.state import DesiredGuest


def is_still_there(key: str, world: World, guest: Guest | None, want: DesiredGuest | None) -> bool:
    """Return whether a problem lasts. ``guest`` and ``want`` are its subject, if it is managed."""
    match key.split("/"):
        case ["down", "node", node]:
            return node not in world.nodes or not world.nodes[node].up
        case ["space", node, storage]:
            return _is_full(world, storage, node)
        case ["storage", storage]:
            return storage not in world.storages or world.storages[storage].disabled
        case ["zfs", node, pool]:
            return world.nodes[node].zfs_health.get(pool, "ONLINE") != "ONLINE"
        case ["risk", vmid, "backup"]:
            return not _has_backup(world, int(vmid)) or not _has_job(world, int(vmid), want)
        case ["risk", vmid, _]:
            return not _has_backup(world, int(vmid))
        case ["cannot-start-again", vmid, reason, *needed]:
            return _is_stuck(world, world.guests.get(int(vmid)), reason, "/".join(needed))
        case ["locked", *_, vmid]:
            return int(vmid) not in world.guests or bool(world.guests[int(vmid)].lock)
        case ["held", _, reason, *setting] if want is not None:
            return _is_held(world, guest, want, reason, "/".join(setting))
        case [kind, *_] if want is not None:
            return _lasts_for_guest(kind, world, guest)
    return False


def _lasts_for_guest(kind: str, world: World, guest: Guest | None) -> bool:
    match kind:
        case "backup" | "backups-left-behind" | "backups-pile-up" | "restore-test-failed":
            return guest is not None and not _has_backup(world, guest.vmid)
        case "file-system":
            return guest is None or _has_full_root(world, guest)
        case "gateway-failing":
            return guest is None or not guest.is_running
        case "survive" | "drift" | "pending":
            return guest is None
    return False


def _is_held(
    world: World, guest: Guest | None, want: DesiredGuest, reason: str, slot: str
) -> bool:
    if guest is None:
        return True  # No hold of a declared guest is over before the guest exists.
    match reason:
        case "no-pool":
            return bool(want.pool) and want.pool not in world.pools
        case "no-bridge":
            bridges = [nic.properties.get("bridge") for nic in want.nics if nic.slot == slot]
            return any(_lacks(world, guest, reason, bridge) for bridge in filter(None, bridges))
        case "no-storage":
            is_wanted = any(disk.slot == slot and disk.storage for disk in want.disks)
            storages = [disk.storage for disk in want.disks if disk.slot == slot]
            return is_wanted and _lacks(world, guest, reason, storages[0])
        case "data-loss":
            return _would_shrink(world, guest, want, slot)
        case "locked":
            return bool(guest.lock)
        case "unhealthy" | "healing" | "guest-unreachable":
            return want.power.value == "running" and not guest.is_running
        case "is-template":
            return guest.is_template
    return False


def _is_stuck(world: World, guest: Guest | None, reason: str, needed: str) -> bool:
    if guest is None:
        return True
    is_used = any(needed in re.split("[=,:]", value) for value in guest.config.values())
    return is_used and _lacks(world, guest, reason, needed)


def _lacks(world: World, guest: Guest, reason: str, needed: str) -> bool:
    if reason == "no-bridge":
        return needed not in {*world.nodes[guest.node].bridges, *world.vnets}
    if reason == "no-storage" and ":" not in needed:
        return needed not in world.storages or world.storages[needed].disabled
    return False


def _would_shrink(world: World, guest: Guest, want: DesiredGuest, slot: str) -> bool:
    for disk in want.disks:
        if disk.slot == slot and disk.size_bytes and slot in guest.config:
            volume = volumes.find(world, guest.config[slot].partition(",")[0], guest.node)
            return volume is not None and volume.size_bytes - disk.size_bytes >= 1024**3
    return False


def _is_full(world: World, name: str, node: str) -> bool:
    storage = world.storages.get(name)
    if storage is None or storage.disabled:
        return True
    return volumes.used_bytes(storage, node) > 0.9 * storage.total_bytes


def _has_full_root(world: World, guest: Guest) -> bool:
    if not guest.is_running:
        return True
    root = volumes.find(world, guest.config.get("rootfs", "").partition(",")[0], guest.node)
    return root is not None and used_disk(world, guest) > 0.9 * root.size_bytes > 0


def _has_backup(world: World, vmid: int) -> bool:
    own = [volume for volume in world.volumes.values() if volume.vmid == vmid]
    return any(volume.content == "backup" and not volume.unfinished for volume in own)


def _has_job(world: World, vmid: int, want: DesiredGuest | None) -> bool:
    if want is not None:
        return True  # qlop may save a managed guest without a job.
    return any(vmid in jobs.included(world, job) for job in world.jobs.values())
