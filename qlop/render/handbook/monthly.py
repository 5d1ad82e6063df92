"""Write the monthly report: uptime, backups and restore tests on one page for a manager."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from qlop.model.desired.state import DesiredGuest
from qlop.model.features.restore_tests import TestResult
from qlop.model.messages.text import first_names
from qlop.model.observed.lasting import is_lasting
from qlop.model.units import counted
from qlop.render.handbook import cells, recovery
from qlop.render.handbook.facts import Facts, Month

FILE = "monthly-report.md"
NAMES_SHOWN = 5
_HEADS = (
    *("Guest", "Uptime", "Outages", "Planned off", "Not seen"),
    *("Backups", "Newest backup", "Restore test"),
)


@dataclass(frozen=True, slots=True)
class _Seconds:
    up: int
    down: int
    planned: int
    unknown: int


def page(facts: Facts, month: Month) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    guests = [want for _, want in sorted(facts.desired.guests.items())]
    times = {
        str(name): _Seconds(
            up=sum(one.up for one in days),
            down=sum(one.down for one in days),
            planned=sum(one.planned for one in days),
            unknown=sum(one.unknown for one in days),
        )
        for name, days in month.uptime.items()
    }
    points = (
        f"Uptime: {_uptime(month, times)}",
        f"Backups: {_backups(facts, guests)}",
        f"Restore tests: {_tests(facts, month, guests)}",
        *_unmanaged(facts),
    )
    yield "\n".join(f"- {point}" for point in points)
    yield cells.table(_HEADS, (_row(facts, want, times[want.service]) for want in guests))
    yield (
        "Uptime is the share of the time in which the service of the guest worked. Planned"
        " downtime and time that qlop did not see are left out. Without a health check, a running"
        " guest is assumed to work. The last three columns show the state when this page was"
        " written. [Recovery](recovery.md) has the details."
    )
    yield month.period.mark


def _uptime(month: Month, times: dict[str, _Seconds]) -> str:
    if month.unread:
        return f"{cells.unknown(month.unread)}."
    best = min(times.values(), key=lambda one: one.unknown, default=_Seconds(0, 0, 0, 0))
    if not (seen := best.up + best.down + best.planned):
        return f"{cells.UNKNOWN}. qlop has no measurements of these days."
    down = sorted((one for one in times if times[one].down), key=lambda one: -times[one].down)
    text = "qlop saw no outage."
    if down:
        names = first_names([f"{one} ({_span(times[one].down)})" for one in down], NAMES_SHOWN)
        text = f"**{len(down)} of {counted(len(times), 'service')} had outages:** {names}."
    if not best.unknown:
        return text
    return (
        f"{text} qlop watched {_percent(seen, seen + best.unknown)} of the time. Outages in the"
        f" other {_span(best.unknown)} are unknown."
    )


def _backups(facts: Facts, guests: Sequence[DesiredGuest]) -> str:
    lacking = [want.name for want in guests if not facts.backup_counts.get(want.name)]
    faults: dict[str, list[str]] = {}
    for want in guests:
        for fault in recovery.backup_faults(facts, want):
            faults.setdefault(fault, []).append(want.name)
    return (
        f"found for {len(guests) - len(lacking)} of {counted(len(guests), 'guest')}."
        + _named("None is known for", lacking)
        + "".join(_named(fault.capitalize(), names) for fault, names in faults.items())
        + _named("Storages that could not be read", [*map(cells.text, facts.unread_storages)])
    )


def _tests(facts: Facts, month: Month, guests: Sequence[DesiredGuest]) -> str:
    days = set(map(str, month.period.days))

    def ended(result: TestResult) -> list[str]:
        return [
            want.name
            for want in guests
            if any(
                test.result is result and facts.day(test.at) in days
                for test in recovery.tests_of(facts, want)
            )
        ]

    passed = f"{len(ended(TestResult.PASSED))} of {counted(len(guests), 'guest')}"
    return f"{passed} passed one in these days." + _named("Failed", ended(TestResult.FAILED))


def _unmanaged(facts: Facts) -> Iterator[str]:
    if names := [
        cells.guest(have)
        for vmid, have in sorted(facts.observed.guests.items())
        if vmid not in facts.wanted and is_lasting(have)
    ]:
        yield f"Not covered, because qlop does not manage them: {first_names(names, NAMES_SHOWN)}."


def _row(facts: Facts, want: DesiredGuest, time: _Seconds) -> list[str]:
    without = "off" if time.planned else cells.UNKNOWN
    return [
        want.name,
        _percent(time.up, time.up + time.down) if time.up + time.down else without,
        f"**{_span(time.down)}**" if time.down else "",
        _span(time.planned),
        _span(time.unknown),
        str(facts.backup_counts.get(want.name) or ""),
        _newest(facts, want),
        _last_test(facts, want),
    ]


def _newest(facts: Facts, want: DesiredGuest) -> str:
    """Return only the date, so that each row has one line. The summary has the faults."""
    status = facts.backups.get(want.name)
    if status is None or want.name not in facts.managed:
        return cells.UNKNOWN
    if status.newest_at is None:
        return cells.UNKNOWN if status.is_unread or facts.unread_storages else "**none**"
    day = facts.day(status.newest_at)
    return f"**{day}**" if recovery.backup_faults(facts, want) else day


def _last_test(facts: Facts, want: DesiredGuest) -> str:
    for test in reversed(recovery.tests_of(facts, want)):
        if test.result is TestResult.PASSED:
            return f"passed {facts.day(test.at)}"
        if test.result is TestResult.FAILED:
            return f"**failed {facts.day(test.at)}**"
    return "*none*"


def _named(label: str, names: Sequence[str]) -> str:
    return f" **{label}:** {first_names(names, NAMES_SHOWN)}." if names else ""


def _percent(part: int, whole: int) -> str:
    """Round down, so that a short outage never gives 100 %."""
    return f"{part * 10_000 // whole / 100:g}%"


def _span(seconds: int) -> str:
    """Return a time in whole minutes, rounded up. Empty if it is zero."""
    hours, minutes = divmod(-(-seconds // 60), 60)
    parts = zip((*divmod(hours, 24), minutes), ("d", "h", "min"), strict=True)
    return " ".join(f"{count}{unit}" for count, unit in parts if count)
