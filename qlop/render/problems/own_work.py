"""Find what hinders qlop itself: errors, warnings, and reads that fail."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from qlop.features.gateways.show.gateways import FAILING, UNWANTED_PEER
from qlop.model.features.drain import MAINTENANCE_INTERRUPTED
from qlop.model.features.load_tests import LOAD_TEST_FAILED
from qlop.model.features.restore_tests import RESTORE_TEST_FAILED
from qlop.model.messages.finding import (
    BACKUPS_LEFT_BEHIND,
    MOVE_BACK,
    NEVER_OFF,
    OLD_DISKS,
    OVERWRITES,
    REPLICATION_OFF,
    Finding,
    Severity,
)
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import sentence, title_of
from qlop.model.status.fleet_report import REPORTS_FAILED
from qlop.model.status.needs import Need
from qlop.model.status.outage import Cause
from qlop.model.status.problem import Delay, Problem, Problems, Proof
from qlop.model.status.status import NOTIFICATION_FAILED, STANDBY_NOT_READY, Status
from qlop.model.status.topic import Topic

_FAILURES: Final = {
    STANDBY_NOT_READY: "The standby can't take over.",
    REPORTS_FAILED: "The reports of the clusters can't be exchanged.",
    NOTIFICATION_FAILED: "Notifications can't be sent or saved.",
    "git-failed": "The git repository can't be fetched.",
    "clock-differs": "The clocks of qlop and the cluster differ.",
    "journal-incomplete": "The journal is incomplete.",
    "secret-unusable": "A secret can't be used.",
    "secret-file-unusable": "The file of a secret can't be used.",
}
"""The titles of the warnings that are failures of qlop. Nobody can accept them."""
_FAILED_WORK: Final[Mapping[str, Topic]] = {
    BACKUPS_LEFT_BEHIND: Topic.BACKUPS,
    RESTORE_TEST_FAILED: Topic.BACKUPS,
    MOVE_BACK: Topic.OUTAGES,
    NEVER_OFF: Topic.OUTAGES,
    OVERWRITES: Topic.BACKUPS,
    OLD_DISKS: Topic.HOLDS,
    REPLICATION_OFF: Topic.BACKUPS,
    LOAD_TEST_FAILED: Topic.HOLDS,
    MAINTENANCE_INTERRUPTED: Topic.HOLDS,
}
_OF_NODES: Final = frozenset({MOVE_BACK, NEVER_OFF, OLD_DISKS, REPLICATION_OFF})
"""These are only known while their node is online."""
_OF_GATEWAYS: Final = frozenset({FAILING, UNWANTED_PEER})
"""Their feature makes these problems, because it has the proof of their end."""
_HIDING: Final = (Cause.CLUSTER_UNREADABLE.value, Cause.NO_QUORUM.value, Cause.NODE_OFFLINE.value)


def findings(status: Status, severity: Severity) -> Problems:
    """Yield the errors or the warnings. All errors together are sent once."""
    for one in status.findings:
        if one.severity is not severity or one.code in _OF_GATEWAYS:
            continue
        found = Problem(
            key=one.code,
            code=one.code,
            subjects=(one.service,) if one.service else (),
            message=f"{one.origin}: {one.message}" if one.origin else one.message,
            remedy=one.hint,
            topic=_FAILED_WORK.get(one.code, Topic.DAEMON),
            finding=one,
        )
        if severity is Severity.ERROR:
            title = "The newest manifests, or their plan, have errors."
            yield replace(found, key="errors", title=title, delay=Delay.SHORT, proof=Proof.NONE)
        elif one.code in _FAILURES:
            yield replace(found, title=_FAILURES[one.code])
        else:
            yield _warning(found, one)


def _warning(found: Problem, finding: Finding) -> Problem:
    title = finding.title or title_of(finding.text)
    return replace(
        found,
        key=finding.title or f"warning/{finding.code}/{finding.service}",
        title=sentence(title),
        proof=Proof.CLUSTER if finding.code in _FAILED_WORK.keys() - _OF_NODES else Proof.NODES,
        risk="" if finding.code in _FAILED_WORK else finding.code,
    )


def stall(status: Status) -> Problems:
    """Yield why nothing is changed. A standby is meant to wait."""
    if status.stalled:
        yield Problem(
            key="stalled",
            code="error",
            need=Need.PERSON if status.leading else Need.INTENDED,
            title="qlop can't make changes.",
            message=sentence(f"qlop can't make changes: {status.stalled}"),
            topic=Topic.DAEMON,
            delay=Delay.SHORT,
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
            part_of=_HIDING,
            has_own_row=status.is_read or status.has_lost_quorum,
        )
