"""Protect the backups that restore tests have proven best, and the last one with a disk.

Newer backups may be damaged without anybody knowing it, or lack the data of a disk. PVE never
deletes a protected backup.
"""

from dataclasses import replace
from datetime import datetime

from qlop.features.backups.plan import refusals
from qlop.model.action import expect
from qlop.model.action.action import ProtectBackup
from qlop.model.archives.archives import Archive
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.restore_tests import RestoreTested
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.works import Works, result_of
from qlop.model.ids import StorageId
from qlop.model.observed.last_known import ALL_DISKS, OTHER_DISKS
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan import copy_checks
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.data.disk_data import DiskData

_DISKS = {ALL_DISKS: "the guest that was given up", OTHER_DISKS: "a volume that the guest had"}


def plan_last_backups(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the protection of backups with data that newer ones lack. Only a person ends it."""
    found = DiskData(builder, want).last_backups(guest)
    steps, warnings = (
        [],
        [
            f"The last backup of a disk may not be protected, because {doubt}."
            " Repair the storage, or protect that backup in PVE."
            for doubt in found.unreadable
        ],
    )
    for backup, slot in found.unprotected:
        step = replace(
            protection_step(want, guest, have, backup, protected=True),
            reason=f"newer backups lack the data of {_DISKS.get(slot, slot)}",
            expects=expect.PROTECTED.of("lasting"),
        )
        if refusals.last_error(builder, step):
            warnings.append(_unprotected(builder, step, backup, "The last backup of a disk"))
        if not refusals.is_paused(builder, step):
            steps.append(step)
    return Proposal(steps=tuple(steps), warnings=tuple(warnings[:1]))


def _unprotected(builder: PlanBuilder, step: ProposedAction, backup: Archive, which: str) -> str:
    """Return the warning for a backup whose protection has failed."""
    error = refusals.last_error(builder, step)
    remedy = refusals.remedy(error, backup.storage, "Protect this backup in PVE.")
    return (
        f"{which}, {backup.volume}, is not protected, so a retention may delete it."
        f" PVE says: {error}. {remedy}"
    )


def plan_protection(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the protection of the proven backup, and then the end of earlier protections.

    A backup stays protected if a person has protected it, or if it may be better. If the new
    protection fails, the earlier ones stay, unless they are in its way: PVE limits their number.
    """
    proven = _best_proven(builder, want, guest)
    if proven is None:
        return Proposal()
    steps = []
    warnings = []
    must_stay = DiskData(builder, want).last_backups(guest).until is not None
    if not proven.is_protected:
        step = protection_step(want, guest, have, proven, protected=True)
        steps.append(step)
        if error := refusals.last_error(builder, step):
            warnings.append(_unprotected(builder, step, proven, "The tested backup"))
            must_stay |= refusals.LIMIT.search(error) is None
    for other in sorted(replaceable(builder, want, guest)):
        earlier = _find(builder, guest, other)
        if earlier is not None and earlier.is_protected and not must_stay:
            steps.append(protection_step(want, guest, have, earlier, protected=False))
    # A failed change of a protection is no reason to hold the guest.
    ready = tuple(one for one in steps if not refusals.is_paused(builder, one))
    return Proposal(steps=ready, warnings=tuple(warnings))


def replaceable(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> set[str]:
    """Return the backups that qlop has protected, and that no restore test needs any more."""
    history = builder.inputs.history
    passed = copy_checks.passed_by_backup(history.restore_tests.get(want.replica, ()))
    own = set(history.protected_backups.get(want.replica, ()))
    proven = _best_proven(builder, want, guest)
    if proven is None:
        return own - passed.keys()

    earlier = own - {proven.volume}
    if copy_checks.leaves_doubt(passed[proven.volume]):
        if _may_be_broken(builder, want, guest):
            return own - passed.keys()  # Its newest backup probably has the same fault.
        # The application may have been dead in each later test, so the first backup stays too.
        listed = (_find(builder, guest, volume) for volume in earlier & passed.keys())
        protected = [backup for backup in listed if backup is not None and backup.is_protected]
        if protected:
            earlier.remove(min(protected, key=lambda backup: backup.taken_at).volume)
    return {
        volume
        for volume in earlier
        if copy_checks.replaces(passed[proven.volume], passed.get(volume, ()))
    }


def _may_be_broken(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether the guest itself fails its checks, or has no result yet."""
    checks = builder.inputs.desired.services[want.service].all_checks
    result = result_of(checks, builder.inputs.observed.whole_health(guest.vmid))
    return want.power is Power.RUNNING and result.works in {Works.NO, Works.NOT_YET}


def _best_proven(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Archive | None:
    """Return the newest backup in which an application has answered, or else that has passed."""
    history = builder.inputs.history
    archives = builder.inputs.observed.archives
    passed = [test for test in history.restore_tests.get(want.replica, ()) if test.backup_works]
    if passed:
        builder.ask(Questions(archives=True))
    if not passed or archives is None:
        return None
    own = history.protected_backups.get(want.replica, frozenset())
    newest = max(test.taken_at for test in passed)
    not_before = min(test.taken_at for test in passed)
    for test in sorted(passed, key=_rank, reverse=True):
        if test.taken_at < not_before:
            continue
        backup = _find(builder, guest, test.backup)
        if backup is None:
            listed = archives.of(guest.vmid, guest.kind, StorageId(test.backup.partition(":")[0]))
            if not isinstance(listed, Known):  # It may still exist, so no older one takes over.
                not_before = test.taken_at
        elif backup.volume in own and not backup.is_protected and test.taken_at < newest:
            not_before = test.taken_at  # A person has ended its protection.
        elif backup.is_usable:
            return backup
    return None


def _rank(test: RestoreTested) -> tuple[bool, datetime]:
    return test.proof is not None and test.proof.has_application, test.taken_at


def _find(builder: PlanBuilder, guest: ObservedGuest, volume: str) -> Archive | None:
    archives = builder.inputs.observed.archives
    if archives is None or not volume:
        return None
    listed = archives.of(guest.vmid, guest.kind, StorageId(volume.partition(":")[0]))
    found = listed.value if isinstance(listed, Known) else ()
    return next((backup for backup in found if backup.volume == volume), None)


def protection_step(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    backup: Archive,
    *,
    protected: bool,
) -> ProposedAction:
    """Return the action that protects a backup, or ends its protection."""
    action = ProtectBackup(
        **on_guest(want.name, guest), volume=backup.volume, holder=backup.node, protected=protected
    )
    return ProposedAction(
        action=action,
        reason="a restore test has proven this backup"
        if protected
        else "a restore test has proven a newer backup",
        impact=Impact.NONE,
        precondition=precondition_of(have),
    )
