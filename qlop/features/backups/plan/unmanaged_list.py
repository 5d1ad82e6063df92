"""List the backups of a guest without a manifest."""

from qlop.features.backups.plan import backup_list, holdings
from qlop.model.archives.archives import refused_in
from qlop.model.features.backups import BackupStatus, GuestBackups
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_text
from qlop.rules.data.judged_backup import by_hardware


def questions(inputs: PlanInput, guest: ObservedGuest) -> Questions:
    """Return what has to be read to know which backups are of this guest."""
    backups = [judged.backup for judged in by_hardware(inputs, guest)]
    volumes = frozenset(backup.volume for backup in backups if backup.is_usable)
    return Questions(archives=True, reused_vmids=True, backup_contents=volumes)


def backups_of(
    inputs: PlanInput, guest: ObservedGuest, known: BackupStatus | None
) -> GuestBackups:
    """Return all backups with the VMID of a guest. ``known`` is from its record."""
    inputs = holdings.for_status(inputs)
    observed = inputs.observed
    lists = observed.archives.on_storage if observed.archives else {}
    unread = {name for name, listed in lists.items() if not isinstance(listed, Known)}

    hidden = hint = ""
    rights = observed.own_rights
    if rights is None or not all(rights.sees_backups(guest.vmid, name) for name in lists):
        hidden = "the API token may not list backups"
        hint = newest_text(known)

    return GuestBackups(
        guest=GuestName(f"{guest.name or 'unnamed'} ({guest.vmid})"),
        backups=tuple(map(backup_list.listed, by_hardware(inputs, guest))),
        unread=tuple(sorted({*unread, *observed.disabled})),
        disabled=tuple(sorted(observed.disabled)),
        refused=refused_in(observed.archives),
        hidden=hidden,
        hint=hint,
    )


def newest_text(known: BackupStatus | None) -> str:
    """Return the only backup that a token which may not list them learns of, empty without one."""
    if known is None or known.newest_at is None:
        return ""
    return f"The newest known backup is from {utc_text(known.newest_at)}, on {known.storage}."
