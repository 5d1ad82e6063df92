"""Sort the problems into rows: what is down, what needs a person and what only waits."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.model.action.action_id import approval_key
from qlop.model.messages.text import names_text
from qlop.model.orders.orders import approval_id
from qlop.model.outcomes.key_outcome import grouped
from qlop.model.status.commit_outcomes import awaiting_boot
from qlop.model.status.needs import Need
from qlop.model.status.outage import CLUSTER, with_guests
from qlop.model.status.problem import Problem, Proof
from qlop.model.status.waits import holds_of
from qlop.model.times.local_time import utc_text
from qlop.reporting.render.status.briefing.rows import (
    Entry,
    Note,
    Part,
    Row,
    about,
    not_checked_note,
    rows_by_part,
)
from qlop.reporting.render.status.situation import Situation

_FIRST_WAITS = ("schedule", "drain", "order", "snapshot", "deletion")


def present_rows(situation: Situation) -> list[tuple[Row, ...]]:
    """Return the rows of what is down, of what needs a person, and of what waits.

    Many guests share a risk of their backups, so it has its own row, below all others.
    """
    shown = [one for one in situation.problems if one.is_shown and one.outage is None]
    risks = [one for one in shown if one.proof is Proof.RISK]
    others = [one for one in shown if one.proof is not Proof.RISK]
    waiting = sorted((problem for problem in others if not problem.needs_person), key=_rank)
    urgent = [problem for problem in others if problem.needs_person]

    def part(
        name: str, entries: Callable[[], Iterable[Entry]], place: Part = Part.NEEDS_YOU
    ) -> list[Entry]:
        found = situation.parts.make(name, lambda: [*entries()], [("", not_checked_note(name))])
        return [(subject, replace(note, part=place)) for subject, note in found]

    down, needed, waits = rows_by_part(
        part("DOWN", lambda: _outages(situation)),
        part("NEEDS YOU", lambda: _all_entries(situation, urgent)),
        part("WAITS", lambda: (*_all_entries(situation, waiting), *_boots(situation)), Part.WAITS),
    )
    (at_risk,) = rows_by_part(
        part("risks of backups", lambda: _all_entries(situation, risks), Part.RISKS)
    )
    return [down, (*needed, *at_risk), waits]


def _rank(problem: Problem) -> int:
    """Return the place of a wait. What people have ordered comes first."""
    if problem.code in _FIRST_WAITS:
        return _FIRST_WAITS.index(problem.code)
    return len(_FIRST_WAITS) + (problem.need is not Need.INTENDED)


def _all_entries(situation: Situation, problems: Sequence[Problem]) -> list[Entry]:
    if not problems:
        return []
    status = situation.status
    holds = {
        (str(subject.name), hold.state.reason): hold.state
        for subject in status.everything
        for hold in holds_of(subject)
    }
    asking = {
        failed.order.id: failed.approval for failed in status.failed_orders if failed.approval
    }
    offered = {*asking.values(), *(held.second_attempt for held in holds.values())}
    entries = []
    for problem in problems:
        note = _note(problem)
        if problem.request is not None:
            key = approval_id(approval_key(problem.request.action))
            note = replace(note, is_offered=key in offered)
        elif problem.order in asking:
            note = replace(note, is_offered=True)
        elif problem.hold and (held := holds.get((problem.subject, problem.hold))):
            if held.approval in asking.values():
                continue  # The failed order has its error and its command.
            note = replace(note, waits_for=held.waits_for, is_offered=bool(held.second_attempt))
        entries += about(problem.subjects, note)
    return entries


def _note(problem: Problem) -> Note:
    return Note(
        topic=problem.finding.severity.value if problem.finding else problem.code,
        message=problem.message,
        remedy=problem.remedy,
        hold=problem.hold,
        snapshot=problem.snapshot,
        details=problem.details if problem.request else (),
        request=problem.request,
        fuse=problem.fuse,
        order=problem.order,
        batch=problem.batch,
        risk=problem.risk,
        is_about_storage=problem.is_about_storage,
    )


def _boots(situation: Situation) -> Iterator[Entry]:
    """Yield the guests with values that wait for a boot. That is no problem, and sends no message."""
    for group in grouped(awaiting_boot(situation.status)):
        message = f"Waits for a boot: {', '.join(group.keys)}."
        note = Note(topic=group.outcome.value, message=message, remedy=group.remedy)
        yield from about(group.guests, note)


def _listed(situation: Situation, names: Iterable[str]) -> str:
    return names_text([*map(situation.labels.of, names)])


def _outages(situation: Situation) -> Iterator[Entry]:
    """Yield each node, guest or route that is down, with the reason. The message has its name."""
    down = situation.outages
    problems = {one.subject: one for one in situation.problems if one.outage}
    if (cluster := down.get(CLUSTER)) is not None:  # The headline has its message.
        yield "", Note(topic=cluster.cause.value, message=cluster.detail, remedy=cluster.remedy)
    for outage, guests in with_guests([one for one in down.values() if one.subject != CLUSTER]):
        problem = problems[outage.subject]
        detail = problem.message
        if guests:
            detail = f"{detail} Its guests: {_listed(situation, guests)}.".strip()
        since = f"(since {utc_text(outage.since)})" if outage.since else ""
        message = " ".join(filter(None, (outage.message, detail, since)))
        groups = situation.by_remedy(guests)
        remedies = (
            f"{_listed(situation, names)}: {text}" if text and len(groups) > 1 else text
            for text, names in groups.items()
        )
        remedy = "\n".join(filter(None, (outage.remedy, *remedies)))
        yield (
            outage.subject,
            Note(topic=outage.cause.value, message=message, remedy=remedy, risk=problem.risk),
        )
