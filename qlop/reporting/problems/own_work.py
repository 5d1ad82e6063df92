"""Find what hinders qlop itself: errors, warnings, and reads that fail."""

from dataclasses import replace
from typing import Final

from qlop.features.gateways.show.gateways import FAILING, UNWANTED_PEER
from qlop.model.features.backups import SHARED_STORAGE
from qlop.model.guest.checks_file import CHECKS_INVALID
from qlop.model.messages.finding import (
    Finding,
    Severity,
)
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import sentence
from qlop.model.status.fleet_report import REPORTS_FAILED
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.needs import Need
from qlop.model.status.outage import Cause
from qlop.model.status.problem import Delay, Problem, Problems, Proof
from qlop.model.status.status import NOTIFICATION_FAILED, STANDBY_NOT_READY, Status
from qlop.model.status.topic import Topic
from qlop.reporting.problems import warnings

_FAILURES: Final = {
    STANDBY_NOT_READY: "The standby can't take over.",
    REPORTS_FAILED: "The reports of the clusters can't be exchanged.",
    NOTIFICATION_FAILED: "Notifications can't be sent or saved.",
    "git-failed": "The git repository can't be fetched.",
    "clock-differs": "The clocks of qlop and the cluster differ.",
    "journal-incomplete": "The journal is incomplete.",
    CHECKS_INVALID: "The file with the checks of unmanaged guests has errors.",
    "secret-unusable": "A secret can't be used.",
    "secret-file-unusable": "The file of a secret can't be used.",
}
"""The titles of the warnings that are failures of qlop. Nobody can accept them."""
_OF_FEATURES: Final = frozenset({FAILING, UNWANTED_PEER, SHARED_STORAGE})
"""Their feature makes these problems, because it has the proof of their end."""
_HIDING: Final = (Cause.CLUSTER_UNREADABLE.value, Cause.NO_QUORUM.value, Cause.NODE_OFFLINE.value)


def findings(status: Status, severity: Severity) -> Problems:
    """Yield the errors or the warnings. All errors together are sent once."""
    records = GuestRecords(status)
    for finding in status.findings:
        if finding.severity is not severity or finding.code in _OF_FEATURES:
            continue
        if severity is Severity.ERROR:
            error = _failure(finding, "The newest manifests, or their plan, have errors.")
            yield replace(error, key="errors", delay=Delay.SHORT, proof=Proof.NONE)
        elif finding.code in _FAILURES:
            yield _failure(finding, _FAILURES[finding.code])
        else:
            yield from warnings.problems(finding, records)


def _failure(finding: Finding, title: str) -> Problem:
    return Problem(
        key=finding.code,
        code=finding.code,
        subjects=(finding.service,) if finding.service else (),
        title=title,
        message=f"{finding.origin}: {finding.message}" if finding.origin else finding.message,
        remedy=finding.hint,
        topic=Topic.DAEMON,
        proof=Proof.CLUSTER,
        finding=finding,
    )


def stall(status: Status) -> Problems:
    """Yield why nothing is changed. A standby is meant to wait."""
    if status.stalled and not status.lacks_plan:  # A bug has its own problem.
        yield Problem(
            key="stalled",
            code="error",
            need=Need.PERSON if status.leading else Need.INTENDED,
            title="qlop can't make changes.",
            message=sentence(f"qlop can't make changes: {status.stalled}"),
            topic=Topic.DAEMON,
            delay=Delay.SHORT,
            proof=Proof.CLUSTER,
            part_of=("errors",),
            has_own_row=False,
        )


def gaps(status: Status) -> Problems:
    """Yield what could not be read. The outage of an unreadable cluster names that itself."""
    for gap in status.gaps:
        yield Problem(
            key="gaps",
            code="unreadable",
            title="qlop can't read a part of the cluster.",
            message=gap,
            remedy=Remedy("Run ", command("qlop", "doctor"), ".") if status.is_read else "",
            topic=Topic.DAEMON,
            proof=Proof.CLUSTER,
            part_of=_HIDING,
            has_own_row=status.is_read or status.has_lost_quorum,
        )
