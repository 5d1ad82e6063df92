"""Sort the problems into rows: what is down, what needs a person and what only waits."""

from collections.abc import Callable, Iterable, Iterator

from qlop.model.messages.text import names_text
from qlop.model.outcomes.key_outcome import grouped
from qlop.model.status.commit_outcomes import awaiting_boot
from qlop.model.status.needs import Need
from qlop.model.status.outage import CLUSTER, with_guests
from qlop.model.status.problem import Problem, Proof
from qlop.model.times.local_time import utc_text
from qlop.render.status.briefing.rows import (
    Entry,
    Note,
    Row,
    about,
    not_checked_note,
    rows_by_part,
)
from qlop.render.status.situation import Situation

_FIRST_WAITS = ("order", "snapshot", "drain", "deletion")


def present_rows(situation: Situation) -> list[tuple[Row, ...]]:
    """Return the rows of what is down, of what needs a person, and of what waits.

    Many guests share a risk of their backups, so it has its own row, below all others.
    """
    shown = [one for one in situation.problems if one.is_shown and one.outage is None]
    risks = [one for one in shown if one.proof is Proof.RISK]
    others = [one for one in shown if one.proof is not Proof.RISK]
    waiting = [problem for problem in others if not problem.needs_person]
    urgent = [problem for problem in others if problem.needs_person]

    def part(name: str, entries: Callable[[], Iterable[Entry]]) -> list[Entry]:
        return situation.parts.make(name, lambda: [*entries()], [("", not_checked_note(name))])

    down, needed, waits = rows_by_part(
        part("DOWN", lambda: _outages(situation)),
        part("NEEDS YOU", lambda: _all_entries(urgent)),
        part("WAITS", lambda: (*_all_entries(sorted(waiting, key=_rank)), *_boots(situation))),
    )
    (at_risk,) = rows_by_part(part("risks of backups", lambda: _all_entries(risks)))
    return [down, (*needed, *at_risk), waits]


def _rank(problem: Problem) -> int:
    """Return the place of a wait. What people have ordered comes first."""
    if problem.code in _FIRST_WAITS:
        return _FIRST_WAITS.index(problem.code)
    return len(_FIRST_WAITS) + (problem.need is not Need.INTENDED)


def _all_entries(problems: Iterable[Problem]) -> list[Entry]:
    return [entry for problem in problems for entry in _entries(problem)]


def _entries(problem: Problem) -> list[Entry]:
    note = Note(
        topic=problem.finding.severity.value if problem.finding else problem.code,
        message=problem.message,
        remedy=problem.remedy,
        hold=problem.hold,
        snapshot=problem.snapshot,
        details=problem.details if problem.request else (),
        request=problem.request,
        order=problem.order,
        risk=problem.risk,
        is_about_storage=problem.is_about_storage,
    )
    return about(problem.subjects, note)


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
