"""Make a problem of each risk that could lose the data of a guest."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import replace
from functools import lru_cache
from typing import Final, override

from qlop.features.backups.show.backups import is_hidden_by_bug
from qlop.model.features.backups import FORMER_SHARED_STORAGE, BackupState, shared_storage_warning
from qlop.model.features.protections.backup_causes import backup_causes
from qlop.model.features.risks import GuestAtRisk, Risk, RiskKind, RiskReport
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import after_colon, first_names
from qlop.model.status.needs import Need, need_of
from qlop.model.status.problem import Problem, Problems, Proof
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic
from qlop.model.status.waits import UnreadBackups, need_in
from qlop.model.text.gauge import single

_UNREAD: Final = frozenset({RiskKind.BACKUP_UNKNOWN, RiskKind.JOB_UNKNOWN, RiskKind.UNREAD})
_IN_BACKUP_STATE: Final = frozenset(
    {RiskKind.NO_RECENT_BACKUP, RiskKind.KEY_MISSING, RiskKind.DAMAGED, RiskKind.BACKUP_UNKNOWN}
)
"""If a manifest declares the backups, their state is the problem."""
_SAME_CAUSE: Final = {
    RiskKind.KEY_MISSING: RiskKind.KEY_MISSING,
    RiskKind.DAMAGED: RiskKind.DAMAGED,
    RiskKind.BESIDE_BACKUP: RiskKind.SAME_NODE,
}
"""While a guest has the first risk, the second is not resolved, although a commit may have given
its problem another code."""
_AFTER_FAILED_RUN: Final = frozenset(
    {
        RiskKind.NO_RECENT_BACKUP,
        RiskKind.JOB_WITHOUT_BACKUP,
        RiskKind.BACKUP_UNKNOWN,
        RiskKind.STOPPED_WITHOUT_BACKUP,
    }
)
_ABOUT_JOB: Final = frozenset({RiskKind.NO_RECENT_BACKUP, RiskKind.NO_JOB})
_OF_SERVER: Final = "backup-server/"
SEE_COMMANDS: Final = Remedy(
    'The commands are under "Are we safe?" in ', command("qlop", "status", "--all"), "."
)


class _Same:
    """A report that is equal only to itself, so that a cache does not compare its guests."""

    def __init__(self, report: RiskReport) -> None:
        self.report = report

    @override
    def __hash__(self) -> int:
        return id(self.report)

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Same) and other.report is self.report


def problems(status: Status) -> tuple[Problem, ...]:
    """Return the risks that need a person, or may soon. "Are we safe?" has the other ones too."""
    if status.risks is None:
        return ()
    declared = frozenset(
        one.guest for one in status.backups if one.state is not BackupState.UNDECLARED
    )
    is_blind = need_in(status, UnreadBackups()) is Need.PERSON
    of_guests = _problems(_Same(status.risks), declared, is_blind=is_blind)
    if causes := backup_causes(status.protections):
        of_guests = tuple(_with_causes(problem, causes) for problem in of_guests)
    return (*_of_servers(status.risks), *of_guests, *_beside_declared_backups(status))


def _beside_declared_backups(status: Status) -> Problems:
    """Yield the guests with a disk on ``backup.storage``. Without that key, they have the same risk."""
    storages = {
        found.guest: found.shared_storage for found in status.backups if found.shared_storage
    }
    code = RiskKind.BESIDE_BACKUP.value
    for guest in status.subjects:
        if guest.name not in storages:
            continue
        storage = storages[guest.name]
        message, remedy = shared_storage_warning(storage)
        yield Problem(
            key=f"risk/{guest.vmid}/{code}",
            former_keys=(f"warning/{FORMER_SHARED_STORAGE}/{guest.service}",),
            code=code,
            subjects=(guest.name,),
            title=f"{guest.name}: disks and backups are both on storage {storage}.",
            message=message,
            remedy=remedy,
            topic=Topic.BACKUPS,
            proof=Proof.RISK,
            risk=code,
            accepted_as=f"{guest.name} ({guest.vmid})",
            other_names=(guest.service, str(guest.vmid)),
        )


def _with_causes(problem: Problem, causes: Mapping[VmId, tuple[str, ...]]) -> Problem:
    """Make a missing backup a part of the failed run that was sent before it."""
    if RiskKind(problem.code) not in _AFTER_FAILED_RUN and not problem.part_of:
        return problem
    return replace(problem, part_of=(*problem.part_of, *causes.get(_vmid_in(problem.key), ())))


def _of_servers(report: RiskReport) -> Problems:
    """Yield one problem for each storage whose server dies with the guests that it saves."""
    for storage in sorted({risk.storage for risk in report.risks if risk.storage}):
        risks = [risk for risk in report.risks if risk.storage == storage]
        guests = [guest for risk in risks for guest in risk.guests]
        names = first_names([guest.name for guest in guests], 4)
        nodes = " or ".join(sorted({guest.node for guest in guests}))
        first = risks[0]
        yield Problem(
            key=f"{_OF_SERVER}{storage}",
            code=first.kind.value,
            subjects=(storage,),
            is_about_storage=True,
            need=Need.INFO if all(guest.is_expected for guest in guests) else Need.PERSON,
            title=f"The backups on {storage} would be lost with {nodes}.",
            message=f"{first.message}. These guests have no backup elsewhere: {names}.",
            remedy=SEE_COMMANDS if first.commands or len(risks) > 1 else first.remedy,
            topic=Topic.BACKUPS,
            proof=Proof.RISK,
            risk=first.kind.value,
            parts=frozenset(str(guest.vmid) for guest in guests if not guest.is_expected),
        )


@lru_cache(maxsize=1)
def _problems(same: _Same, declared: AbstractSet[str], *, is_blind: bool) -> tuple[Problem, ...]:
    report = same.report
    unsaved = {one.vmid for one in report.guests_with(RiskKind.NO_RECENT_BACKUP)}
    jobless = {one.vmid for one in report.guests_with(RiskKind.NO_JOB)}
    return tuple(
        _problem(
            risk,
            guest,
            need=need if need is Need.PERSON and not guest.is_expected else Need.INFO,
            is_unsaved=guest.vmid in unsaved,
            has_job=guest.vmid not in jobless,
        )
        for risk in report.risks
        if not risk.storage
        if (need := need_of(risk.kind, is_late=is_blind or risk.is_lasting)) is not Need.INFO
        for guest in risk.guests
        if not (guest.is_managed and guest.name in declared and risk.kind in _IN_BACKUP_STATE)
        if not (risk.kind is RiskKind.NO_JOB and guest.vmid in unsaved)
    )


def _problem(
    risk: Risk, guest: GuestAtRisk, *, need: Need, is_unsaved: bool, has_job: bool
) -> Problem:
    """Return a risk of one guest."""
    kind, name = risk.kind, guest.name if guest.is_managed else guest.name_and_vmid
    is_about_job = kind in _ABOUT_JOB
    message = risk.message
    if kind is RiskKind.NO_RECENT_BACKUP and not has_job:
        message += ", and in no backup job"
    return Problem(
        key=key_of(guest.vmid, kind),
        code=kind.value,
        subjects=(name,),
        need=need,
        title=f"{name}: {after_colon(message)}.",
        message=f"{message}.",
        remedy=SEE_COMMANDS if risk.commands else risk.remedy,
        details=(guest.detail,) if guest.detail else (),
        topic=Topic.BACKUPS,
        proof=Proof.RISK,
        is_unknown=kind in _UNREAD,
        part_of=(f"risk/{guest.vmid}/backup",) if is_unsaved and not is_about_job else (),
        risk=kind.value,
        parts=frozenset(guest.left_out),
        accepted_as=guest.name_and_vmid,
        other_names=(guest.name, str(guest.vmid)),
    )


def key_of(vmid: VmId, kind: RiskKind) -> str:
    """Return the key of a risk. The end of a job and the end of the backups are one problem."""
    return f"risk/{vmid}/{'backup' if kind in _ABOUT_JOB else kind.value}"


def is_complete(status: Status) -> bool:
    """Return whether the backups of all guests were read."""
    report = status.risks
    return report is not None and not (
        report.unread
        or report.is_reading
        or any(risk.kind in _UNREAD and not risk.is_lasting for risk in report.risks)
    )


GAUGES = (
    single(
        "backups_checked",
        "1 while qlop has checked the backups of all guests.",
        lambda status: is_complete(status) and not is_hidden_by_bug(status),
        after="guests_backup",
    ),
)


class Checked:
    """The guests whose risks a status has checked."""

    def __init__(self, status: Status) -> None:
        report = status.risks or RiskReport(unread="not asked")
        self._status, self._is_read = status, not (report.unread or report.is_reading)
        doubts = _UNREAD | {RiskKind.NO_RECENT_BACKUP}
        self._in_doubt = {one.vmid for kind in doubts for one in report.guests_with(kind)}
        self._proves_servers = is_complete(status)
        self._expected = {one.key for one in problems(status)}
        for kind, problem_kind in _SAME_CAUSE.items():
            for guest in report.guests_with(kind):
                self._expected.add(f"risk/{guest.vmid}/{problem_kind.value}")
        self._existing = {one.vmid for one in status.subjects if not one.is_kept} | {
            one.vmid for one in (*status.unmanaged, *status.unknown)
        }

    def is_gone(self, key: str) -> bool:
        """Return whether the guest of a problem was deleted, retired or replaced."""
        if key.startswith(_OF_SERVER):
            return False
        return self._is_read and _vmid_in(key) not in self._existing

    def is_checked(self, key: str) -> bool:
        """Return whether the guest of a problem runs, and was seen with a recent backup."""
        if key.startswith(_OF_SERVER):
            return self._proves_servers and key not in self._expected
        vmid = _vmid_in(key)
        is_open = vmid in self._in_doubt or key in self._expected
        return self._is_read and not is_open and vmid in self._status.usage.guests


def _vmid_in(key: str) -> VmId:
    return VmId(int(key.split("/")[1]))
