"""Answer whether a guest that was restored, or started from its replica, lacks its first backup."""

from datetime import datetime, timedelta
from typing import Final

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.source_name import is_restored
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.means import Means
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocation_of
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence.own_backups import OwnBackups
from qlop.rules.new_vmid.successions import archives_of, lost_vmid
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import mark_of

EXPECTED_FOR: Final = timedelta(days=1)
"""Later, nobody expects a backup because of a swap, for example after an upgrade of qlop."""


@value_class
class FirstBackup:
    """A backup that qlop can make. ``since`` is the takeover, by the clock of the cluster."""

    since: datetime
    occasion: str
    """Tells this takeover from others of the same guest."""
    storage: StorageId


def due(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> FirstBackup | None:
    """Return the first backup. None if the guest needs none, or no storage of its backups takes it."""
    takeover = _from_replica(builder, guest) or _from_backup(builder, want, guest)
    if takeover is None:
        return None
    since, occasion = takeover
    builder.ask(Questions(archives=True))
    if any(backup.taken_at >= since for backup in archives_of(builder, guest.vmid)):
        return None
    storage = _storage(builder, want, guest)
    if storage is None:
        return None
    return FirstBackup(since=since, occasion=occasion, storage=storage)


def is_under_way(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether the first backup runs or comes soon, so that it needs no person."""
    running = builder.inputs.history.inflight.get(want.name)
    if running is not None and running.intended.verb is Verb.BACK_UP:
        return not last_error(builder, want)
    first = due(builder, want, guest)
    if first is None or last_error(builder, want):
        return False
    builder.replan_at(first.since + EXPECTED_FOR - builder.inputs.cluster_ahead)
    return builder.inputs.cluster_now < first.since + EXPECTED_FOR


def last_error(builder: PlanBuilder, want: DesiredGuest) -> str:
    """Return why qlop's last backup of a guest has failed, empty if it has not."""
    guest = builder.ownership.owned.get(want.replica)
    turns = mark_of(guest).line if guest is not None else ()
    in_use_since = turns[-1].since if turns else None
    for action, failure in builder.inputs.history.failures.items():
        if in_use_since and failure.at + builder.inputs.cluster_ahead < in_use_since:
            continue  # The backup was one of the guest that this one has replaced.
        if does(action, Verb.BACK_UP, want.name):
            return failure.message.rstrip(".")
    return ""


def _from_replica(builder: PlanBuilder, guest: ObservedGuest) -> tuple[datetime, str] | None:
    relocation = relocation_of(builder.inputs, guest.vmid)
    if relocation is None or relocation.order.means is not Means.REPLICA or not relocation.has_run:
        return None
    if relocation.order.is_noticed:
        return None  # No person has confirmed a plan with this backup.
    return relocation.order.at + builder.inputs.cluster_ahead, relocation.order.id


def _from_backup(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> tuple[datetime, str] | None:
    line = mark_of(guest).line
    if not line or line[-1].since is None:
        return None
    since = line[-1].since
    old = ownership.previous(builder.ownership, want.replica)
    is_recent = builder.inputs.cluster_now < since + EXPECTED_FOR
    if old is None:
        is_from_backup = lost_vmid(builder, want, guest) is not None
    else:
        is_from_backup = is_restored(mark_of(old).next_build)
    # The old disks on a repaired node are freed only after this backup, however late it is.
    has_old_disks = old is not None and relocation_of(builder.inputs, old.vmid) is not None
    if has_old_disks or (want.has_data and is_from_backup and is_recent):
        return since, f"generation-{line[-1].generation}"
    return None


def _storage(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> StorageId | None:
    """Return the storage of the manifest, else that of the newest backup. Shared ones come first."""
    observed = builder.inputs.observed
    sizes: dict[StorageId, int] = {}
    for judged in OwnBackups(builder, want).archives():
        if not judged.refusal:
            sizes.setdefault(judged.backup.storage, judged.backup.size_bytes)
    names = sorted(sizes, key=lambda name: not observed.is_shared(name))
    if policy := builder.inputs.desired.services[want.service].backup:
        names = [policy.storage]
    for name in names:
        if _takes_backup(builder, guest, name, sizes.get(name, 0)):
            return name
    return None


def _takes_backup(
    builder: PlanBuilder, guest: ObservedGuest, name: StorageId, size_bytes: int
) -> bool:
    observed = builder.inputs.observed
    store = storage_on(observed, name, guest.node)
    if store is None or observed.archives is None:
        return False
    if not isinstance(observed.archives.of(guest.vmid, guest.kind, name), Known):
        return False
    if store.plugin == "pbs" or not store.total_bytes:
        return True  # The sizes on a backup server are from before its deduplication.
    # A job deletes only after its own backup, so on a full storage it would never succeed again.
    return store.free_bytes >= 2 * size_bytes
