"""Hold guests that have run and no longer exist, instead of creating empty ones.

The data of a deleted guest exists only in its backups. A new, empty guest would look healthy,
use the VMID that a restore needs, and let the retention delete the good backups.
"""

from qlop.model.archives.archives import disabled_text
from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import ReplicaId, VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.observed.state import Observed, ObservedBackup, ObservedGuest
from qlop.model.orders.orders import Recreate
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data import replicas
from qlop.rules.data.disk_data import DiskData
from qlop.rules.data.judged_backup import Judged
from qlop.rules.existence import last_seen, own_backups
from qlop.rules.ownership import catalogue, ownership
from qlop.rules.removal import backup_protection

RESTORES = frozenset({"qmrestore", "vzrestore"})

_NOT_RECREATED = "This guest has run, so qlop does not create a new, empty one."


def why_not_recreated(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold of a missing guest that has run, None if the guest may be created."""
    generations = builder.ownership.generations.get(want.replica)
    if generations is not None and generations.is_in_doubt:
        return _doubt_hold(builder, want, generations.lineage[-1].vmid)
    gone = last_seen.vanished(builder).get(want.replica)
    if gone is None or not want.has_data:
        return None
    # A successor stands for a guest that has run. And the journal may be older than a backup.
    if not (gone.guest.has_run or gone.guest.generation or builder.catalogue.is_named(want)):
        return None
    can_continue = DiskData(builder, want).fallback() is not None
    if recreation(builder, want) and (can_continue or not isinstance(want.source, ExistingSource)):
        return None
    return _reported_missing(builder, want, gone)


def recreation(builder: PlanBuilder, want: DesiredGuest) -> Recreate | None:
    """Return the order to give up the guest that is missing now, None if there is none.

    It must name each disk that comes back empty. Orders of older versions name none. They meant
    an empty guest, or the return to a predecessor with its data.
    """
    gone = last_seen.vanished(builder).get(want.replica)
    order = builder.orders.recreations.get(want.replica)
    if order is None or gone is None or order.missing_since != gone.since:
        return None
    if order.empty is None and ownership.previous(builder.ownership, want.replica) is None:
        return order
    return (
        order if {*DiskData(builder, want).emptied(gone.guest)} <= {*(order.empty or ())} else None
    )


def _doubt_hold(builder: PlanBuilder, want: DesiredGuest, vmid: VmId) -> Held:
    lost = ", ".join(DiskData(builder, want).lost(builder.inputs.observed.guests[vmid]))
    without = f", without {lost}, which has moved to the new guest" if lost else ""
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"Guest {vmid} was being replaced, and the new guest was not found. The new guest"
        f" may have newer data, so qlop does not start or change guest {vmid}.",
        remedy=f"If the new guest exists, or you have restored it: `qlop claim {want.name} VMID`."
        f" To continue with guest {vmid}{without}: `qlop claim {want.name} {vmid}`.",
    )


def _reported_missing(builder: PlanBuilder, want: DesiredGuest, gone: VanishedGuest) -> Held:
    guest, observed = gone.guest, builder.inputs.observed
    builder.ask(Questions(deleted=frozenset() if gone.deletion else frozenset({guest.vmid})))
    listed = own_backups.OwnBackups(builder, want).restorable()
    choice = own_backups.OwnBackups(builder, want).choice()
    kind = "VM" if guest.kind is GuestKind.VM else "Container"
    who = f"{kind} {guest.vmid} ({guest.name}), last seen on {guest.node},"
    if coming_back := _coming_back(builder, want, guest.vmid, who):
        return coming_back
    consequence, recreate = _NOT_RECREATED, ""
    if not isinstance(want.source, ExistingSource):
        recreate = f"To build an empty guest instead: `qlop recreate {want.name}`."
    data, predecessor = (
        DiskData(builder, want),
        ownership.previous(builder.ownership, want.replica),
    )
    if predecessor is not None and (lost := ", ".join(data.lost(predecessor))):
        consequence += f" The old guest {predecessor.vmid} still exists, but no longer has {lost}."
    elif predecessor is not None:
        empty = ", ".join(data.emptied(guest))
        consequence = (
            f"This guest had replaced guest {predecessor.vmid} on {predecessor.node}, which still exists"
            " with the data from before the replacement. qlop does not change that guest."
        )
        recreate = (
            f"To continue with guest {predecessor.vmid}{f' and an empty {empty}' if empty else ''}"
            f" instead: `qlop recreate {want.name}`."
        )
    template = observed.guests.get(guest.vmid)
    if template is not None and template.template:
        return Held(
            reason=Hold.MISSING,
            message=f"{who} was converted to a template and no longer has the owner mark of"
            f" {want.name}. {_NOT_RECREATED}",
            remedy=recreate,
        )
    found = None if isinstance(listed, Unknown) else own_backups.best(listed)
    message = f"{who} no longer exists. {_deletion_text(builder, gone)} {consequence}"
    remains = replicas.find(builder, want, guest).text
    doubt = found.doubt if found is not None else ""
    if isinstance(listed, Unknown) or doubt not in {"", catalogue.NOT_READ}:
        return Held(
            reason=Hold.MISSING,
            message=f"{message} {_doubt_text(listed, found)} {remains}".rstrip(),
            remedy="Check the storage of the backups. qlop reads it again. To see all backups:"
            f" `qlop backups {want.name}`.",
        )
    newest = found.backup if found is not None else None
    if choice.found is not None:  # It may be of a guest that the journal does not know.
        newest = choice.found.backup
    remains += _unseen_text(builder, choice)
    if newest is None and choice.future is not None:
        return Held(
            reason=Hold.MISSING,
            message=f"{message} Its backup from {utc_text(choice.future)} is dated in the future,"
            f" so its age is unknown. {remains}".rstrip(),
            remedy="Check the clock and the time zone of the nodes. To restore that backup:"
            f" `qlop restore {want.name} --at {choice.future.isoformat()}`.",
        )
    dumps, with_dumps = _dump_texts(builder, want, newest)
    restore = _restore_text(observed, want, guest, newest) + with_dumps
    remedy = f"{restore} {'' if doubt else recreate}".rstrip()
    if newest is not None:  # The offer of a restore says whether it needs root.
        builder.ask(Questions(token_rights=True))
    return Held(
        reason=Hold.MISSING,
        message=f"{message} {_backup_text(data, newest)}{dumps} {remains.lstrip()}".rstrip(),
        remedy=_with_forget(builder, want, remedy),
        has_no_backup=newest is None and not choice.unseen,
    )


def _with_forget(builder: PlanBuilder, want: DesiredGuest, ways_back: str) -> str:
    """Add the answer that the guest stays deleted, if qlop would accept it."""
    if why_manifest_stays(builder, want):
        return ways_back
    ask_for_last_backup(builder, want)
    forget = Remedy("If it was deleted on purpose: ", command("qlop", "forget", want.name), ".")
    return Remedy(ways_back, " ", forget)


def ask_for_last_backup(builder: PlanBuilder, want: DesiredGuest) -> None:
    """Let the observer read the backup that ``qlop forget`` would protect."""
    if guest := last_record(builder, want.replica):
        backup_protection.last_backup(builder, guest)


def last_record(builder: PlanBuilder, replica: ReplicaId) -> KnownGuest | None:
    """Return what the journal has of a guest that was deleted, or is a template now."""
    if guest := builder.ownership.owned.get(replica):
        return builder.inputs.history.last_known.get(guest.vmid) if guest.template else None
    gone = last_seen.vanished(builder).get(replica)
    return gone.guest if gone else None


def as_template(builder: PlanBuilder, want: DesiredGuest) -> VmId | None:
    """Return the VMID of a guest that was converted to a template, with or without its mark."""
    gone, guests = last_seen.vanished(builder).get(want.replica), builder.inputs.observed.guests
    guest = guests.get(gone.guest.vmid) if gone else builder.ownership.owned.get(want.replica)
    return guest.vmid if guest is not None and guest.template else None


def reused_vmid_hold(
    builder: PlanBuilder, want: DesiredGuest, other: ObservedGuest
) -> Held | None:
    """Return the hold of an adopted guest that was deleted, if a new guest has its VMID."""
    gone = last_seen.vanished(builder).get(want.replica)
    if gone is None or gone.guest.vmid != other.vmid or not isinstance(other.config, Known):
        return None
    deletion = gone.deletion or last_seen.deletion_of(builder, gone)
    if deletion is None:  # While qlop was stopped, the deletion may have left the recent tasks.
        builder.ask(Questions(deleted=frozenset({other.vmid})))
    is_new = deletion and deletion.at and other.config.value.hardware_id != gone.guest.hardware_id
    is_adopted = isinstance(want.source, ExistingSource)
    return why_not_recreated(builder, want) if is_new and is_adopted else None


def why_manifest_stays(builder: PlanBuilder, want: DesiredGuest) -> str:
    """Return why qlop must not remove the manifest of a missing guest, empty if it may."""
    inputs, gone = builder.inputs, last_seen.vanished(builder).get(want.replica)
    deletion = (gone.deletion or last_seen.deletion_of(builder, gone)) if gone else None
    template = as_template(builder, want)
    vmid = template or (gone.guest.vmid if gone and deletion and deletion.at else None)
    if vmid is None or not inputs.observed.complete:
        return (
            f"PVE does not show that somebody has deleted {want.name}, so the guest may still"
            " exist. If you are sure, delete its manifest yourself."
        )
    is_ordered = want.replica in builder.orders.restores or recreation(builder, want)
    if is_ordered or _coming_back(builder, want, vmid, want.name):
        return f"Somebody may be bringing {want.name} back. See `qlop explain {want.name}`."
    if len(inputs.desired.services[want.service].guests) > 1:
        return f"All guests of {want.service} have one manifest. Change its `replicas` yourself."
    own = (key for key, one in builder.replicas.items() if one[0] == want.service)
    if others := [str(key) for key in own if key != template]:
        return (
            f"The service {want.service} still has guest {', '.join(others)}, which needs the"
            " manifest. Delete that guest in PVE first."
        )
    return ""


def _unseen_text(builder: PlanBuilder, choice: own_backups.Choice) -> str:
    """Return where a better backup may be, with a space before it."""
    if choice.found is not None and choice.unseen and builder.catalogue.is_searched:
        return f" A newer one may exist: {catalogue.summary(choice.unseen)}."
    disabled = ", ".join(builder.catalogue.disabled)
    return disabled and f" More backups may exist: {disabled_text(disabled)}."


def _coming_back(builder: PlanBuilder, want: DesiredGuest, vmid: VmId, who: str) -> Held | None:
    """Return the hold of a missing guest that somebody restores, or may have restored."""
    task = builder.tasks.get(vmid)
    if task is not None and task.verb in RESTORES:
        return Held(
            reason=Hold.MISSING,
            message=f"{who} was deleted. {task.user} began to restore it at"
            f" {utc_text(task.started_at)}.",
            remedy="Wait for the restore to finish. qlop then manages the guest again.",
        )
    may_be = f"That guest may be {want.name}, restored from a backup."
    if unread := ownership.unread_at(builder.ownership, vmid, may_be):
        message = f"{who} was gone, and its VMID is in use again. {unread.message}"
        return Held(reason=Hold.MISSING, message=message, remedy=unread.remedy)
    return None


def _deletion_text(builder: PlanBuilder, gone: VanishedGuest) -> str:
    deletion = gone.deletion or last_seen.deletion_of(builder, gone)
    if deletion is None or deletion.at is None:
        noticed = utc_text(gone.since)
        return f"qlop noticed it at {noticed}; no task list shows who deleted it."
    return f"{deletion.by} deleted it at {utc_text(deletion.at)}."


def _doubt_text(listed: object, found: Judged[ObservedBackup] | None) -> str:
    if found is not None:
        return f"{found.backup.volume} may be its newest backup, but {found.doubt}."
    assert isinstance(listed, Unknown), "only a backup or a list can be in doubt"
    return f"Its backups could not be listed: {listed.reason}."


def _backup_text(data: DiskData, newest: ObservedBackup | None) -> str:
    if newest is None:
        return "No storage has a backup of it."
    lacking = ", ".join(data.missing_in(newest.volume))
    rest = f" It lacks {lacking}, which a restore leaves empty." if lacking else ""
    return f"Newest backup: {utc_text(newest.taken_at)} on storage {newest.storage}.{rest}"


def _dump_texts(
    builder: PlanBuilder, want: DesiredGuest, newest: ObservedBackup | None
) -> tuple[str, str]:
    """Return the sentences about dumps that are newer than the backup, and their remedy."""
    known, texts, can_follow = builder.inputs.verified_dumps, [], False
    for dump in (one for one in builder.inputs.desired.dumps if one.guest == want.name):
        last = known.get(dump.name)
        if dump.name not in known:
            texts.append(f" Its dumps {dump.name} were not read, and may have newer data.")
            can_follow |= not dump.is_always_plain
        elif last is not None and (newest is None or last.began_at > newest.taken_at):
            at = utc_text(last.began_at)
            texts.append(f" Its verified dump {dump.name} from {at} has newer data.")
            can_follow |= not last.is_plain
    remedy = (
        f" To also restore its dump: `qlop restore {want.name} --dumps`."
        if can_follow
        else " That command prints how to restore the dump beside the databases of the backup."
    )
    return "".join(texts), remedy if texts and newest is not None else ""


def _restore_text(
    observed: Observed, want: DesiredGuest, guest: KnownGuest, newest: ObservedBackup | None
) -> str:
    other = observed.guests.get(guest.vmid)
    if other is None and newest is None:
        return "If you have a backup elsewhere, restore it under the same VMID."
    if other is None:
        return f"To restore it: `qlop restore {want.name}`."
    if newest is None:
        return (
            f"If you have a backup elsewhere, restore it, and run `qlop claim {want.name} VMID`."
        )
    return (
        f"VMID {guest.vmid} is now used by another guest ({other.name or 'unnamed'} on"
        f" {other.node}). To restore {want.name} under a new VMID: `qlop restore {want.name}`."
    )
