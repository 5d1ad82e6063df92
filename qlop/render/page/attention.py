"""List what needs the attention of a person, although it is not down."""

from collections.abc import Iterator
from dataclasses import dataclass

from qlop.features.backups.show.backups import problem_rows
from qlop.features.drain.show.drain import failure_text
from qlop.features.dumps.show.dumps import summary_rows
from qlop.features.survive.show.outlook import outlook_text, worst_first
from qlop.model.features.survive import SurviveState
from qlop.model.finding import Finding, Severity
from qlop.model.text import names_text, short
from qlop.model.verdict import Hold
from qlop.render.page.situation import FULL_SHARE, Situation, lasting_hold
from qlop.render.plan import held_by
from qlop.text.line import Tone

FUSE_LENGTH_MAX = 600
"""A fuse may hold thousands of guests. The plan lists all of them."""

_SHOWN_ELSEWHERE = frozenset({Hold.FUSE, Hold.SUSPENDED, Hold.FROZEN, Hold.NODE_OFFLINE})


@dataclass(frozen=True, slots=True, kw_only=True)
class Item:
    """A problem of the subjects in ``names``. The page has a word for each ``topic``."""

    topic: str
    message: str
    names: str = ""
    remedy: str = ""
    hold: Hold | None = None


def items(situation: Situation) -> list[Item]:
    """Return all problems, the most important first."""
    status = situation.status
    errors = _findings(situation, Severity.ERROR)
    warnings = _findings(situation, Severity.WARNING)
    if not situation.is_current:
        return [*errors, *warnings]
    fuses = [
        Item(
            topic="fuse",
            message=f"{fuse.message} {short('; '.join(held_by(fuse)), FUSE_LENGTH_MAX)}",
            remedy=f"Read the plan. If it is right, run `qlop approve {fuse.fingerprint}`.",
        )
        for fuse in status.fuses
    ]
    unreadable = [Item(topic="unreadable", message=gap) for gap in status.gaps]
    unreadable += [
        Item(topic="unreadable", names=storage, message=f"Node {node} can't use this storage.")
        for storage, node in status.usage.inactive_storages
    ]
    urgent = [*fuses, *errors, *_full_disks(situation), *_backups(situation), *_survive(situation)]
    return [*urgent, *_holds(situation), *warnings, *_node_failures(situation), *unreadable]


def _findings(situation: Situation, severity: Severity) -> Iterator[Item]:
    """Yield findings. Equal ones share an item, so that they can't push others out of the list."""
    shared: dict[tuple[str, str], list[Finding]] = {}
    for one in situation.status.findings:
        if one.severity is severity:
            shared.setdefault((one.message, one.hint), []).append(one)
    for (message, hint), found in shared.items():
        places = [f"{one.service} {one.origin or ''}".strip() for one in found]
        names = names_text([*filter(None, places)])
        yield Item(topic=severity.value, names=names, message=message, remedy=hint)


def _full_disks(situation: Situation) -> Iterator[Item]:
    usage = situation.status.usage
    for one in usage.storages:
        if one.used_bytes > FULL_SHARE * one.total_bytes > 0:
            text = f"Storage {one.storage} is {one.used_bytes / one.total_bytes:.0%} full."
            yield Item(topic="space", names=one.node or "", message=text)
    for guest in situation.status.subjects:
        if text := situation.full_disk_of(guest):
            yield Item(topic="space", names=guest.name, message=text)


def _node_failures(situation: Situation) -> Iterator[Item]:
    for failure in situation.status.node_failures:
        for guest in failure.lacking[:1]:
            message = f"{failure_text(failure)} {guest.name}: {guest.message}"
            yield Item(topic="spare", names=failure.node, message=message, remedy=guest.remedy)
        for guest in failure.without_ha_rule:
            yield Item(
                topic="spare", names=failure.node, message=guest.message, remedy=guest.remedy
            )


def _survive(situation: Situation) -> Iterator[Item]:
    for one in worst_first(situation.status.survive):
        if one.state is not SurviveState.READY and one.guest not in situation.outages:
            message = outlook_text(one, situation.now)
            yield Item(topic="survive", names=one.guest, message=message, remedy=one.remedy)


def _backups(situation: Situation) -> Iterator[Item]:
    for name, *facts in summary_rows(situation.status.dumps, situation.now):
        if bad := [fact.text for fact in facts if fact.tone is Tone.BAD]:
            yield Item(topic="dump", names=name.text, message="; ".join(bad))
    shared: dict[str, list[str]] = {}
    for guest, message in problem_rows(situation.status):
        shared.setdefault(message, []).append(guest)
    for message, names in shared.items():
        yield Item(topic="backup", names=names_text(names), message=message)


def _holds(situation: Situation) -> Iterator[Item]:
    """Yield the holds that no other part of the page explains. Equal ones share an item."""
    shared: dict[tuple[Hold, str, str], list[str]] = {}
    for subject in situation.status.everything:
        held = lasting_hold(subject)
        if held is None or held.repeats_request or subject.name in situation.outages:
            continue
        if held.reason not in _SHOWN_ELSEWHERE:
            shared.setdefault((held.reason, held.message, held.remedy), []).append(subject.name)
    for (hold, message, remedy), names in shared.items():
        yield Item(
            topic="held", names=names_text(names), hold=hold, message=message, remedy=remedy
        )
