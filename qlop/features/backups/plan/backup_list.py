"""List all backups of a guest, and say of each whether it counts."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from qlop.model.archives.archives import Archive, guest_name_in, refused_in
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import GuestBackups, ListedBackup
from qlop.model.features.restore_tests import RestoreTested
from qlop.model.ids import StorageId
from qlop.model.observed.state import name_in
from qlop.model.plan import copy_checks
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.rules.adoption import lost_mark
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.judged_backup import FUTURE, Judged, by_hardware
from qlop.rules.existence import deleted_guests
from qlop.rules.existence.own_backups import OwnBackups
from qlop.rules.new_vmid import exposed_backups, old_archives
from qlop.rules.ownership.catalogue import summary


def judged(builder: PlanBuilder, plan: Plan, want: DesiredGuest) -> list[Judged[Archive]] | None:
    """Return the backups of a guest, the best one for a restore first. None if it never existed."""
    own = OwnBackups(builder, want)
    if own.line:
        return own.archives()
    # The guest is not adopted yet, or can't be read.
    verdict, observed = plan.verdicts.get(want.name), builder.inputs.observed
    guest = observed.guests.get(verdict.vmid) if verdict and verdict.vmid is not None else None
    if guest is None:
        return None
    return own.preferred(by_hardware(builder.inputs, guest, builder.cluster_names))


def _with_other_guests(inputs: PlanInput, plan: Plan, want: DesiredGuest) -> list[Judged[Archive]]:
    """Return also the backups of deleted guests that only the catalogue knows."""
    builder = PlanBuilder(inputs)
    deleted_guests.add_unrecorded(builder)
    own = OwnBackups(builder, want).with_other_guests()
    return own.archives() if own.line else judged(builder, plan, want) or []


def _unreadable(inputs: PlanInput, want: DesiredGuest, found: list[Judged[Archive]]) -> list[str]:
    """Return what may be backups of a guest under other VMIDs, and could not be read."""
    catalogue, listed = PlanBuilder(inputs).catalogue, {one.backup.volume for one in found}
    newest = max((one.backup.taken_at for one in found if one.counts), default=None)
    doubts = [text for one, text in catalogue.doubts(want, newest) if one.volume not in listed]
    return [
        *catalogue.unanswered,
        *(() if newest else catalogue.unlisted),
        *([summary(doubts)] if doubts else []),
    ]


def unread_storages(builder: PlanBuilder, want: DesiredGuest) -> tuple[StorageId, ...]:
    """Return the storages that may have backups of a guest, and do not answer."""
    inputs = builder.inputs
    archives, policy = inputs.observed.archives, inputs.desired.services[want.service].backup
    lists = archives.on_storage if archives is not None else {}
    names = {*lists, *([policy.storage] if policy else [])}
    if archives is not None and archives.single and (vmids := OwnBackups(builder, want).vmids):
        names -= {name for name, found in archives.single.items() if vmids <= found.keys()}
    return tuple(sorted(name for name in names if not isinstance(lists.get(name), Known)))


def hidden_by_pve(inputs: PlanInput, plan: Plan, want: DesiredGuest) -> str:
    """Return why PVE's lists lack the backups of a guest, empty if the token may see them."""
    rights, verdict = inputs.observed.own_rights, plan.verdicts.get(want.name)
    archives, policy = inputs.observed.archives, inputs.desired.services[want.service].backup
    names = [policy.storage] if policy else sorted(archives.on_storage if archives else ())
    if rights is None or verdict is None or verdict.vmid is None or not names:
        return ""
    if any(rights.sees_backups(verdict.vmid, name) for name in names):
        return ""
    return "the API token may not list backups; see `qlop doctor`"


def questions(inputs: PlanInput, plan: Plan, want: DesiredGuest) -> Questions:
    """Return what has to be read to know of each backup of a guest whether it counts."""
    usable = [one for one in _with_other_guests(inputs, plan, want) if one.backup.is_usable]
    default = next((one for one in usable if one.counts), None)
    volumes = frozenset(one.backup.volume for one in usable if one.doubt or one is default)
    return Questions(archives=True, vmid_uses=True, archived=True, backup_contents=volumes)


def to_search(inputs: PlanInput, wants: Sequence[DesiredGuest]) -> Callable[[Archive], bool]:
    """Return whether a backup may be of a guest of these replicas that the journal does not know.

    While they exist, that is ruled out for the VMID of a guest which PVE has never freed, unless
    the notes say otherwise.
    """
    observed = inputs.observed
    owned = PlanBuilder(inputs).ownership.owned
    reused = observed.reused_vmids
    if not isinstance(reused, Known) or any(want.replica not in owned for want in wants):
        return lambda _: True
    never_freed = observed.guests.keys() - reused.value.keys()
    names = {want.name for want in wants} | {name_in(want.options) for want in wants}
    names.discard("")
    return lambda backup: backup.vmid not in never_freed or guest_name_in(backup.notes) in names


def backups_of(inputs: PlanInput, plan: Plan, want: DesiredGuest) -> GuestBackups:
    """Return all backups of the guests that a replica has had, the newest first."""
    found = _with_other_guests(inputs, plan, want)
    usable = (one for one in found if one.backup.is_usable or one.backup.lacks_key)
    best = next((one for one in usable if not one.refusal or one.refusal == FUTURE), None)
    tests = inputs.history.restore_tests.get(want.replica, ())
    results = {test.backup: copy_checks.as_proven(test, inputs.desired) for test in tests}
    rows = (
        replace(
            listed(one),
            is_default=one is best and one.is_restorable,
            restore_test=results.get(one.backup.volume),
            why_protected=_why_protected(tests, one.backup),
        )
        for one in found
    )
    builder = PlanBuilder(inputs)
    disabled = builder.catalogue.disabled
    return GuestBackups(
        guest=want.name,
        backups=tuple(sorted(rows, key=lambda one: (one.taken_at, one.volume), reverse=True)),
        unread=tuple(sorted({*unread_storages(builder, want), *disabled})),
        disabled=disabled,
        refused=refused_in(inputs.observed.archives),
        unreadable=tuple(_unreadable(inputs, want, found)),
        hidden=hidden_by_pve(inputs, plan, want),
        hint=_hint(PlanBuilder(inputs), want, has_backups=bool(found)),
        cleanup=tuple(
            map(old_archives.deletion_command, old_archives.surplus(PlanBuilder(inputs), want))
        ),
    )


def _why_protected(tests: Sequence[RestoreTested], backup: Archive) -> str:
    """Return why a backup is still protected although newer ones have passed a test."""
    passed = copy_checks.passed_by_backup(tests)
    own = passed.get(backup.volume, ())
    newer = [others for others in passed.values() if own and others[0].taken_at > own[0].taken_at]
    if not (newer and backup.is_protected):
        return ""
    if not any(copy_checks.replaces(others, own) for others in newer):
        return "no newer backup has passed the same checks"
    if all(map(copy_checks.leaves_doubt, newer)):
        return "no newer test has proven the application"
    return ""


def listed(backup: Judged[Archive]) -> ListedBackup:
    """Return a backup as a row of a list, without what only a managed guest has."""
    archive = backup.backup
    return ListedBackup(
        taken_at=archive.taken_at,
        vmid=backup.vmid,
        volume=archive.volume,
        size_bytes=archive.size_bytes,
        is_protected=archive.is_protected,
        counts=backup.is_restorable,
        reason=backup.refusal or backup.damage or backup.doubt,
        is_in_doubt=not backup.refusal and archive.is_usable and bool(backup.doubt),
        is_default=False,
        restore_test=None,
    )


def _hint(builder: PlanBuilder, want: DesiredGuest, *, has_backups: bool) -> str:
    if lost := lost_mark.hold(builder, want):
        return f"{lost.message} {lost.remedy}"
    if has_backups:
        return exposed_backups.offer(builder, want)
    return deleted_guests.rename_hint(builder, want)
