"""Make a problem of each warning, with its own subject, cause and proof."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from qlop.model.action.verb import Verb
from qlop.model.features.drain import MAINTENANCE_INTERRUPTED
from qlop.model.features.load_tests import LOAD_TEST_FAILED
from qlop.model.features.restore_tests import RESTORE_TEST_FAILED, RESTORE_TEST_NOT_VERIFIED
from qlop.model.messages import finding as codes
from qlop.model.messages.finding import Finding, WarnedGuest
from qlop.model.messages.text import sentence, title_of
from qlop.model.plan import missing_zone
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.problem import Delay, Problem, Problems, Proof
from qlop.model.status.topic import Topic


@dataclass(frozen=True, slots=True)
class Kind:
    """What the warnings with one code share."""

    proof: Proof
    topic: Topic = Topic.DAEMON
    delay: Delay = Delay.SLOW
    may_be_intended: bool = False
    """A person can accept it, as most warnings of the topic ``DAEMON``."""


WITH_SUBJECT: Final[Mapping[str, Kind]] = {
    codes.CANNOT_START: Kind(Proof.NEXT_START),
    codes.BACKUPS_PILE_UP: Kind(Proof.SAVED),
    codes.BACKUPS_EXPOSED: Kind(Proof.SAVED),
    # These three stay in the status until a check has seen their end.
    codes.TOKEN_EXPIRES: Kind(Proof.CLUSTER),
    codes.ENDPOINT_REFUSED: Kind(Proof.CLUSTER),
    codes.CERTIFICATE_EXPIRES: Kind(Proof.CLUSTER),
    codes.BRANCH_WAITS: Kind(Proof.CLUSTER, Topic.HOLDS),
    codes.BRANCH_LEFT: Kind(Proof.CLUSTER, Topic.HOLDS),
    codes.BACKUPS_LEFT_BEHIND: Kind(Proof.SAVED, Topic.BACKUPS),
    codes.MOVE_BACK: Kind(Proof.NODE_BACK, Topic.OUTAGES, Delay.SHORT),
    codes.NEVER_OFF: Kind(Proof.NODE_BACK, Topic.OUTAGES, Delay.SHORT),
    codes.OLD_DISKS: Kind(Proof.NODE_BACK, Topic.HOLDS),
    codes.REPLICATION_OFF: Kind(Proof.NODE_BACK, Topic.BACKUPS),
    codes.OLD_DISK_KEPT: Kind(Proof.VERDICT, Topic.HOLDS),
    codes.OVERWRITES: Kind(Proof.NODE_AWAY, Topic.BACKUPS, Delay.SHORT),
    RESTORE_TEST_FAILED: Kind(Proof.TESTED, Topic.BACKUPS),
    RESTORE_TEST_NOT_VERIFIED: Kind(Proof.TESTED, Topic.BACKUPS, may_be_intended=True),
    LOAD_TEST_FAILED: Kind(Proof.TESTED, Topic.HOLDS),
    MAINTENANCE_INTERRUPTED: Kind(Proof.CLUSTER, Topic.HOLDS),
}
_CAUSES: Final = {"watched-not-saved": ("own-disk-low", "stalled")}
"""The problems that are sent in place of a warning."""


def problems(warning: Finding, records: GuestRecords) -> Problems:
    """Yield a problem for each subject of a warning."""
    problem = _problem(warning)
    if warning.code == codes.BACKUPS_LEFT_BEHIND and warning.guests:
        yield _of_chores(problem, warning, records)
        return
    if not warning.guests:
        yield problem
    for guest in warning.guests:
        yield _of_guest(problem, warning, guest, records)


def _of_chores(shared: Problem, warning: Finding, records: GuestRecords) -> Problem:
    """Return one problem for all guests. With more guests, its longer command is sent again."""
    level = len(warning.guests)
    if any(map(_is_being_restored, records.unusual)):
        level = 0  # Otherwise a slow restore of a node would send a message after each guest.
    return replace(
        shared,
        # Up to release 1.3, each guest had its own problem, with the title as its key.
        former_keys=tuple(guest.title for guest in warning.guests),
        subjects=tuple(guest.name for guest in warning.guests),
        cause=warning.code,
        proof=Proof.JOBS,
        level=level,
        near_level=len(warning.guests),
    )


def _is_being_restored(guest: GuestRecord) -> bool:
    running = guest.declared.inflight if guest.declared else None
    return running is not None and running.intended.verb is Verb.RESTORE


def _of_guest(
    shared: Problem, warning: Finding, guest: WarnedGuest, records: GuestRecords
) -> Problem:
    """Return the problem of one guest. Its key has the VMID, which an adoption does not change."""
    record = records.with_vmid(guest.vmid)
    unmanaged = f"{guest.name} ({guest.vmid})"
    return replace(
        shared,
        key=f"{warning.code}/{guest.vmid}/{warning.cause}",
        subjects=(record.name if record else unmanaged,),
        node=record.node if record else None,
        title=sentence(guest.title),
        message=guest.message,
        accepted_as=unmanaged,
        other_names=(guest.name, str(guest.vmid)),
        finding=replace(warning, detail=guest.detail),
    )


def _problem(warning: Finding) -> Problem:
    kind = _kind(warning)
    subject = warning.subject or warning.service
    # Nothing else tells that a window stays closed. People accept UTC with `timezone: UTC`.
    is_risk = kind.topic is Topic.DAEMON and warning.code != missing_zone.CODE
    return Problem(
        key=_key(warning),
        former_keys=(warning.title,) if warning.title else (),  # The key up to release 1.3.
        code=warning.code,
        subjects=(subject,) if subject else (),
        cause=_cause(warning),
        title=sentence(warning.title or title_of(warning.text)),
        message=f"{warning.origin}: {warning.message}" if warning.origin else warning.message,
        remedy=warning.hint,
        topic=kind.topic,
        delay=kind.delay,
        proof=kind.proof,
        risk=warning.code if is_risk or kind.may_be_intended else "",
        finding=warning,
        part_of=_CAUSES.get(warning.code, ()),
    )


def _kind(warning: Finding) -> Kind:
    if warning.code in WITH_SUBJECT:
        return WITH_SUBJECT[warning.code]
    if warning.code == "own-disk-read-only":
        return Kind(Proof.CLUSTER, Topic.OUTAGES, Delay.SHORT)
    if warning.origin or warning.service:
        return Kind(Proof.MANIFESTS)
    return Kind(Proof.NODES)


def _key(warning: Finding) -> str:
    if not warning.subject:
        # A renamed file or a moved line resolves nothing, so the place is not in the key.
        return f"warning/{warning.code}/{warning.service}"
    key = f"{warning.code}/{warning.subject}"
    # A bad certificate hides a refused token, and the endpoint is unusable with both.
    if warning.cause and warning.code != codes.ENDPOINT_REFUSED:
        key += f"/{warning.cause}"
    return key


def _cause(warning: Finding) -> str:
    """Return the cause. It is empty only for a warning that the cluster can have once."""
    if warning.subject or warning.service:
        return warning.cause or warning.field or warning.code
    if warning.origin:
        return f"{warning.origin.file}:{warning.field}"
    return warning.cause
