"""Protect the newest backup that a restore test has proven, until the next one is proven.

Newer backups may be damaged without anybody knowing it. PVE never deletes a protected backup.
"""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import on_guest, precondition_of
from qlop.model.action.action import ProtectBackup
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.impact import Impact
from qlop.model.history.records import History
from qlop.model.history.restore_tests import TestResult
from qlop.model.ids import ReplicaId, StorageId
from qlop.model.observed.backups import Archive
from qlop.model.observed.reading import Known
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions


def proven_archive(history: History, replica: ReplicaId) -> str:
    """Return the newest backup of a guest that has passed a restore test, empty if none has."""
    passed = [
        test for test in history.restore_tests.get(replica, ()) if test.result is TestResult.PASSED
    ]
    return max(passed, key=lambda test: test.taken_at).backup if passed else ""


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
    steps = []
    if not proven.is_protected:
        steps.append(_step(want, guest, have, proven, protected=True))
    for other in sorted(history.protected_backups.get(replica, frozenset()) - {proven.volume}):
        earlier = _find(builder, guest, other)
        if earlier is not None and earlier.is_protected:
            steps.append(_step(want, guest, have, earlier, protected=False))
    return tuple(steps)


def _find(builder: PlanBuilder, guest: ObservedGuest, volume: str) -> Archive | None:
    archives = builder.source.observed.archives
    if archives is None or not volume:
        return None
    listed = archives.of(guest.vmid, guest.kind, StorageId(volume.partition(":")[0]))
    found = listed.value if isinstance(listed, Known) else ()
    return next((backup for backup in found if backup.volume == volume), None)


def _step(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    backup: Archive,
    *,
    protected: bool,
) -> ProposedAction:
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
