"""Decide whether a problem that a status no longer has is over.

It is not always: its guest or its storage may only be out of sight.
"""

from datetime import datetime
from functools import cached_property
from typing import assert_never

from qlop.features.backups.show.backups import HARMLESS
from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.bugs import Hides
from qlop.model.features.backups import BackupState
from qlop.model.features.drain import DrainState
from qlop.model.features.restore_tests import RESTORE_TEST_FAILED, RESTORE_TEST_NOT_VERIFIED
from qlop.model.features.risks import RiskKind
from qlop.model.features.survive import SurviveState
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import ActionId, NodeName, VmId
from qlop.model.messages.finding import Severity
from qlop.model.reading import Known
from qlop.model.status.outage import Cause
from qlop.model.status.problem import DOWN, Proof
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.subject import Subject, SubjectKind
from qlop.model.verdict import Hold, held_in
from qlop.reporting.problems import bugs, guest_ends, hold_ends, orders, snapshots, space
from qlop.watch.risks.show import in_daemon as risks

_AFTER_MOUNT_CHECK = frozenset({Hold.RUN_FAILED, Hold.NO_CAPACITY})
"""The holds that file systems get only if no missing mount waits for an answer."""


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
    def _freed(self) -> set[str]:
        return space.freed(self._status)

    @cached_property
    def _risks(self) -> risks.Checked:
        return risks.Checked(self._status)

    @cached_property
    def _online(self) -> dict[str, bool]:
        return {node.name: node.online for node in self._status.nodes}

    @cached_property
    def _has_errors(self) -> bool:
        return any(finding.severity is Severity.ERROR for finding in self._status.findings)

    @cached_property
    def sees_everything(self) -> bool:
        """Return whether no offline node, missing read or invalid manifest can hide a warning."""
        status = self._status
        if not status.is_read or status.gaps or status.unknown or self._has_errors:
            return False
        if self._unread_backups or not risks.is_complete(status):
            return False
        return all(self._online.values())

    def has_checked(self, risk: str) -> bool:
        """Return whether a problem of this kind would be in the status, also without a memory."""
        report = self._status.protections
        pending = [seen.protection for seen in report.breakages.values() if not seen.is_confirmed]
        pending += [spot.protection for spot in report.blind_spots]
        if report.is_reading or risk in {protection.value for protection in pending}:
            return False
        return self.sees_everything

    def is_unchecked(self, key: str) -> bool:
        """Return whether a problem may be missing only because of a bug."""
        status = self._status
        return bool(status.bugs and status.hiding_parts) and key not in status.checked_keys

    def _can_see_recovery(self, key: str, proof: Proof) -> bool:
        """Return whether the end of an outage shows without the parts that fail."""
        if any(part.hides is Hides.OUTAGES for part in self._status.hiding_parts):
            return False
        seen_directly = {Proof.CLUSTER, Proof.NODE, Proof.NETWORK, Proof.WORKING, Proof.WATCHED}
        return key.startswith(DOWN) and proof in seen_directly

    def is_void(self, key: str, name: str, proof: Proof) -> bool:
        """Return whether the subject of a problem is gone. That has resolved nothing."""
        if self.is_unchecked(key):
            return False
        return self._status.is_read and self._is_gone(key, name, proof)

    def has_ended(self, key: str, name: str, proof: Proof, since: datetime) -> bool:
        """Return whether the problem of a subject has certainly ended. It began at ``since``."""
        if key == bugs.CYCLE_KEY:
            return not self._status.lacks_plan
        if self.is_unchecked(key) and not self._can_see_recovery(key, proof):
            return False
        if not self._status.is_read:
            return proof is Proof.NONE
        return not self._is_gone(key, name, proof) and self._is_proven(key, name, proof, since)

    def _is_gone(self, key: str, name: str, proof: Proof) -> bool:
        status = self._status
        match proof:
            case (
                Proof.WORKING
                | Proof.WATCHED
                | Proof.UNLOCKED
                | Proof.NODE
                | Proof.NETWORK
                | Proof.CERTIFICATE
            ):
                return self._guests.has_recovered(key, name, proof) is False
            case Proof.SNAPSHOT:
                return key.startswith(snapshots.FAILED) and snapshots.is_decided(status, key)
            case Proof.POOL:
                return name.rpartition("@")[2] not in self._online
            case Proof.COPY | Proof.ROUTE:
                return name not in self._subjects
            case Proof.VERDICT:
                return self._was_given_up(key, name)
            case Proof.SAVED | Proof.TESTED:
                return not self._declared(name)
            case Proof.BACKUP:
                states = {backups.state for backups in status.backups if backups.guest == name}
                if key.startswith("backup-key/"):  # Undeclared backups need their key too.
                    return not states
                return states <= {BackupState.UNDECLARED}
            case Proof.GATEWAY:
                return all(gateway.guest != name for gateway in status.gateways)
            case Proof.SURVIVE:
                return all(promise.guest != name for promise in status.survive)
            case Proof.DUMP:
                return all(dump.name != name for dump in status.dumps)
            case Proof.NEXT_START | Proof.HA_RULE:
                return _vmid_in(key) not in status.guests
            case Proof.NODE_BACK:
                return _node_in(key) not in self._online
            case Proof.NODE_AWAY:
                return self._online.get(_node_in(key), True)
            case Proof.STORAGE:
                is_listed = any(usage.storage == name for usage in status.usage.storages)
                return all(self._online.values()) and not is_listed
            case Proof.RISK:
                return all(self._online.values()) and self._risks.is_gone(key)
            case Proof.DRAIN:
                return name not in self._online
            case Proof.SPACE:
                return space.is_unmounted(status, key, name)
            case Proof.PROTECTION:
                report = status.protections
                return not (report.is_reading or key in report.breakages or key in report.mended)
            case Proof.CLUSTER:
                return key.startswith(orders.FAILED)
            case Proof.NONE | Proof.NODES | Proof.MANIFESTS | Proof.JOBS | Proof.NEVER:
                return False
            case _ as never:
                assert_never(never)

    def _is_proven(self, key: str, name: str, proof: Proof, since: datetime) -> bool:
        status = self._status
        match proof:
            case Proof.NONE | Proof.NODE_AWAY:
                return True
            case Proof.POOL:
                pool, _, node = name.rpartition("@")
                return status.seen.pool_healths.get(NodeName(node), {}).get(pool) == "ONLINE"
            case Proof.SNAPSHOT:
                return snapshots.is_decided(status, key)
            case Proof.NEVER:
                return False
            case Proof.CLUSTER:
                return not key.endswith(Cause.NO_GUEST_ANSWERS.value) or self._has_answers()
            case (
                Proof.WORKING
                | Proof.WATCHED
                | Proof.UNLOCKED
                | Proof.NODE
                | Proof.NETWORK
                | Proof.CERTIFICATE
            ):
                return self._guests.has_recovered(key, name, proof) is True
            case Proof.ROUTE:
                return self._subjects[name].is_ready
            case Proof.VERDICT | Proof.COPY:
                return self._is_settled(key, name)
            case Proof.BACKUP:
                own = [backups for backups in status.backups if backups.guest == name]
                return all(backups.state in HARMLESS and not backups.is_unread for backups in own)
            case Proof.GATEWAY:
                return all(one.is_working for one in status.gateways if one.guest == name)
            case Proof.SURVIVE:
                states = {one.state for one in status.survive if one.guest == name}
                return states == {SurviveState.READY}
            case Proof.DUMP:
                times = (one.verified_at for one in status.dumps if one.name == name)
                return all(at is not None and at >= since for at in times)
            case Proof.RISK:
                return self._risks.is_checked(key)
            case Proof.SPACE:
                return key in self._freed
            case Proof.PROTECTION:
                return key in status.protections.mended
            case Proof.STORAGE | Proof.NODES:
                return all(self._online.values())
            case Proof.HA_RULE:
                return all(self._online.values()) and bool(status.node_failures)
            case Proof.NODE_BACK:
                return self._online[_node_in(key)]
            case Proof.NEXT_START:
                return self._is_seen_running(_vmid_in(key))
            case Proof.SAVED:
                return all(map(self._is_saved, self._declared(name)))
            case Proof.JOBS:
                report = status.risks
                return not (
                    report is None or report.unread or report.guests_with(RiskKind.JOB_UNKNOWN)
                )
            case Proof.TESTED:
                # A test that could not run ends the warning, and says nothing about the backup.
                failed = {test.name for test in status.restore_tests if not test.backup_works}
                is_of_restore = key.startswith((RESTORE_TEST_FAILED, RESTORE_TEST_NOT_VERIFIED))
                return not (is_of_restore and name in failed)
            case Proof.MANIFESTS:
                return not self._has_errors
            case Proof.DRAIN:
                drains = [drain.state for drain in status.drains if drain.node == name]
                return DrainState.UNKNOWN not in drains
            case _ as never:
                assert_never(never)

    def _declared(self, name: str) -> list[SubjectStatus]:
        """Return the guests of the manifests that have this name, or belong to this service."""
        named = [guest for guest in self._status.subjects if name in {guest.name, guest.service}]
        return [guest for guest in named if not (guest.orphan or guest.is_kept)]

    def _was_given_up(self, key: str, name: str) -> bool:
        """Return whether a guest has left the manifests with its problem, or was renamed."""
        if key.startswith("approval/"):  # The approved action may have been its deletion.
            return False
        subject = self._subjects.get(name)
        if subject is None:
            return "/" not in name  # Some objects are listed only while they are held.
        held = held_in(subject.verdict)
        return held is not None and held.reason in {Hold.ORPHANED, Hold.TOMBSTONED}

    def _is_settled(self, key: str, name: str) -> bool:
        if name in self._unread_backups and not key.startswith(hold_ends.QUESTIONS):
            return False  # The planner does not ask a storage that is off.
        disks = self._subjects.get(str(Subject(SubjectKind.FILE_SYSTEMS, name)))
        request = ActionId(key.removeprefix("approval/"))
        if disks is not None and does(request, Verb.GROW_FILE_SYSTEMS, name):
            # The request is also gone while the agent is silent, or the VM boots.
            held = held_in(disks.verdict)
            return disks.is_ready or (held is not None and held.reason in _AFTER_MOUNT_CHECK)
        return name not in self._subjects or hold_ends.is_settled(self._subjects[name], key)

    def _has_answers(self) -> bool:
        """Return whether a health check has a result. After a restart of qlop, none has one."""
        checked = [guest.health for guest in self._status.subjects if guest.has_checks]
        checked += self._status.other_health.values()
        conditions = {health.condition for health in checked if health}
        return not checked or bool(conditions - {Condition.UNKNOWN})

    def _is_seen_running(self, vmid: VmId) -> bool:
        """Return whether the next start of a guest was checked. A new daemon skips stopped guests."""
        guest = self._status.guests[vmid]
        is_read = isinstance(guest.config, Known) and self._online.get(guest.node, False)
        return is_read and guest.power is Power.RUNNING

    def _is_saved(self, guest: SubjectStatus) -> bool:
        if guest.vmid is None or guest.name in self._unread_backups:
            return False
        return self._risks.is_checked(f"saved/{guest.vmid}")


def _vmid_in(key: str) -> VmId:
    return VmId(int(key.split("/")[1]))


def _node_in(key: str) -> str:
    return key.rpartition("/")[2]
