"""Run the jobs of a Proxmox Backup Server: sync, prune, garbage collection and verification.

It follows ``server/pull.rs``, ``server/prune_job.rs``, ``backup/verify.rs`` and ``chunk_store.rs``
(proxmox-backup). PVE sees none of these jobs, only their results.
"""

from dataclasses import replace

from pvesim.backup import archives
from pvesim.core.engine import World
from pvesim.core.state import Storage, Volume
from pvesim.guests import drives
from pvesim.storage import pbs, volumes

_HOUR_S = 3600
_DAY_S = 24 * _HOUR_S

_GRACE_S = _DAY_S + 300
"""A garbage collection keeps the chunks that were touched in this time."""


def begin(world: World) -> None:
    """Sync at every full hour. Prune and collect garbage at midnight."""
    world.schedule(_HOUR_S - world.now % _HOUR_S, lambda: _run_due(world))


def _run_due(world: World) -> None:
    begin(world)
    for storage in world.storages.values():
        if not storage.is_pbs or storage.server.is_down or storage.server.maintenance:
            continue
        source = world.storages.get(storage.server.syncs_from)
        if source is not None and source.server.is_active:
            sync(world, storage, source)
        if world.now % _DAY_S < _HOUR_S:
            prune(world, storage)
            collect_garbage(world, storage)


def _groups(world: World, storage: Storage) -> dict[str, list[Volume]]:
    """Return the backups of each group, oldest first."""
    found: dict[str, list[Volume]] = {}
    own = (one for one in world.volumes.values() if one.storage == storage.name)
    for backup in sorted(own, key=lambda one: one.ctime):
        found.setdefault(pbs.group_of(backup.name), []).append(backup)
    return found


def sync(world: World, target: Storage, source: Storage) -> None:
    """Pull the finished backups that are newer than the newest one of their group.

    A copy has the index of its original, with the key, the notes and the verification. The
    protection is a file of its own, and is not copied. A damaged backup ends the sync of its group.
    """
    present = _groups(world, target)
    for group, backups in _groups(world, source).items():
        last = max((one.ctime for one in present.get(group, ())), default=0)
        for backup in backups:
            if backup.unfinished or backup.ctime <= last:
                continue
            if (
                pbs.is_damaged(source, backup)
                or volumes.free_bytes(target, "") < backup.used_bytes
            ):
                break
            volid = f"{target.name}:{backup.name}"
            volumes.add(world, replace(backup, volid=volid, protected=False))
            target.server.split |= source.server.split & {backup.name}


def prune(world: World, storage: Storage) -> None:
    """Apply the retention of the prune job to all groups, whoever owns them."""
    if not storage.server.prune_job:
        return
    policy = drives.parse(storage.server.prune_job, "keep-all")
    for backups in _groups(world, storage).values():
        marks = archives.marks(backups, policy)
        for backup in backups:
            if marks[backup.volid] == "remove":
                pbs.remove(world, backup)


def collect_garbage(world: World, storage: Storage) -> None:
    """Free the space of deleted backups. Each collection touches the chunks of all others."""
    server, limit = storage.server, world.now - _GRACE_S
    freed = sum(size for touched_at, size in server.garbage if touched_at < limit)
    server.garbage = [one for one in server.garbage if one[0] >= limit]
    server.collected_at = world.now
    storage.own_bytes[""] = storage.own_bytes.get("", 0) - freed


def verify(world: World, storage: Storage, seconds: float) -> None:
    """Verify all finished backups. They are locked until the results are there."""
    found = [one for group in _groups(world, storage).values() for one in group]
    locked = {one.volid for one in found if not one.unfinished}

    began = world.stamp()

    def end() -> None:
        storage.server.verifying -= locked
        for backup in found:
            if backup.volid in locked:
                pbs.verify(backup, storage)
                backup.verified_at = began

    storage.server.verifying |= locked
    if seconds:
        world.schedule(seconds, end)
    else:
        end()
