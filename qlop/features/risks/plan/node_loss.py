"""Find what each guest would lose if its node died, and it came back on another node."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime

from qlop.features.risks.plan.data_loss import DataCheck
from qlop.features.risks.plan.downtime import has_quorum_without
from qlop.features.risks.plan.memory import Memory, SeenHardware
from qlop.model.features.risks import GuestLoss, Loss
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName, VmId
from qlop.model.observed.replication import REPLICATES
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.rules.changes import power
from qlop.rules.dead_node import means
from qlop.rules.ownership.marks import config_of

_Answer = tuple[Loss, datetime | None, str]
"""The kind of loss, the time of the replica or backup, and a detail."""

_UNREAD: _Answer = (Loss.UNKNOWN, None, "its replication was not read")
_BACKUP_UNUSED = "PVE HA does not use its newer backup"


def losses(
    guests: Sequence[ObservedGuest],
    source: PlanInput,
    data: DataCheck,
    memory: Memory,
    managed: Mapping[VmId, GuestName],
) -> Iterator[GuestLoss]:
    """Yield the loss of each guest that ``data`` has checked."""
    observed, now = source.observed, source.cluster_now
    shared = {one.storage for one in observed.storages.values() if one.shared}
    before = memory.hardware if shared == memory.shared else {}
    memory.hardware, memory.shared = {}, shared
    spare = {node for node in observed.nodes if has_quorum_without(node, observed)}
    for guest in filter(data.has_checked, guests):
        mark = config_of(guest).mark
        if mark and mark.vmid == guest.vmid and mark.line and not mark.is_in_use:
            continue  # Another guest has replaced it.
        seen = before.get(guest.vmid)
        if seen is None or seen.config != guest.config:
            hardware = means.hardware_of(guest)
            seen = SeenHardware(guest.config, hardware, means.local_volumes(hardware, observed))
        memory.hardware[guest.vmid] = seen
        loss, since, detail = _answer(guest, seen, observed, data)
        has_way = loss not in {Loss.EVERYTHING, Loss.UNKNOWN} and guest.node in spare
        has_way &= not (loss is Loss.SINCE_BACKUP and detail)  # It waits if a whole disk is lost.
        yield GuestLoss(
            name=managed.get(guest.vmid) or guest.name or str(guest.vmid),
            vmid=guest.vmid,
            node=guest.node,
            loses=loss,
            since=since,
            detail=detail,
            is_restorable=has_way and guest.vmid in managed,
            is_running=guest.power is not Power.STOPPED,
            age=now - since if since else None,
        )


def _answer(
    guest: ObservedGuest, seen: SeenHardware, observed: Observed, data: DataCheck
) -> _Answer:
    if seen.hardware.ties:
        return Loss.EVERYTHING, None, f"only its node has {', '.join(seen.hardware.ties)}"
    if not seen.local:
        return Loss.POWER_CUT, None, ""
    jobs = means.replicas(guest.vmid, guest.node, seen.hardware, observed)
    usable = [job for node, job in jobs.items() if observed.is_online(node)]
    times = [job.synced_at for job in usable if job.synced_at]
    saved_at, left_out = data.backup_without_node(guest)
    is_unread = not all(job.has_state for job in usable)
    is_unread |= _may_have_unread_job(guest, seen, observed)
    if power.is_ha_managed(guest):
        # PVE HA starts any replica, however old it is, and never takes a backup.
        if is_unread:
            return _UNREAD
        if times:
            has_newer_backup = saved_at is not None and saved_at > min(times)
            return Loss.SINCE_REPLICA, min(times), _BACKUP_UNUSED if has_newer_backup else ""
    copied_at = max(times, default=None)
    if copied_at and means.prefers_replica(copied_at, saved_at, left_out):
        return Loss.SINCE_REPLICA, copied_at, ""
    if saved_at:
        return Loss.SINCE_BACKUP, saved_at, f"and all of {', '.join(left_out)}" if left_out else ""
    if is_unread:
        return _UNREAD
    doubt = data.doubt_about_backups(guest)
    return Loss.UNKNOWN if doubt else Loss.EVERYTHING, None, doubt


def _may_have_unread_job(guest: ObservedGuest, seen: SeenHardware, observed: Observed) -> bool:
    if isinstance(observed.replication, Known) or len(observed.nodes) < 2:
        return False
    plugins = {observed.plugin_of(means.storage_of(one), guest.node) for one in seen.local}
    return plugins == {REPLICATES}
