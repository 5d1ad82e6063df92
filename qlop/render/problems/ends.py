"""Decide whether a problem that a status no longer has is over.

It is not always: its guest or its storage may only be out of sight.
"""

from datetime import datetime
from functools import cached_property
from typing import Final, assert_never

from qlop.features.backups.show.backups import HARMLESS
from qlop.features.risks.show import in_daemon as risks
from qlop.model.features.backups import BackupState
from qlop.model.features.survive import SurviveState
from qlop.model.status.needs import rule_of
from qlop.model.status.problem import Proof
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.status.waits import key_of
from qlop.model.subject import Subject, SubjectKind
from qlop.model.verdict import Act, Hold, held_in
from qlop.render.problems import guest_ends, space

_HIDING: Final = frozenset({
    Hold.OBSERVATION_INCOMPLETE, Hold.NO_QUORUM, Hold.NODE_OFFLINE, Hold.CONFIG_UNREAD,
    Hold.POWER_UNKNOWN, Hold.LOCKED, Hold.TASK_RUNNING, Hold.IN_FLIGHT, Hold.AMBIGUOUS,
    Hold.CLOCK_DIFFERS, Hold.SUSPENDED, Hold.FROZEN, Hold.HEALING, Hold.KEEPING,
})  # fmt: skip
"""With these holds the planner does not look for other problems of a guest."""


class Evidence:
    """What one status proves about problems that it does not contain."""

    def __init__(self, status: Status) -> None:
        self._status = status
        self._guests = guest_ends.Recoveries(status)

    @cached_property
    def _subjects(self) -> dict[str, SubjectStatus | ObjectStatus]:
        return {one.name: one for one in self._status.everything}

    @cached_property
    def _unread_backups(self) -> set[str]:
        """Return the guests whose declared backups are unknown, and their jobs."""
        status = self._status
        guests = {one.guest for one in status.backups if one.state is BackupState.UNKNOWN}
        services = {one.service for one in status.subjects if one.name in guests}
        return {*guests, *(str(Subject(SubjectKind.BACKUP_JOB, name)) for name in services)}

    @cached_property
    def _freed(self) -> dict[str, str]:
        return space.freed(self._status)

    @cached_property
    def _risks(self) -> risks.Checked:
        return risks.Checked(self._status)

    def is_void(self, key: str, name: str, proof: Proof) -> bool:
        """Return whether the subject of a problem is gone. That has resolved nothing."""
        status = self._status
        if proof in guest_ends.PROOFS:
            return status.is_read and self._guests.has_recovered(key, name, proof) is False
        if proof is Proof.POOL:
            return status.is_read and not any(
                name.endswith(f"@{one.name}") for one in status.nodes
            )
        if proof is Proof.COPY:
            return status.is_read and name not in self._subjects
        if not (status.is_read and all(node.online for node in status.nodes)):
            return False
        if proof is Proof.STORAGE:
            return all(one.storage != name for one in status.usage.storages)
        return proof is Proof.RISK and self._risks.is_gone(key)

    def has_ended(self, key: str, name: str, proof: Proof, since: datetime) -> bool:  # noqa: C901, PLR0912 - a case for each proof
        """Return whether the problem of a subject has certainly ended. It began at ``since``."""
        status = self._status
        if not status.is_read:
            return proof is Proof.NONE
        match proof:
            case Proof.NONE | Proof.CLUSTER | Proof.POOL:
                return True
            case Proof.WORKING | Proof.WATCHED | Proof.UNLOCKED | Proof.NODE:
                return self._guests.has_recovered(key, name, proof) is True
            case Proof.ROUTE:
                return name not in self._subjects or self._subjects[name].is_ready
            case Proof.VERDICT | Proof.COPY:
                if name in self._unread_backups and not key.startswith(("approval/", "by-hand/")):
                    return False  # The planner does not ask a storage that is off.
                return name not in self._subjects or _is_settled(self._subjects[name], key)
            case Proof.BACKUP:
                return all(one.state in HARMLESS for one in status.backups if one.guest == name)
            case Proof.GATEWAY:
                return all(one.is_working for one in status.gateways if one.guest == name)
            case Proof.SURVIVE:
                states = {one.state for one in status.survive if one.guest == name}
                return states <= {SurviveState.READY}
            case Proof.DUMP:
                times = (one.verified_at for one in status.dumps if one.name == name)
                return all(at is not None and at >= since for at in times)
            case Proof.RISK:
                return self._risks.is_checked(key)
            case Proof.SPACE:
                return key in self._freed
            case Proof.STORAGE | Proof.NODES:
                return all(node.online for node in status.nodes)
            case _ as never:
                assert_never(never)


def _is_settled(subject: SubjectStatus | ObjectStatus, key: str) -> bool:
    held = held_in(subject.verdict)
    if held is None or isinstance(subject.verdict, Act):
        return not isinstance(subject.verdict, Act)
    # After a restart of qlop, a wait that was late looks new.
    may_be_same = key == key_of(subject) and rule_of(held).patience is not None
    return held.reason not in _HIDING and not may_be_same
