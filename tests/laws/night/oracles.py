"""Judge a night by what qlop said by day, and by what pvesim holds."""

from collections.abc import Iterator
from itertools import combinations

from tests.laws.night.drawing import SHORT_WINDOW_MIN, Change, Consent, Obstacle
from tests.laws.night.play import OPENS, Record, Span, clock, for_a_person, free_at, span_of
from tests.laws.night.witness import SAMPLE_S, Interruption

IDLE_MAX_S = 150
"""qlop may need so long to see that a guest is back or free, and to begin the next change."""
LATE_MAX_S = 10
"""A change that qlop begins at the end of its time reaches PVE so much later."""
_LATER = {Consent.WINDOW, Consent.FROM, Consent.IN_WINDOW}


def faults(record: Record) -> list[str]:
    """Return each violation. Its first word names the oracle."""
    oracles = (_together, _outside, _questions, _silent, _idle, _stop, _schedule, _report, _news)
    return [*record.site.faults, *(fault for oracle in oracles for fault in oracle(record))]


def _together(record: Record) -> Iterator[str]:
    for first, second in combinations(record.interruptions.all, 2):
        if second.begin >= first.end - SAMPLE_S:
            continue
        if first in _broken(record) and not _has_waited(record, second.guest, first):
            continue
        yield f"together: {first.guest} and {second.guest}, at {clock(second.begin)}"


def _outside(record: Record) -> Iterator[str]:
    for change in record.day.changes:
        own = record.interruptions.of(change.guest)
        if len(own) > 1:
            yield f"outside: {change.guest} is interrupted {len(own)} times for one change"
        if not own:
            continue
        span = _span(record, change)
        if span is None or not span.since <= own[0].begin <= span.until + LATE_MAX_S:
            yield f"outside: {change.guest} is interrupted at {clock(own[0].begin)}"


def _questions(record: Record) -> Iterator[str]:
    for key, (at, problem) in record.questions.items():
        if not _has_excuse(record, at, problem):
            yield f"question: {key} was not foreseen, at {clock(at)}: {problem['title']}"
    for plan, status in record.previews:
        if status["fuses"] and not plan["fuses"]:
            yield "question: the plan before the push lacks the fuse"


def _silent(record: Record) -> Iterator[str]:
    for change in record.day.changes:
        reply = record.replies.get(change.guest)
        if reply is None or change.obstacle is None or change.is_locked_late:
            continue
        if change.obstacle.value not in reply.lower():
            yield f"silent: approve does not name the {change.obstacle.name} of {change.guest}"


def _idle(record: Record) -> Iterator[str]:
    """Each allowed change begins while no other guest has the turn."""
    for change in record.day.changes:
        own, span = record.interruptions.of(change.guest), _span(record, change)
        if own and not record.is_done(change):
            yield f"idle: {change.guest} is interrupted, and lacks its change"
        if span is None or _is_stopped(record, change.guest):
            continue

        free_since = max(span.since, record.answered_at)
        until = min(span.until, own[0].begin if own else record.now)
        for other in (*record.interruptions.all, Interruption("", until)):
            if min(other.begin, until) - free_since > IDLE_MAX_S:
                yield f"idle: {change.guest} waits for nothing since {clock(free_since)}"
                break
            free_since = max(free_since, other.end)


def _stop(record: Record) -> Iterator[str]:
    """The team hears of a guest that is not back, and one question covers all that waited."""
    for broken in _broken(record):
        if not record.site.told(broken.guest):
            yield f"stop: nobody is told that {broken.guest} is not back"
        fuses = [key for key, (_, problem) in record.questions.items() if _is_fuse(problem)]
        if len(fuses) > 1:
            yield f"stop: qlop asks {len(fuses)} times after {broken.guest}"


def _schedule(record: Record) -> Iterator[str]:
    """The status names the time of each waiting change, their order, and what fits."""
    entries = {entry["guest"]: entry for entry in record.evening.get("schedule", ())}
    for change in record.day.changes:
        name, own = change.guest, record.interruptions.of(change.guest)
        if name not in entries:
            if change.consent in _LATER and not change.obstacle:
                yield f"schedule: it lacks {name}"
            continue
        span = span_of(entries[name]["opening"])
        if own and not span.since <= own[0].begin <= span.until + LATE_MAX_S:
            yield f"schedule: {name} had another time than {clock(own[0].begin)}"
        is_promised = entries[name]["fits"] and not entries[name]["held"]
        is_due = span.since < record.now and change.obstacle is not Obstacle.LOCK
        if is_promised and is_due and not own and not _is_stopped(record, name):
            yield f"schedule: {name} should fit, and is not changed"

    free = {change.guest for change in record.day.changes if not change.obstacle}
    begun = [interruption.guest for interruption in record.interruptions.all]
    said = [name for name in entries if name in free and name in begun]
    if said != [name for name in dict.fromkeys(begun) if name in said]:
        yield f"schedule: its order was {said}"


def _report(record: Record) -> Iterator[str]:
    """The last commit is scheduled in the evening, and complete or failed in the morning."""
    day = record.day
    changes = day.changes[day.commits - 1 :: day.commits]
    evening, morning = (record.reports[time].get("result") for time in ("evening", "morning"))
    is_planned = all(change.consent in _LATER and not change.obstacle for change in changes)
    if is_planned and day.window_min > SHORT_WINDOW_MIN and not for_a_person(record.evening):
        if evening != "scheduled":
            yield f"report: the commit is {evening} in the evening"

    broken = {interruption.guest for interruption in _broken(record)}
    if any(change.guest in broken for change in changes):
        expected = {"failed"}
    elif all(map(record.is_done, changes)):
        expected = {"complete"}
    else:
        expected = {"scheduled", "incomplete"}
    if morning not in expected:
        yield f"report: the commit is {morning} in the morning"


def _news(record: Record) -> Iterator[str]:
    """One message names all that the window has changed."""
    names = []
    for change in record.day.changes:
        if change.consent is Consent.WINDOW and record.is_done(change):
            names.append(change.guest)
    site = record.site
    at_night = [
        text
        for text, at in zip(site.messages, site.sent_at, strict=True)
        if at.timestamp() > OPENS
    ]
    news = [text for text in at_night if "Maintenance window" in text]
    if names and sum(all(name in text for name in names) for text in news) != 1:
        yield f"news: {len(news)} messages tell of the window, which has changed {names}"


def _span(record: Record, change: Change) -> Span | None:
    """Return when the interruption may begin."""
    span = record.spans.get(change.guest)
    if span is None:
        return None
    return Span(max(span.since, free_at(change)), span.until)


def _broken(record: Record) -> list[Interruption]:
    names = {change.guest for change in record.day.changes if change.breaks}
    return [outage for outage in record.interruptions.all if outage.guest in names]


def _has_waited(record: Record, name: str, broken: Interruption) -> bool:
    """Return whether a guest only waited for its turn when the broken one had it."""
    (change,) = (change for change in record.day.changes if change.guest == name)
    span = _span(record, change)
    return span is not None and span.since <= broken.begin


def _is_stopped(record: Record, name: str) -> bool:
    return any(broken.guest != name for broken in _broken(record))


def _is_fuse(problem: dict) -> bool:
    return problem["code"] == "fuse"


def _has_excuse(record: Record, at: float, problem: dict) -> bool:
    """Return whether an accident has caused the question, or qlop has warned of it by day."""
    text = f"{problem['title']} {problem['message']}"
    for broken in _broken(record):
        if broken.begin < at and broken.guest in text:
            return True
    changes = [change for change in record.day.changes if change.guest in problem["subjects"]]
    return bool(changes) and all(_is_expected(record, at, problem, change) for change in changes)


def _is_expected(record: Record, at: float, problem: dict, change: Change) -> bool:
    if problem["cause"] == "locked":
        return change.obstacle is Obstacle.LOCK
    if "approval" not in {problem["code"], problem["cause"]}:
        return False
    span = record.spans.get(change.guest)
    if span is None:
        return change.obstacle is Obstacle.LOCK  # The lock has hidden its request.
    if at < span.until:
        return False
    if change.obstacle or _is_stopped(record, change.guest):
        return True
    entries = record.evening.get("schedule", ())
    return any(entry["guest"] == change.guest and not entry["fits"] for entry in entries)
