"""Take each green word out of a status, unless its facts are fresh.

Every status passes here at the end of its cycle, and again whenever it is shown. So the terminal,
the page, metrics and notifications agree, also while a cycle hangs.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import datetime

from qlop.model.evidence import Evidence, Fact, Facts, Word, first_doubt
from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.features.drain import DrainState, NodeDrain
from qlop.model.features.dumps import DumpStatus
from qlop.model.features.risks import RiskReport
from qlop.model.features.survive import SurviveState, SurviveStatus
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, Health
from qlop.model.guest.works import Works
from qlop.model.ids import VmId
from qlop.model.observed.usage import Usage
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.verdict import Held, Hold

_REMEDY = "Run `qlop doctor`, and look at the log of qlop."
_OLD = "the last cycle is too old; look at the log of qlop"


def unknown_where_unproven(status: Status, now: datetime) -> Status:
    """Return the status with "unknown" for each green word that lacks a fact."""
    is_old = now - status.at > status.facts.patience
    if status.observed_at is None and not status.subjects:
        is_stale = is_old and status.risks is not None
        return replace(status, risks=RiskReport(unread=_OLD)) if is_stale else status
    if is_old:
        status = unread(status, _OLD)
    backups, objects = status.backups, status.objects
    if doubt := first_doubt(status.facts.evidence(Word.GOOD), now):
        backups = tuple(_backup(one, doubt) for one in backups)
    if doubt := first_doubt(status.facts.evidence(Word.MATCHES, None, {Fact.CONFIGURATION}), now):
        held = _unknown_verdict(doubt)
        objects = tuple(replace(one, verdict=held) if one.is_ready else one for one in objects)
    return replace(
        status,
        subjects=_guests(status, now),
        other_health=_other_health(status, now),
        objects=objects,
        backups=backups,
        survive=tuple(_survivors(status, now)),
        dumps=tuple(proven_dump(one, now) for one in status.dumps),
    )


def unread(status: Status, why: str) -> Status:
    """Return the last known data as that of a cluster that could not be read."""
    return replace(
        status,
        stalled=why,
        gaps=(why,),
        quorate=False,
        has_lost_quorum=False,
        nodes=tuple(replace(node, seen=False) for node in status.nodes),
        subjects=tuple(replace(one, power=one.power and Power.UNKNOWN) for one in status.subjects),
        node_failures=(),
        risks=status.risks and RiskReport(unread=why),
        balance="",
        balance_hold=None,
        rebalanced=None,
        drains=tuple(NodeDrain(node=one.node, state=DrainState.UNKNOWN) for one in status.drains),
        usage=Usage(),
    )


def proven_dump(dump: DumpStatus, now: datetime) -> DumpStatus:
    """Return the dumps of a server, as unknown if their folder was not read in time.

    A step may keep the folder for hours. Meanwhile, ``maxDataLoss`` limits the age.
    """
    doubt = "" if dump.unread or dump.doing else first_doubt(_of_dump(dump), now)
    text = f"It is unknown which dumps exist: {doubt}. Check their storage."
    return replace(dump, unread=text, problem=dump.problem or text) if doubt else dump


def evidence_of(status: Status, guest: SubjectStatus) -> Iterator[Evidence]:
    """Yield the facts of all words that can be said of a guest."""
    facts = status.facts
    if guest.kind is not None:
        yield from facts.evidence(Word.MATCHES, guest.vmid)
    if guest.health is not None:
        yield from facts.evidence(Word.HEALTHY, guest.vmid)
    for backup in status.backups:
        if backup.guest == guest.name and backup.state is not BackupState.UNDECLARED:
            yield from facts.evidence(Word.GOOD)
    for dump in status.dumps:
        if dump.guest == guest.name:
            yield from _of_dump(dump)
    for one in status.survive:
        if one.guest == guest.name:
            yield from facts.evidence(Word.READY, guest.vmid, one.needless)


def _of_dump(dump: DumpStatus) -> tuple[Evidence, ...]:
    return Facts(read_at=dump.read_at).evidence(Word.VERIFIED)


def _guests(status: Status, now: datetime) -> tuple[SubjectStatus, ...]:
    """Return the guests. Without a doubt, this is the same object."""
    guests, facts = status.subjects, status.facts
    existing = [one.vmid for one in guests if one.vmid and one.kind is not None]
    checked = [one.vmid for one in guests if one.vmid and one.health is not None]
    of_config = facts.doubts(Word.MATCHES, existing, now)
    of_health = facts.doubts(Word.HEALTHY, checked, now)

    def judged(guest: SubjectStatus) -> SubjectStatus:
        if guest.is_ready and guest.vmid in of_config:
            guest = replace(guest, verdict=_unknown_verdict(of_config[guest.vmid]))
        if guest.health is not None and guest.vmid in of_health:
            guest = replace(guest, health=_health(guest.health, of_health[guest.vmid], status.at))
            if guest.works is Works.YES:
                guest = replace(guest, works=Works.NOT_YET)
        return guest

    return tuple(map(judged, guests)) if of_config or of_health else guests


def _other_health(status: Status, now: datetime) -> Mapping[VmId, Health]:
    healths = status.other_health
    doubts = status.facts.doubts(Word.HEALTHY, [*healths], now) if healths else {}
    doubted = {vmid: _health(healths[vmid], doubt, status.at) for vmid, doubt in doubts.items()}
    return {**healths, **doubted} if doubted else healths


def _unknown_verdict(doubt: str) -> Held:
    message = f"The comparison with the manifest is outdated: {doubt}."
    return Held(reason=Hold.OBSERVATION_INCOMPLETE, message=message, remedy=_REMEDY)


def _health(health: Health, doubt: str, since: datetime) -> Health:
    if health.condition is not Condition.HEALTHY:
        return health
    checks = tuple(
        replace(one, condition=Condition.UNKNOWN, since=since, message=doubt)
        for one in health.checks
    )
    unknown = Health(condition=Condition.UNKNOWN, since=since, message=doubt, checks=checks)
    return replace(unknown, networks=health.networks)


def _backup(backup: BackupStatus, doubt: str) -> BackupStatus:
    if backup.state is BackupState.UNDECLARED:  # The page would count its newest backup.
        return replace(backup, newest_at=None, message=backup.message or doubt)
    is_green = backup.state is BackupState.GOOD
    return replace(backup, state=BackupState.UNKNOWN, message=doubt) if is_green else backup


def _survivors(status: Status, now: datetime) -> Iterator[SurviveStatus]:
    vmids = {one.name: one.vmid for one in status.subjects} if status.survive else {}
    for one in status.survive:
        facts = status.facts.evidence(Word.READY, vmids.get(one.guest), one.needless)
        if not (doubt := first_doubt(facts, now)):
            yield one
        elif one.state is SurviveState.READY:
            reason = f"qlop has no proof: {doubt}."
            yield replace(one, state=SurviveState.UNKNOWN, reason=reason, remedy=_REMEDY)
        else:  # The text of a late copy promises a start too.
            yield replace(one, is_certain=False) if one.state is SurviveState.LATE else one
