"""Tell whether a rollback of disks may lose the work of users, or a whole disk."""

from datetime import datetime

from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import Power
from qlop.model.history.trial import PROMPT, Trial
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.thin_pool import DATA_PERCENT_MAX, METADATA_PERCENT_MAX
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.safety.managed_guests import known_config


def may_have_worked(source: PlanInput, guest: ObservedGuest, trial: Trial) -> bool:
    """Return False only if the guest can't start, or has failed each check since its reboot."""
    taken_at = _snapshot_times(guest).get(trial.snapshot)
    if trial.run or trial.undone_at or trial.applied_at is None or taken_at is None:
        return True
    own_tasks = [task for task in source.observed.tasks if task.vmid == guest.vmid]
    later = [task for task in own_tasks if task.started_at >= taken_at]
    starts = [task for task in later if task.verb in TRAITS[Verb.START].tasks]
    if guest.power is Power.STOPPED:
        has_run = any(task.exit_status.startswith(("OK", "WARN")) for task in starts)
        return has_run or all(task.started_at - taken_at > PROMPT for task in starts)
    reboots = [task for task in later if task.verb in TRAITS[Verb.REBOOT].tasks]
    if not starts and not reboots:
        return True  # The change was live, so the guest has never been down.
    if trial.applied_at + source.cluster_ahead - taken_at > PROMPT:
        return True
    health = source.observed.health.get(guest.vmid)
    if guest.power is not Power.RUNNING or trial.failed or health is None:
        return True
    return health.may_have_worked_at is None or health.may_have_worked_at > trial.applied_at


def storage_risk(source: PlanInput, guest: ObservedGuest, snapshot: str) -> str:
    """Return why a storage may fail in the rollback to a snapshot, empty if none may."""
    times = _snapshot_times(guest)
    taken_at = times.get(snapshot)
    has_newer = any(at and taken_at and at > taken_at for at in times.values())
    config = known_config(guest)
    disks = config.disks.values() if config is not None else ()
    for name in sorted({disk.storage for disk in disks if disk.storage and not disk.is_cdrom}):
        storage = source.observed.storages.get((name, guest.node))
        if storage is None:
            return f"rolls back on storage {name}, which is unknown"
        if storage.is_zfs and has_newer:
            return f"rolls back past a newer snapshot on {name}"
        is_full = 100 * storage.used_bytes >= DATA_PERCENT_MAX * max(1, storage.total_bytes)
        if storage.is_zfs and is_full:
            return f"rolls back on {name}, which is nearly full"
        if storage.plugin == "lvmthin" and not _has_room(source, guest, name):
            return f"rolls back on {name}, which may be full"
    return ""


def _snapshot_times(guest: ObservedGuest) -> dict[str, datetime | None]:
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    return {snapshot.name: snapshot.taken_at for snapshot in listed}


def _has_room(source: PlanInput, guest: ObservedGuest, storage: StorageId) -> bool:
    pools = source.observed.thin_pools.get(guest.node)
    if not isinstance(pools, Known) or storage not in pools.value:
        return False
    pool = pools.value[storage]
    return pool.data_percent < DATA_PERCENT_MAX and pool.metadata_percent < METADATA_PERCENT_MAX
