"""Manage the copies of guests' volumes that replication jobs keep on other nodes.

As in ``PVE/Replication*.pm`` of pve-guest-common, the scheduler on the guest's node runs due jobs
once a minute. Only volumes on local ZFS pools can be replicated.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from pvesim.core import calendar_event
from pvesim.core.engine import World
from pvesim.core.state import Guest, Replication, Task, Volume
from pvesim.guests import drives
from pvesim.messages import ApiError
from pvesim.storage import volumes

_RETRY_S = 300
"""A failed job is repeated after 5, 10 and 15 minutes, then every 30 minutes."""
_RETRIES_GROWING = 3
_RETRY_MAX_S = 1800
SCHEDULE = "*/15"


def of_guest(world: World, vmid: int) -> list[Replication]:
    """Return a guest's jobs."""
    return [job for _, job in sorted(world.replications.items()) if job.vmid == vmid]


def refuse_if_any(world: World, vmid: int) -> None:
    """Refuse an action that is not allowed for a replicated guest."""
    for job in of_guest(world, vmid):
        raise ApiError(
            f"There is a replication job '{job.id}' for guest '{vmid}' - Please remove that first."
        )


def check_migration(world: World, guest: Guest, target: str, *, force: bool) -> None:
    """Refuse a live migration of a replicated VM to a node without copies."""
    jobs = of_guest(world, guest.vmid)
    if any(job.removal for job in jobs if job.target == target):
        raise ApiError(
            "refusing to migrate replicated VM whose replication job is marked for removal"
        )
    if not guest.is_running or not jobs or force:
        return
    if all(job.target != target for job in jobs):
        raise ApiError(
            f"Cannot live-migrate replicated VM to node '{target}' - not a replication target. "
            "Use 'force' to override."
        )


def check_new_volumes(world: World, vmid: int, config: Mapping[str, str]) -> None:
    """Refuse new volumes of a replicated guest that can't be replicated."""
    if not of_guest(world, vmid):
        return
    for key, value in config.items():
        volume = drives.parse(value) if drives.is_drive(key) or drives.is_mount(key) else {}
        name, colon, rest = volume.get("file", "").partition(":")
        storage = world.storages.get(name)
        is_wanted = volume.get("replicate") != "0" and not drives.is_cdrom(value)
        if not colon or storage is None or rest == "cloudinit" or not is_wanted:
            continue
        if not storage.shared and storage.type != "zfspool":
            raise ApiError("cannot add non-replicatable volume to a replicated VM")


def replicatable(world: World, guest: Guest) -> list[Volume]:
    """Return the volumes to replicate.

    Raises:
        ApiError: a volume should be replicated, but its storage does not support it.
    """
    found = []
    for key, value in sorted(guest.config.items()):
        if not (drives.is_drive(key) or drives.is_mount(key) or key.startswith("unused")):
            continue
        if drives.is_cdrom(value) or drives.parse(value).get("replicate") == "0":
            continue
        volume = volumes.find(world, drives.parse(value).get("file", ""), guest.node)
        if volume is None or not volume.node or volume.vmid != guest.vmid:
            continue
        if world.storages[volume.storage].type != "zfspool":
            raise ApiError(f"missing replicate feature on volume '{volume.volid}'")
        found.append(volume)
    return found


def next_sync(world: World, job: Replication) -> int:
    """Return when a job is due, in epoch seconds. 0: never, or its target is offline."""
    if job.removal:
        return 1
    if job.fail_count:
        if not world.is_online(job.target):
            return 0
        grown = job.fail_count <= _RETRIES_GROWING
        return job.last_try + (_RETRY_S * job.fail_count if grown else _RETRY_MAX_S)
    event = calendar_event.parse(job.options.get("schedule", SCHEDULE))
    return int(event.after(job.last_try) or 0)


def copies(world: World, job: Replication) -> Iterator[Volume]:
    """Yield the copies of a guest's volumes on the target of a job."""
    for volume in volumes.of_guest(world, job.vmid):
        if volume.node == job.target:
            yield volume


def is_replicated(world: World, guest: Guest, key: str, volume: Volume, target: str) -> bool:
    """Return whether a migration to ``target`` sends a volume by a job, with or without a copy."""
    return (
        any(job.target == target for job in of_guest(world, guest.vmid))
        and world.storages[volume.storage].type == "zfspool"
        and drives.parse(guest.config[key]).get("replicate") != "0"
    )


def follow_guest(world: World, guest: Guest) -> None:
    """Reverse the jobs of a guest that HA has recovered (``job_status`` in ReplicationState.pm)."""
    for job in of_guest(world, guest.vmid)[:1]:
        if job.options["source"] != guest.node:
            moved(world, guest.vmid, job.options["source"], guest.node)


def has_copy(world: World, volume: Volume, target: str) -> bool:
    """Return whether a job keeps a copy of a volume on ``target``."""
    jobs = of_guest(world, volume.vmid or 0)
    is_target = any(job.target == target for job in jobs)
    return is_target and (volume.volid, target) in world.volumes


def rolled_back(world: World, task: Task, guest: Guest, name: str) -> None:
    """Remove the snapshots of a guest's jobs that are newer than the snapshot ``name``."""
    taken_at = int(guest.snapshots[name].get("snaptime", 0))
    newer = [job for job in of_guest(world, guest.vmid) if job.last_sync > taken_at]
    for job in newer:
        job.has_own_snapshot = False
    if newer:
        task.say(f"WARN: you shouldn't remove '{name}' before running the next replication!")


def check_base(world: World, job: Replication, volume: Volume) -> None:
    """Fail if a volume and its copy have no snapshot in common."""
    copy = world.volumes.get((volume.volid, job.target))
    if (
        copy is not None
        and not job.has_own_snapshot
        and not {*copy.snapshots} & {*volume.snapshots}
    ):
        raise ApiError(f"No common base snapshot on volume(s) {volume.volid}")


def refresh(world: World, volume: Volume, target: str) -> None:
    """Update a copy, as a migration does before it uses the copy."""
    volumes.drop(world, world.volumes[volume.volid, target])
    volumes.add(world, replace(volume, node=target, snapshots=dict(volume.snapshots)))


def moved(world: World, vmid: int, source: str, target: str) -> None:
    """Reverse a guest's jobs after a migration. The old node gets the copies now."""
    for job in of_guest(world, vmid):
        if job.target == target:
            job.options["target"] = source
        job.options["source"] = target
    if of_guest(world, vmid):
        world.wrote_file("replication.cfg")
