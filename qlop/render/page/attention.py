"""List the holds and problems, each with what it needs. What is down is in ``model/outage.py``."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime

from qlop.features.backups.show.backups import HARMLESS, key_problem, missing_keys
from qlop.features.drain.show.drain import failure_text
from qlop.features.dumps.show.dumps import summary_rows
from qlop.features.survive.show.outlook import outlook_text, worst_first
from qlop.model.finding import Severity
from qlop.model.guest.health import Condition
from qlop.model.needs import Need, need_of, need_of_dump
from qlop.model.outage import CLUSTER, unseen_guests
from qlop.model.text import names_text, sentence, short
from qlop.model.verdict import Hold, held_in
from qlop.model.waits import Unseen, need_in, since_in
from qlop.render.page.situation import FULL_SHARE, Situation
from qlop.render.plan import held_by
from qlop.text.line import Tone

FUSE_LENGTH_MAX = 600
"""A fuse may hold thousands of guests. The plan lists all of them."""

_SHOWN_ELSEWHERE = frozenset({Hold.FUSE, Hold.SUSPENDED, Hold.FROZEN, Hold.NODE_OFFLINE})
"""The fuse, the order or the outage of the node has one row for all these guests."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Item:
    """A hold or a problem of ``subjects``. The page has a word for each ``topic``.

    ``names`` is the short text for the subjects. ``since`` is None if the beginning is unknown.
    """

    topic: str
    message: str
    names: str = ""
    remedy: str = ""
    hold: Hold | None = None
    subjects: tuple[str, ...] = field(default=(), repr=False)
    need: Need = field(default=Need.PERSON, repr=False)
    since: datetime | None = field(default=None, repr=False)

    @property
    def needs_person(self) -> bool:
        """Return whether the item belongs under "needs you"."""
        return self.need is Need.PERSON


def matters(situation: Situation) -> list[Item]:
    """Return all holds and problems, the most important first. Equal ones share an item.

    Outages, requests for approval, orders, drains and changes by hand have lists of their own.
    """
    errors, warnings, notes = (_findings(situation, one) for one in Severity)
    if not situation.is_current:
        said = situation.outages[CLUSTER].detail if CLUSTER in situation.outages else ""
        gaps = (gap for gap in situation.status.gaps if gap not in said)
        unread = (Item(topic="unreadable", message=gap) for gap in gaps)
        return _shared((*errors, *_dumps(situation), *warnings, *unread, *notes))
    return _shared(
        (
            *_fuses(situation),
            *errors,
            *_stall(situation),
            *_full_disks(situation),
            *_dumps(situation),
            *_backups(situation),
            *_survive(situation),
            *_holds(situation),
            *_guests(situation),
            *warnings,
            *_node_failures(situation),
            *_unreadable(situation),
            *notes,
        )
    )


def items(situation: Situation) -> list[Item]:
    """Return the matters that need a person."""
    return [one for one in matters(situation) if one.needs_person]


def _shared(found: Iterable[Item]) -> list[Item]:
    """Return one item for all equal ones, so that they can't push others out of the list."""
    groups: dict[tuple[object, ...], list[Item]] = {}
    for one in found:
        groups.setdefault((one.topic, one.hold, one.message, one.remedy, one.need), []).append(one)
    return [
        replace(
            same[0],
            subjects=tuple(dict.fromkeys(name for one in same for name in one.subjects)),
            names=names_text([name for one in same for name in _names(one)]),
            since=min((one.since for one in same if one.since), default=None),
        )
        for same in groups.values()
    ]


def _names(item: Item) -> tuple[str, ...]:
    return (item.names,) if item.names else item.subjects


def _findings(situation: Situation, severity: Severity) -> Iterator[Item]:
    for one in situation.status.findings:
        if one.severity is severity:
            yield Item(
                topic=severity.value,
                names=f"{one.service} {one.origin or ''}".strip(),
                subjects=(one.service,) if one.service else (),
                message=one.message,
                remedy=one.hint,
                need=need_of(severity),
            )


def _fuses(situation: Situation) -> Iterator[Item]:
    for fuse in situation.status.fuses:
        yield Item(
            topic="fuse",
            message=f"{fuse.message} {short('; '.join(held_by(fuse)), FUSE_LENGTH_MAX)}".strip(),
            remedy=f"Read the plan. If it is right, run `qlop approve {fuse.fingerprint}`.",
        )


def _stall(situation: Situation) -> Iterator[Item]:
    """Yield why nothing is changed, unless an error says so. A standby is meant to wait."""
    status = situation.status
    has_errors = any(one.severity is Severity.ERROR for one in status.findings)
    if status.stalled and not has_errors:
        yield Item(
            topic="error",
            message=sentence(f"qlop can't make changes: {status.stalled}"),
            need=Need.PERSON if status.leading else Need.INTENDED,
        )


def _full_disks(situation: Situation) -> Iterator[Item]:
    usage = situation.status.usage
    for one in usage.storages:
        if one.used_bytes > FULL_SHARE * one.total_bytes > 0:
            text = f"Storage {one.storage} is {one.used_bytes / one.total_bytes:.0%} full."
            yield Item(topic="space", subjects=(one.node,) if one.node else (), message=text)
    for guest in situation.status.subjects:
        if text := situation.full_disk_of(guest):
            yield Item(topic="space", subjects=(guest.name,), message=text)


def _unreadable(situation: Situation) -> Iterator[Item]:
    for gap in situation.status.gaps:
        yield Item(topic="unreadable", message=gap)
    for storage, node in situation.status.usage.inactive_storages:
        message = f"Node {node} can't use this storage."
        yield Item(topic="unreadable", subjects=(storage,), message=message)


def _node_failures(situation: Situation) -> Iterator[Item]:
    """Yield what the failure of a node would do. A small cluster may live with a lack of room."""
    for failure in situation.status.node_failures:
        item = Item(topic="spare", subjects=(failure.node,), message="")
        for guest in failure.lacking[:1]:
            message = f"{failure_text(failure)} {guest.name}: {guest.message}"
            yield replace(item, message=message, remedy=guest.remedy, need=Need.INFO)
        for guest in failure.without_ha_rule:
            yield replace(item, message=guest.message, remedy=guest.remedy)


def _survive(situation: Situation) -> Iterator[Item]:
    status = situation.status
    for one in worst_first(status.survive):
        if not one.is_ready and one.guest not in situation.outages:
            yield Item(
                topic="survive",
                subjects=(one.guest,),
                message=outlook_text(one, situation.now),
                remedy=one.remedy,
                need=need_in(status, one),
                since=since_in(status, one),
            )


def _dumps(situation: Situation) -> Iterator[Item]:
    dumps, now = situation.status.dumps, situation.now
    for dump, (_, *facts) in zip(dumps, summary_rows(dumps, now), strict=True):
        if (need := need_of_dump(dump, now)) is not Need.INFO:
            texts = [fact.text for fact in facts if fact.text and fact.tone is not Tone.GOOD]
            texts += [dump.problem or dump.small] if dump.doing else []
            yield Item(
                topic="dump",
                subjects=(dump.name,),
                message="; ".join(filter(None, texts)),
                remedy=f"See `qlop dumps {dump.name}`.",
                need=need,
            )


def _backups(situation: Situation) -> Iterator[Item]:
    status = situation.status
    for key, guests in missing_keys(status).items():
        message = key_problem(key, guests)
        yield Item(topic="backup", subjects=tuple(guests), message=message, remedy=key.remedy)
    for one in status.backups:
        if one.state not in HARMLESS:
            yield Item(
                topic="backup",
                subjects=(one.guest,),
                message=one.message,
                need=need_in(status, one),
                since=since_in(status, one),
            )


def _holds(situation: Situation) -> Iterator[Item]:
    """Yield the holds that no other list explains."""
    status = situation.status
    for subject in status.everything:
        held = held_in(subject.verdict)
        if held is None or held.repeats_request or subject.name in situation.outages:
            continue
        if held.reason not in _SHOWN_ELSEWHERE:
            yield Item(
                topic="held",
                subjects=(subject.name,),
                hold=held.reason,
                message=held.message,
                remedy=held.remedy,
                need=need_in(status, subject),
                since=since_in(status, subject),
            )


def _guests(situation: Situation) -> Iterator[Item]:
    """Yield the differences that qlop only reports, and the guests that may not work."""
    unseen = unseen_guests(situation.status)
    for guest in situation.status.subjects:
        name, health = guest.name, guest.health
        if texts := dict.fromkeys(filter(None, (*guest.warnings, guest.stray_changes))):
            yield Item(topic="drift", subjects=(name,), message="; ".join(texts))
        if name in unseen:
            message = f"qlop can't see whether the guest works. {unseen[name]}".strip()
            remedy = f"See `qlop explain {name}`."
            need = need_in(situation.status, Unseen(name))
            yield Item(topic="health", subjects=(name,), message=message, remedy=remedy, need=need)
        elif (
            health and health.condition is not Condition.HEALTHY and name not in situation.outages
        ):
            yield Item(
                topic="health",
                subjects=(name,),
                message=health.message,
                need=need_of(health.condition),
                since=health.since,
            )
