"""Protect the newest backup that a restore test has proven, and the last one with a disk.

Newer backups may be damaged without anybody knowing it, or lack the data of a disk. PVE never
deletes a protected backup.
"""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal, on_guest, precondition_of
from qlop.guests.data.disk_data import DiskData
from qlop.model.action import expect
from qlop.model.action.action import ProtectBackup
from qlop.model.action.action_id import action_id
from qlop.model.archives import Archive
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.restore_tests import TestResult
from qlop.model.guest.impact import Impact
from qlop.model.history.records import History
from qlop.model.ids import ReplicaId, StorageId
from qlop.model.observed.last_known import ALL_DISKS, OTHER_DISKS
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known

_DISKS = {ALL_DISKS: "the guest that was given up", OTHER_DISKS: "a volume that the guest had"}


def proven_archive(history: History, replica: ReplicaId) -> str:
    """Return the newest backup of a guest that has passed a restore test, empty if none has."""
    passed = [
        test for test in history.restore_tests.get(replica, ()) if test.result is TestResult.PASSED
    ]
    return max(passed, key=lambda test: test.taken_at).backup if passed else ""


def plan_last_backups(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the protection of backups with data that newer ones lack. Only a person ends it."""
    found = DiskData(builder, want).last_backups(guest)
    steps, doubts = [], [*found.unreadable]
    for backup, slot in found.unprotected:
        step = replace(
            protection_step(want, guest, have, backup, protected=True),
            reason=f"newer backups lack the data of {_DISKS.get(slot, slot)}",
            expects=expect.PROTECTED.of("lasting"),
        )
        if held := builder.backoff_hold(action_id(step.action)):
            doubts.append(f"{backup.volume} could not be protected. {held.message.rstrip('.')}")
        else:
            steps.append(step)
    warnings = (
        f"The last backup of a disk may not be protected, because {doubt}."
        " Repair the storage, or protect or delete that backup in PVE."
        for doubt in doubts[:1]
    )
    return Proposal(steps=tuple(steps), warnings=tuple(warnings))


def plan_protection(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> tuple[ProposedAction, ...]:
    """Return the protection of the proven backup, and then the end of earlier protections.

    Backups that a person has protected stay protected.
    """
    replica, history = want.replica, builder.source.history
    volume = proven_archive(history, replica)
    if volume:
        builder.ask(Questions(archives=True))
    proven = _find(builder, guest, volume)
    if proven is None:
        return ()
    steps, is_at_risk = [], DiskData(builder, want).last_backups(guest).until is not None
    if not proven.is_protected:
        steps.append(protection_step(want, guest, have, proven, protected=True))
    for other in sorted(history.protected_backups.get(replica, frozenset()) - {proven.volume}):
        earlier = _find(builder, guest, other)
        if earlier is not None and earlier.is_protected and not is_at_risk:
            steps.append(protection_step(want, guest, have, earlier, protected=False))
    return tuple(steps)


def _find(builder: PlanBuilder, guest: ObservedGuest, volume: str) -> Archive | None:
    archives = builder.source.observed.archives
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
