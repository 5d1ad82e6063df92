"""Choose a backup, and create the order that restores it."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from qlop.cli.support.terminal import CommandError
from qlop.controller.cycle import CycleResult
from qlop.model.desired.source_name import is_restored
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.guest_copy import Purpose, service_of_copy
from qlop.model.ids import GuestName, VmId
from qlop.model.local_time import utc_text
from qlop.model.observed.last_known import VanishedGuest
from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.state import ObservedBackup, ObservedGuest
from qlop.model.observed.verification import Verification
from qlop.model.order_head import Head
from qlop.model.orders import MakeCopy, Restore, UndoRestore
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Hold, held_in
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.ownership.ownership import config_of, mark_of

LISTED_MAX = 10
"""How many backups a message lists, the newest first."""


def is_missing(seen: CycleResult, name: GuestName) -> bool:
    """Return whether a guest is held because it has run and no longer exists."""
    found = next((one for one in seen.status.subjects if one.name == name), None)
    held = held_in(found.verdict) if found is not None else None
    return held is not None and held.reason in {Hold.MISSING, Hold.HALF_MADE}


def wanted_guest(seen: CycleResult, name: GuestName) -> DesiredGuest:
    """Return the manifest of a guest.

    Raises:
        CommandError: if no manifest has this guest.
    """
    assert seen.source is not None, "the cluster was read"
    want = seen.source.desired.guests.get(name)
    if want is None:
        known = ", ".join(sorted(seen.source.desired.guests)) or "none"
        raise CommandError(f"No manifest has a guest {name}.", f"guests in the manifests: {known}")
    return want


def vanished_guest(seen: CycleResult, want: DesiredGuest) -> VanishedGuest:
    """Return the missing guest as the journal knows it.

    Raises:
        CommandError: if the journal does not know that it is missing.
    """
    assert seen.source is not None, "the cluster was read"
    gone = seen.source.history.vanished.get((want.service, want.index))
    if gone is None:
        raise CommandError(
            f"The journal has not recorded yet that {want.name} is missing.",
            "start the daemon, or run `qlop apply`, then try again",
        )
    return gone


def backup_question(seen: CycleResult, name: GuestName) -> Questions:
    """Return the question for the backups of a guest, which may be missing."""
    return Questions(missing=frozenset(_vmids(seen, wanted_guest(seen, name))))


def backups_of(seen: CycleResult, want: DesiredGuest) -> Sequence[ObservedBackup]:
    """Return the backups of a guest, the newest first, without damaged ones.

    If the guest has replaced others that still exist, their backups are included.

    Raises:
        CommandError: if they could not be listed, or if there are none.
    """
    assert seen.source is not None, "the cluster was read"
    known = _known_guest(seen, want)
    usable: dict[str, ObservedBackup] = {}
    for vmid in _vmids(seen, want):
        found = seen.source.observed.backups.get(vmid)
        if not isinstance(found, Known):
            why = f": {found.reason}" if isinstance(found, Unknown) else ""
            raise CommandError(f"The backups of {want.name} ({vmid}) could not be listed{why}.")
        usable |= {
            backup.volume: backup
            for backup in found.value
            if backup.kind is known.kind and backup.verification is not Verification.FAILED
        }
    if not usable:
        raise CommandError(
            f"No storage has a usable backup of {want.name} ({known.vmid}).",
            "if you have a backup elsewhere, copy it to a storage of the cluster first",
        )
    return sorted(usable.values(), key=lambda one: (one.taken_at, one.volume), reverse=True)


def check_content(seen: CycleResult, want: DesiredGuest, backup: ObservedBackup) -> None:
    """Check that a backup is of this guest, and not of another one that had the same VMID.

    Raises:
        CommandError: if it is of another guest.
    """
    assert seen.source is not None, "the cluster was read"
    content = seen.source.observed.backup_contents.get(backup.volume)
    if not isinstance(content, Known):
        return  # The daemon reads it again, and waits until it can.
    found, known = content.value.config, _known_guest(seen, want)
    is_marked = found.mark is not None and (found.mark.service, found.mark.index) == (
        want.service,
        want.index,
    )
    if is_marked or known.hardware_id in {"", found.hardware_id}:
        return
    owner = (
        f"{found.mark.service}, guest {found.mark.index}" if found.mark else "an unmanaged guest"
    )
    raise CommandError(
        f"The backup from {utc_text(backup.taken_at)} is not of {want.name}. It is of {owner},"
        f" which had the same VMID. Nothing was changed.",
        "choose an older backup with --at, or restore this one by hand in PVE",
    )


def _vmids(seen: CycleResult, want: DesiredGuest) -> tuple[VmId, ...]:
    """Return the VMIDs of a guest and of the guests that it has replaced.

    A missing guest gets its own VMID again, so only its own backups fit.
    """
    known = _known_guest(seen, want)
    if is_missing(seen, want.name):
        return (known.vmid,)
    assert seen.source is not None, "the cluster was read"
    older = PlanBuilder(seen.source).ownership.predecessors.get((want.service, want.index), ())
    return (known.vmid, *(guest.vmid for guest in older))


@dataclass(frozen=True, slots=True, kw_only=True)
class _Identity:
    """A guest that exists, or existed."""

    vmid: VmId
    kind: GuestKind
    hardware_id: str


def _known_guest(seen: CycleResult, want: DesiredGuest) -> _Identity:
    if is_missing(seen, want.name):
        gone = vanished_guest(seen, want).guest
        return _Identity(vmid=gone.vmid, kind=gone.kind, hardware_id=gone.hardware_id)
    guest = existing_guest(seen, want)
    return _Identity(vmid=guest.vmid, kind=guest.kind, hardware_id=config_of(guest).hardware_id)


def choose(backups: Sequence[ObservedBackup], at: datetime | None) -> ObservedBackup:
    """Return the newest backup, or the newest one that was made at the time ``at`` or before.

    Raises:
        CommandError: if all backups are newer.
    """
    found = next((one for one in backups if at is None or one.taken_at <= at), None)
    if found is None:
        listed = ", ".join(utc_text(one.taken_at) for one in backups[:LISTED_MAX])
        raise CommandError("There is no backup from this time or before.", f"backups: {listed}")
    return found


def existing_guest(seen: CycleResult, want: DesiredGuest) -> ObservedGuest:
    """Return the managed guest of a manifest.

    Raises:
        CommandError: if it does not exist, or qlop does not manage it.
    """
    assert seen.source is not None, "the cluster was read"
    guest = PlanBuilder(seen.source).ownership.owned.get((want.service, want.index))
    if guest is None:
        raise CommandError(
            f"qlop does not manage a guest for {want.name} now.", f"see: qlop explain {want.name}"
        )
    return guest


def replace_by_backup(
    head: Head, seen: CycleResult, want: DesiredGuest, volume: str, storage: str
) -> Restore:
    """Return the order that replaces an existing guest by the backup ``volume``."""
    guest = existing_guest(seen, want)
    return Restore(
        **head,
        service=want.service,
        index=want.index,
        volume=volume,
        storage=storage,
        replaces=guest.vmid,
        hardware_id=config_of(guest).hardware_id,
        generation=mark_of(guest).generation,
    )


def make_copy(
    head: Head,
    seen: CycleResult,
    want: DesiredGuest,
    backup: ObservedBackup,
    purpose: Purpose,
) -> MakeCopy:
    """Return the order for a copy on the test network, which is kept until the order ends.

    Raises:
        CommandError: if the Cluster document has no test network, or a test copy exists.
    """
    assert seen.source is not None, "the cluster was read"
    if seen.source.desired.cluster.test_network is None:
        raise CommandError(
            "The Cluster document has no testNetwork, so no copy can be made.",
            "write testNetwork: {bridge: …, storage: …, vmids: …, runner: …}",
        )
    copy = PlanBuilder(seen.source).ownership.copies.get(
        (service_of_copy(purpose, want.service), want.index)
    )
    if copy is not None and purpose is Purpose.TEST_COPY:
        raise CommandError(
            f"A copy of {want.name} already exists: guest {copy.vmid}.",
            f"delete it first: qlop test-copy {want.name} --delete",
        )
    return MakeCopy(
        **head,
        service=want.service,
        index=want.index,
        purpose=purpose,
        volume=backup.volume,
        taken_at=backup.taken_at,
        kept_until=head["until"],
    )


def undo_restore(head: Head, seen: CycleResult, want: DesiredGuest) -> UndoRestore:
    """Return the order that returns to the guest that was in use before a restore.

    Raises:
        CommandError: if that guest no longer exists.
    """
    assert seen.source is not None, "the cluster was read"
    owners = PlanBuilder(seen.source).ownership
    guest = existing_guest(seen, want)
    older = owners.predecessors.get((want.service, want.index), ())
    if not older or not is_restored(mark_of(older[-1]).next_build):
        raise CommandError(
            f"{want.name} has no earlier guest that a restore has replaced.",
            f"see: qlop history {want.name}",
        )
    return UndoRestore(
        **head,
        service=want.service,
        index=want.index,
        vmid=guest.vmid,
        previous=older[-1].vmid,
        hardware_id=config_of(older[-1]).hardware_id,
        generation=mark_of(guest).generation,
    )


def restore_missing(
    head: Head, seen: CycleResult, want: DesiredGuest, volume: str, storage: str
) -> Restore:
    """Return the order that restores a missing guest with its old VMID."""
    return Restore(
        **head,
        service=want.service,
        index=want.index,
        volume=volume,
        storage=storage,
        missing_since=vanished_guest(seen, want).since,
    )
