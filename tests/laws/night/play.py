"""Play a day and its night on the inherited site, and keep what qlop has said.

The team knows only what commands print. The window opens at 01:15, so the day is short.
"""

import json
import math
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from tests.inherited.site import adopted
from tests.laws.bugs.service import Service, as_service
from tests.laws.night.drawing import CONTAINERS, Change, Consent, Day, Obstacle
from tests.laws.night.witness import Interruptions
from tests.laws.untidy.site import UntidySite

OPENS = datetime(2026, 11, 30, 1, 15, tzinfo=UTC).timestamp()
HOUR_S = 3600
CALM_S = 3 * 60
"""A play ends so long after its last event."""
NOT_BACK_S = 15 * 60
"""By then, qlop has given up waiting for a guest."""
_STATUS_EVERY_S = 60
_NEW_SERVER = "10.10.20.53"
_POLICIES = {Consent.WINDOW: "window", Consent.POLICY: "do"}
_APPROVALS = {
    Consent.NOW: "",
    Consent.FROM: " --from 01:15",
    Consent.IN_WINDOW: " --window night",
}
_APPROVE = re.compile(r"`(qlop approve [0-9a-f]{8,})`")


@dataclass(frozen=True)
class Span:
    """A time in which an interruption may begin."""

    since: float
    until: float = math.inf


@dataclass
class Record:
    """What qlop has said by day and at night, and what has happened."""

    day: Day
    site: UntidySite
    interruptions: Interruptions
    previews: list[tuple[dict, dict]] = field(default_factory=list)
    """For each commit, its plan before the push, and the status after it."""
    reports: dict[str, dict] = field(default_factory=dict)
    """The report about the last commit, in the "evening" and in the "morning"."""
    evening: dict = field(default_factory=dict)
    """The last status of the day."""
    spans: dict[str, Span] = field(default_factory=dict)
    replies: dict[str, str] = field(default_factory=dict)
    """What ``qlop approve`` has printed for each guest."""
    answered_at: float = 0
    """When the team has last answered a fuse."""
    questions: dict[str, tuple[float, dict]] = field(default_factory=dict)
    """Each problem that has needed a person only after the day, with its first time."""
    was_killed: bool = False

    @property
    def now(self) -> float:
        return self.site.now().timestamp()

    def is_done(self, change: Change) -> bool:
        """Return whether the guest runs with the value of its commit, or is off."""
        run = self.site.guest(change.guest).run
        if change.stops or run is None:
            return change.stops and run is None
        if change.guest in CONTAINERS:
            return run.booted_with.get("nameserver") == _NEW_SERVER
        return str(run.booted_with["cores"]) == "3"


def free_at(change: Change) -> float:
    """Return when the obstacle of a guest ends."""
    return OPENS + 60 * change.free_at_min if change.obstacle else 0


def clock(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%T}"


@contextmanager
def played(root: Path, day: Day) -> Iterator[Record]:
    """Yield the record in the morning. A failed assertion gets the transcript."""
    names = [change.guest for change in day.changes]
    with adopted(root, *names, kind=UntidySite) as site, as_service(site) as service:
        try:
            _prepare(site, day)
            record = Record(day, site, Interruptions(site.world, day.changes, _noter(site)))
            _commit(record)
            _answer(record)
            assert record.now < OPENS, "the day is too long"
            _play_night(record, service)
            yield record
        except AssertionError as error:
            error.add_note("\n".join([*map(repr, day.changes), *site.transcript]))
            raise
        finally:
            service.kill()


def _noter(site: UntidySite) -> Callable[[str], None]:
    return lambda text: site.transcript.append(f"Mon {clock(site.world.now)} {text}")


def _prepare(site: UntidySite, day: Day) -> None:
    """Commit the window, the policies and the checks, and then set up the obstacles."""
    closes = clock(OPENS + 60 * day.window_min)[:5]
    window = f'{{name: night, days: [mon], start: "01:15", end: "{closes}"}}'
    site.edit("cluster", f"policy: {{windows: [{window}]}}")
    for change in day.changes:
        name = change.guest
        if policy := _POLICIES.get(change.consent):
            site.edit(name, f"changes: {{impact: {{reboot: {policy}, downtime: {policy}}}}}")
        if change.consent is Consent.WINDOW:
            site.edit(name, "windows: [night]")
        if change.depends_on:
            site.edit(name, f"dependsOn: [{change.depends_on}]")
        if change.has_check:
            site.edit(name, "health: [{http: {port: 80}}]")
    site.push("Allow changes at night")
    site.wait(60)

    for change in day.changes:
        name, vmid = change.guest, site.guest(change.guest).vmid
        if change.start_s:
            site.do(f"guest {vmid} slow-start {change.start_s}")
        if change.breaks:
            site.do(f"guest {vmid} app needs {'nameserver=' if name in CONTAINERS else 'cores=2'}")
        if change.obstacle is Obstacle.LOCK and not change.is_locked_late:
            site.do(f"lock {vmid} backup")
        if change.obstacle is Obstacle.SUSPENSION:
            site.command(f"qlop suspend {name} --until {clock(free_at(change))[:5]} -r vendor")


def _commit(record: Record) -> None:
    site, day = record.site, record.day
    for number in range(day.commits):
        for change in day.changes[number :: day.commits]:
            site.edit(change.guest, _edit_of(change))
            if change.consent is Consent.POLICY:
                record.spans[change.guest] = Span(record.now)
        site.note(f"COMMIT {[change.guest for change in day.changes[number :: day.commits]]}")
        plan = _json_of(site, "qlop plan .")
        site.push(f"Change guests, part {number + 1}")
        site.wait(20)
        site.command("qlop plan")
        record.previews.append((plan, site.status()))
        _answer_fuses(record)


def _edit_of(change: Change) -> str:
    if change.stops:
        return "power: stopped"
    if change.guest in CONTAINERS:
        return f"dns: {{servers: [{_NEW_SERVER}]}}"
    return "cpu: {cores: 3}"


def _answer(record: Record) -> None:
    """Give the drawn approvals, and answer each other question with its printed command."""
    site = record.site
    for change in record.day.changes:
        if change.consent in _APPROVALS:
            _approve(record, change)
        if change.is_locked_late:
            site.do(f"lock {site.guest(change.guest).vmid} backup")
    _answer_fuses(record)

    site.command("qlop status")
    record.reports["evening"] = _report(site)
    record.evening = site.status()
    (window,) = record.evening["windows"]
    for change in record.day.changes:
        if change.consent is Consent.WINDOW:
            record.spans[change.guest] = span_of(window)


def _answer_fuses(record: Record) -> None:
    for problem in for_a_person(record.site.status()):
        command = _APPROVE.search(problem["remedy"])
        if command and problem["code"] == "fuse":
            record.site.command(command[1])
            record.answered_at = record.now


def _approve(record: Record, change: Change) -> None:
    site, name = record.site, change.guest
    typed_at = record.now
    record.replies[name] = site.command(f"qlop approve {name}{_APPROVALS[change.consent]}")
    if change.obstacle is Obstacle.LOCK and "error:" in record.replies[name]:
        return  # A locked guest has no request yet.
    if change.consent is Consent.NOW:
        record.spans[name] = Span(typed_at, typed_at + HOUR_S)
        return

    status = site.status()
    for order in (*status["orders"], *status["planned_orders"]):
        if order["kind"] == "approve" and order["action"].startswith(f"{name}/"):
            record.spans[name] = span_of(order)


def span_of(said: dict) -> Span:
    since, until = (datetime.fromisoformat(said[key]).timestamp() for key in ("since", "until"))
    return Span(since, until)


def for_a_person(status: dict) -> list[dict]:
    return [problem for problem in status["problems"] if problem["need"] == "person"]


def _play_night(record: Record, service: Service) -> None:
    """Nobody answers. The only work of people is the unlock at its drawn time."""
    site = record.site
    known = {problem["key"] for problem in for_a_person(record.evening)}
    read_at = record.now
    while record.now < _morning(record):
        site.sleep_through(5 if _awaits_kill(record) else 30)
        _unlock(record)
        if _is_time_to_kill(record):
            record.was_killed = True
            site.note("KILL")
            service.kill()
            service.start()
        elif record.now >= read_at + _STATUS_EVERY_S:
            read_at = record.now
            for problem in for_a_person(site.status()):
                if problem["key"] not in {*known, *record.questions}:
                    record.questions[problem["key"]] = record.now, problem
                    site.note(f"QUESTION {problem['key']}: {problem['message']}")
    site.command("qlop status")
    record.reports["morning"] = _report(site)


def _report(site: UntidySite) -> dict:
    commit = site.status()["commit"]["id"]
    site.command(f"qlop report {commit}")
    return _json_of(site, f"qlop report {commit}")


def _json_of(site: UntidySite, line: str) -> dict:
    shown = site.command(f"{line} --json")
    del site.transcript[-2:]
    return json.JSONDecoder().raw_decode(shown, shown.index("{\n"))[0]


def _morning(record: Record) -> float:
    """Return when nothing more should happen, as far as the night has gone."""
    closes = OPENS + 60 * record.day.window_min
    events = [closes, *map(free_at, record.day.changes)]
    for interruption in record.interruptions.all:
        waits_until = max(interruption.begin, closes) + NOT_BACK_S
        events.append(min(interruption.end, waits_until))
    return min(max(events) + CALM_S, OPENS + 2 * HOUR_S)


def _unlock(record: Record) -> None:
    for change in record.day.changes:
        guest = record.site.guest(change.guest)
        is_locked = change.obstacle is Obstacle.LOCK and "lock" in guest.config
        if is_locked and record.now >= free_at(change):
            record.site.note(f"UNLOCK {change.guest}")
            record.site.do(f"unlock {guest.vmid}")


def _awaits_kill(record: Record) -> bool:
    return (
        record.day.kill_after_s is not None and not record.was_killed and record.now > OPENS - 30
    )


def _is_time_to_kill(record: Record) -> bool:
    if not _awaits_kill(record):
        return False
    begins = [interruption.begin for interruption in record.interruptions.all]
    at_night = [begin for begin in begins if begin >= OPENS]
    return bool(at_night) and record.now >= at_night[0] + record.day.kill_after_s
