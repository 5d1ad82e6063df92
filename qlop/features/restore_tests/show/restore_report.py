"""Show how long recoveries take: measured in restore tests and undone changes."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from html import escape
from statistics import median

from qlop.model.features.dumps import DumpStatus
from qlop.model.features.restore_tests import CopyChecked, RestoreTested, TestResult
from qlop.model.guest.purpose import Recovery
from qlop.model.history.records import JournalRecord
from qlop.model.history.trial import TrialJudged, TrialResult
from qlop.model.ids import GuestName
from qlop.model.plan import copy_checks
from qlop.model.text.duration import duration_text
from qlop.model.text.json_value import Document, Plain, json_value
from qlop.model.text.line import Line, Span, Tone, line, table
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class

TREND = 5
"""How many of the last results a trend shows."""

_TONES = {
    TestResult.PASSED: Tone.GOOD,
    TestResult.FAILED: Tone.BAD,
    TestResult.NOT_VERIFIED: Tone.WARN,
}


@value_class
class Scenario:
    """A kind of recovery. Its two fixed times, in minutes, only fill published keys of the JSON."""

    name: str
    by_hand: str
    automated: str


REBOOT = Scenario(name="server reboot", by_hand="3.63", automated="1.8")
BAD_CHANGE = Scenario(name="misconfiguration", by_hand="0.12", automated="0.08")
DATA_RECOVERY = Scenario(name="data recovery", by_hand="> 30", automated="16")
_SCENARIOS = {Recovery.REBOOT: REBOOT, Recovery.BAD_CHANGE: BAD_CHANGE}


@value_class
class DumpTested:
    """The test of a dump, with the fields that the test of a backup has."""

    at: datetime
    backup: str
    result: TestResult
    message: str
    took: timedelta | None
    age: timedelta
    time_max: timedelta | None
    data_loss_max: timedelta | None


@value_class
class RecoveryReport:
    """The restore tests of each guest and dump, oldest first, and the times of each scenario."""

    tests: Mapping[str, Sequence[DumpTested | RestoreTested]]
    measured: Mapping[Scenario, Sequence[timedelta]]
    problems: Sequence[str]
    """The recoveries that could not be measured the last time, with the reason."""


def report(records: Iterable[JournalRecord], dumps: Iterable[DumpStatus] = ()) -> RecoveryReport:
    """Return the recovery times in the journal, and those of the dumps that are kept."""
    tests: dict[str, list[DumpTested | RestoreTested]] = defaultdict(list)
    last: dict[str, CopyChecked] = {}
    bad_since: dict[GuestName, datetime] = {}
    measured: dict[Scenario, list[timedelta]] = {REBOOT: [], BAD_CHANGE: [], DATA_RECOVERY: []}
    for record in records:
        match record:
            case RestoreTested(took=took):
                tests[record.name].append(copy_checks.as_recorded(record))
                if took is not None:
                    measured[DATA_RECOVERY].append(took)
            case CopyChecked(recovery=Recovery() as recovery, took=took):
                last[f"{recovery.value} of {record.name}"] = record
                if took is not None:
                    measured[_SCENARIOS[recovery]].append(took)
            case TrialJudged(subject=name, result=TrialResult.BAD):
                bad_since[name] = record.at
            case TrialJudged(subject=name, result=TrialResult.RESTORED) if name in bad_since:
                measured[BAD_CHANGE].append(record.at - bad_since.pop(name))
            case _:
                pass
    for status in dumps:
        for test in _dump_tests(status):
            tests[f"{status.name} (dump)"].append(test)
    problems = [
        f"{what}: {one.result.value}: {one.message}"
        for what, one in last.items()
        if one.took is None
    ]
    return RecoveryReport(tests=dict(sorted(tests.items())), measured=measured, problems=problems)


def _dump_tests(status: DumpStatus) -> list[DumpTested]:
    return [
        DumpTested(
            at=dump.test.at,
            backup=dump.began_at.isoformat(),
            result=TestResult.PASSED if dump.is_verified else TestResult.NOT_VERIFIED,
            message=dump.problem,
            took=dump.test.took,
            age=dump.test.at - dump.began_at,
            time_max=None,
            data_loss_max=status.max_data_loss,
        )
        for dump in status.dumps
        if dump.test is not None
    ]


def report_lines(found: RecoveryReport) -> list[Line]:
    """Return the report as text."""
    lines = _tests_lines(found.tests)
    rows = [_head("recovery", "minutes")]
    rows += [
        (Span(one.name), Span(_median_text(times), Tone.STRONG))
        for one, times in found.measured.items()
    ]
    notes = [line(Span(problem, Tone.WARN)) for problem in found.problems]
    if not notes and not all(found.measured.values()):
        notes = [
            line("To measure all: qlop restore-test NAME --measure reboot --measure bad-change")
        ]
    return [*lines, line(), *table(rows), *notes]


def _tests_lines(tests: Mapping[str, Sequence[DumpTested | RestoreTested]]) -> list[Line]:
    if not tests:
        return [line("No restore test has ended yet. To run one: qlop restore-test NAME")]
    rows = [_head("guest", "last test", "result", "recovery time", "lost time", "trend")]
    rows += [_row(name, results) for name, results in tests.items()]
    messages = [
        line(f"{name}: ", Span(results[-1].message, _TONES[results[-1].result]))
        for name, results in tests.items()
        if results[-1].message
    ]
    return [*table(rows), *messages]


def _head(*titles: str) -> tuple[Span, ...]:
    return tuple(Span(title, Tone.DIM) for title in titles)


def _row(name: str, results: Sequence[DumpTested | RestoreTested]) -> tuple[Span, ...]:
    last = results[-1]
    times = [duration_text(one.took) if one.took else one.result.value for one in results[-TREND:]]
    return (
        Span(name, Tone.STRONG),
        Span(utc_text(last.at)),
        Span(last.result.value, _TONES[last.result]),
        Span(_with_objective(last.took, last.time_max)),
        Span(_with_objective(last.age if last.backup else None, last.data_loss_max)),
        Span(" → ".join(times), Tone.DIM),
    )


def _with_objective(measured: timedelta | None, objective: timedelta | None) -> str:
    text = duration_text(measured) if measured is not None else "-"
    return f"{text} (objective {duration_text(objective)})" if objective is not None else text


def _median_text(times: Sequence[timedelta]) -> str:
    if not times:
        return "not measured yet"
    minutes = median(time.total_seconds() for time in times) / 60
    return f"{minutes:.2f} (median of {len(times)})"


def report_document(found: RecoveryReport) -> Document:
    """Return the report for JSON."""
    tests: list[Plain] = [
        {
            "guest": name,
            "at": json_value(one.at),
            "result": one.result.value,
            "message": one.message,
            "backup": one.backup,
            "recovery_s": one.took.total_seconds() if one.took is not None else None,
            "recovery_objective_s": one.time_max.total_seconds() if one.time_max else None,
            "lost_s": one.age.total_seconds(),
            "lost_objective_s": one.data_loss_max.total_seconds() if one.data_loss_max else None,
        }
        for name, results in found.tests.items()
        for one in results
    ]
    scenarios: list[Plain] = [
        {
            "name": one.name,
            "by_hand_minutes": one.by_hand,
            "automated_minutes": one.automated,
            "measured_s": [time.total_seconds() for time in times],
        }
        for one, times in found.measured.items()
    ]
    return {"tests": tests, "scenarios": scenarios, "problems": [*found.problems]}


_SVG = "http://www.w3.org/2000/svg"
WIDTH, HEIGHT, MARGIN = 800, 320, 48
_COLORS = ("#1f77b4", "#d62728", "#2ca02c", "#9467bd", "#ff7f0e", "#17becf")


def report_svg(document: Plain) -> str:
    """Return a plot of the recovery times in a ``report_document``, as SVG.

    Each guest has a line with a point for each successful test.
    """
    points = _points(document)
    flat = [point for line_ in points.values() for point in line_]
    begin, end = (min(at for at, _ in flat), max(at for at, _ in flat)) if flat else (0.0, 1.0)
    most = max((minutes for _, minutes in flat), default=1.0) or 1.0

    def place(at: float, minutes: float) -> tuple[float, float]:
        x = MARGIN + (at - begin) / ((end - begin) or 1) * (WIDTH - 2 * MARGIN)
        return round(x, 1), round(HEIGHT - MARGIN - minutes / most * (HEIGHT - 2 * MARGIN), 1)

    parts = [
        f'<svg xmlns="{_SVG}" viewBox="0 0 {WIDTH} {HEIGHT}" font-size="12">',
        f'<path d="M{MARGIN} {MARGIN}V{HEIGHT - MARGIN}H{WIDTH - MARGIN}" fill="none" stroke="#888"/>',
        f'<text x="{MARGIN}" y="{MARGIN - 12}">Recovery time in minutes (up to {most:.1f})</text>',
    ]
    for number, (name, found) in enumerate(sorted(points.items())):
        color = _COLORS[number % len(_COLORS)]
        places = [place(*point) for point in found]
        path = " ".join(f"{x},{y}" for x, y in places)
        parts.append(f'<polyline points="{path}" fill="none" stroke="{color}"/>')
        parts += [f'<circle cx="{x}" cy="{y}" r="3" fill="{color}"/>' for x, y in places]
        y = HEIGHT - MARGIN + 20
        parts.append(
            f'<text x="{MARGIN + 120 * number}" y="{y}" fill="{color}">{escape(name)}</text>'
        )
    return "\n".join([*parts, "</svg>", ""])


def _points(document: Plain) -> dict[str, list[tuple[float, float]]]:
    """Return the time and the minutes of each successful test, by guest."""
    tests = document.get("tests") if isinstance(document, dict) else None
    found: dict[str, list[tuple[float, float]]] = defaultdict(list)
    if not isinstance(tests, list):
        return found
    for test in tests:
        if isinstance(test, dict) and isinstance(seconds := test.get("recovery_s"), int | float):
            at = datetime.fromisoformat(str(test.get("at"))).timestamp()
            found[str(test.get("guest"))].append((at, seconds / 60))
    return found
