"""Compare what users get from qlop with the truth of pvesim."""

import math
from collections import Counter
from collections.abc import Mapping
from datetime import UTC, datetime

from tests.laws.incidents import claims
from tests.laws.incidents.claims import Claim
from tests.laws.incidents.truth import BLINDING, Fact, Fault, Span, Truth
from tests.laws.incidents.updates import UpdateOracle

LAG_S = 120
"""A statement may be this old: PVE's list, a cycle, and the collecting of a message."""
BOOT_S = 30
"""A guest may be called recovered while it boots."""
ERROR_S = 120
"""The error of one duration. So much time can pass between two questions to an agent."""
REBOOT_S = 15 * 60
"""The manual gives a node that was shut down this time to return."""
SERIES = 3
SHORT_IN_SERIES_S = 12 * 60
"""After "again and again", the manual promises a message only for longer outages."""
CHECKED_S = 3 * 60
"""So soon must people know what a discovered check can show, after its grace."""
START_PERIOD_S = 5 * 60
"""The grace of a discovered check lasts for a task, and so long after it."""
MESSAGES_MAX = 5
"""More messages about one accident are a flood."""

WITHIN_S = {
    Fault.OFFLINE: 4 * 60,
    Fault.DEAD_SERVICE: 12 * 60,
    Fault.FULL_STORAGE: 13 * 60,
    Fault.MISSING_POOL: 13 * 60,
    Fault.BAD_POOL: 18 * 60,
    Fault.LOCK: 23 * 60,
    Fault.FULL_GUEST: 28 * 60,
    Fault.NO_BACKUP: 40 * 60,
}
"""A fault that lasts so long must have been told. The time of an outage depends on its cause."""
_AFTERWARDS_S = 5 * 60
_INCIDENTS = frozenset({Fault.POWER_CUT, Fault.GAP})
_MAY_FAIL_PROBE = frozenset(
    {Fault.OUTAGE, Fault.OFFLINE, Fault.DEAD_SERVICE, Fault.GAP, Fault.LOST_NETWORK}
)
_TASKS_OF_NODE = frozenset({"startall", "stopall", "vzdump"})


class Oracle:
    """Collects ``mistakes`` and ``counts``. ``close`` ends the judgement of one accident."""

    def __init__(self, truth: Truth) -> None:
        self.truth = truth
        self.mistakes: list[str] = []
        self.counts: Counter[str] = Counter()
        self.claims: list[Claim] = []
        self.open: dict[Fact, Claim] = {}
        self.updates = UpdateOracle(truth, self.object, self.counts)
        self.accidents = 1
        """The number of accidents in the present play."""
        self._in_news: list[Span] = []
        self._since = truth.world.now
        self._judged = len(truth.spans)
        self._messages = 0

    def object(self, kind: str, text: str) -> None:
        mistake = f"{kind}: {text} (in the play of {clock(self._since)})"
        if mistake not in self.mistakes:
            self.mistakes.append(mistake)
            self.counts[kind] += 1

    def read(self, body: str, sent_at: float) -> None:
        """Judge a notification."""
        self._messages += 1
        self.counts["messages"] += 1
        for claim in claims.claims_in(body, sent_at):
            if not claim.faults:
                self.object("not understood", claim.text)
                continue
            self.claims.append(claim)
            if claim.is_end:
                objection = self._against_end(claim)
            elif claim.faults == (Fault.ROUND,):
                objection = self.updates.against_result(" ".join(claim.details))
            elif claim.is_news and claim.faults != (Fault.FAILED_OVER,):  # That fact never ends.
                objection = self._against_news(claim)
            else:
                objection = self._against_alarm(claim)
            if objection:
                self.object("false", f"{claim.label} {claim.text} But {objection}.")

    def _against_end(self, claim: Claim) -> str:
        self.counts["resolved"] += 1
        was_told = self.open.pop(claim.fact, None)
        if not was_told and not self.truth.during(claim.fact, self._since, claim.sent_at):
            return "it never began"
        for span in self.truth.during(claim.fact, claim.stated_at, claim.stated_at):
            if span.end > claim.stated_at + BOOT_S:
                return f"it still {span.fault.value}"
        return ""

    def _against_news(self, claim: Claim) -> str:
        spans = self.truth.during(claim.fact, self._since, claim.sent_at)
        untold = [span for span in spans if span not in self._in_news]
        if not untold:
            return "that has not happened, or was told before"
        span = min(untold, key=lambda span: abs(span.begin - claim.stated_at))
        self._in_news.append(span)
        if span.end > claim.sent_at:
            return "it has not ended"
        duration = claims.stated_duration(claim)
        if duration is None:
            return "it has no duration"
        if not duration[0] - ERROR_S <= span.seconds() <= duration[1] + ERROR_S:
            return f"it lasted {span.seconds():.0f} s"
        return ""

    def _against_alarm(self, claim: Claim) -> str:
        earlier = self.open.get(claim.fact)
        self.open[claim.fact] = claim
        if earlier is not None and earlier.text == claim.text:
            self.object("flood", f"sent twice: {claim.title}")
        if claim.is_series:
            crashes = self.truth.during(claim.fact, claim.sent_at - 86400 - LAG_S, claim.sent_at)
            return "" if len(crashes) >= SERIES else f"it has crashed {len(crashes)} times"
        if claim.faults == (Fault.OUTAGE,) and "reset" in claim.text and self._answers(claim):
            self.object("remedy", f"only an application has failed: {claim.text}")
        implied = [fault for words, fault in claims.DETAILS.items() if words in claim.text]
        for fault in (*claim.faults, *implied):
            if not self.truth.during((fault, claim.subject), claim.sent_at - LAG_S, claim.sent_at):
                return f"it is not true that it {fault.value}"
        return ""

    def _answers(self, claim: Claim) -> bool:
        """Return whether the system of a guest works, and its application refuses connections."""
        spans = self.truth.during(claim.fact, claim.sent_at, claim.sent_at)
        return any(span.cause and span.cause.name == "crash-app" for span in spans)

    def probe(self, lines: list[str]) -> None:
        """Judge the answer of /cluster-ok. Without lines, it is "ok"."""
        now = self.truth.world.now
        recent = [span for span in self.truth.spans if span.end >= now - LAG_S]
        if lines and not any(span.fault in {*_MAY_FAIL_PROBE, Fault.REBOOTS} for span in recent):
            self.object("probe", f"/cluster-ok fails while all works: {lines[0]}")
        for span in recent:
            if lines or span.end <= now or span.fault not in _MAY_FAIL_PROBE:
                continue
            due = self.due_at(span)
            is_known = (due is not None and due < now) or self._told_at(span) is not None
            if is_known and not self._boots(span) and not self._is_in_series(span):
                self.object("probe", f"/cluster-ok passes, but {span.subject} {span.fault.value}")

    def _boots(self, span: Span) -> bool:
        if span.fault is not Fault.OUTAGE:
            return False
        run = self.truth.guest(span.subject).run
        boot_s = BOOT_S + self.truth.start_s(span.subject)
        return run is not None and run.booted_at + boot_s > self.truth.world.now

    def due_at(self, span: Span) -> float | None:
        """Return when people must know of a fault, None if they need not."""
        if span.fault in _INCIDENTS:
            return span.end + _AFTERWARDS_S
        within_s = WITHIN_S.get(span.fault)
        if span.fault is Fault.OUTAGE and span.cause is not None:
            within_s = span.cause.within_s
            if within_s is not None and span.cause.is_checked:
                within_s = min(within_s, self._grace_s(span) + CHECKED_S)
        if span.fault is Fault.LOST_NETWORK and self.truth.has_checks:
            within_s = CHECKED_S
        if within_s is None:
            return None
        if span.fault is Fault.OFFLINE and self.truth.during(
            (Fault.SHUT_DOWN, span.subject), span.begin, span.begin
        ):
            within_s += REBOOT_S
        if self._is_in_series(span):
            within_s = max(within_s, SHORT_IN_SERIES_S)
        gaps = self.truth.during((Fault.GAP, "qlop"), span.begin, span.begin)
        due = max([span.begin, *(gap.end for gap in gaps)]) + within_s
        return due if span.fault is Fault.OUTAGE or span.end > due else None

    def _grace_s(self, span: Span) -> float:
        """Return for how long tasks of PVE excuse an outage."""
        guest, until = self.truth.guest(span.subject), span.begin
        for task in self.truth.world.tasks.values():
            is_of_node = not task.id and task.type in _TASKS_OF_NODE and task.node == guest.node
            if (is_of_node or task.id == str(guest.vmid)) and task.start_at <= until + CHECKED_S:
                until = max(until, (task.end_at or math.inf) + START_PERIOD_S)
        return until - span.begin

    def _is_in_series(self, span: Span) -> bool:
        return (Fault.CRASH, span.subject) in self.open

    def _told_at(self, span: Span) -> float | None:
        facts = {(span.fault, span.subject)}
        if span.fault is Fault.POWER_CUT:
            facts.add((Fault.OFFLINE, span.subject))
        if span.fault is Fault.OUTAGE and span.cause is not None:
            if self._is_in_series(span) and span.seconds() < SHORT_IN_SERIES_S:
                return max(span.begin, self.open[Fault.CRASH, span.subject].sent_at)
            if span.seconds() < _AFTERWARDS_S or self._seconds_in_gaps(span):
                facts |= {(Fault.CRASH, span.subject), (Fault.POWER_CUT, span.cause.node)}
        told_at = None
        for claim in self.claims:
            unlocks = claim.subject == span.subject and " unlock " in claim.text
            names_it = claim.fact in facts or (span.fault is Fault.LOCK and unlocks)
            if names_it and claim.sent_at >= span.begin:
                return told_at or claim.sent_at
            if claim.fact == (span.fault, span.subject):  # The last alarm may still be open.
                told_at = None if claim.is_end or claim.is_news else span.begin
        return told_at

    def awaits_alarm(self) -> bool:
        """Return whether something is not told yet, and qlop still has time for it."""
        for span in self.truth.spans[self._judged :]:
            due = self.due_at(span)
            is_running = span.fault in _INCIDENTS and span.end > self.truth.world.now
            if due and due >= self.truth.world.now and not is_running and not self._told_at(span):
                return True
        return False

    def unresolved(self) -> list[Claim]:
        """Return the alarms whose fault has ended. A series of crashes ends much later."""
        now = self.truth.world.now
        alarms = [claim for claim in self.open.values() if not claim.is_series]
        return [claim for claim in alarms if not self.truth.during(claim.fact, now, now)]

    def close(self, counted_s: Mapping[str, int]) -> None:
        """Judge the time since the last call. ``counted_s`` is qlop's downtime of each guest in it."""
        spans = self.truth.spans[self._judged :]
        for span in spans:
            self._check_told(span)
        for name, seconds in counted_s.items():
            own = [span for span in spans if span.subject == name]
            reboots_s = sum(span.seconds() for span in own if span.fault is Fault.REBOOTS)
            outages = [span for span in own if span.fault is Fault.OUTAGE]
            # A check may see a part of such a reboot. That downtime is true.
            self._check_counted(name, outages, max(0, seconds - round(reboots_s)))
        for claim in self.unresolved():
            self.object("not resolved", claim.title)
            del self.open[claim.fact]
        if self._messages > MESSAGES_MAX * self.accidents:
            self.object("flood", f"{self._messages} messages")
        self._since = self.truth.world.now
        self._judged = len(self.truth.spans)
        self._messages = 0
        self.accidents = 1

    def _check_told(self, span: Span) -> None:
        what = f"{span.subject} {span.fault.value}, since {clock(span.begin)}"
        due = self.due_at(span)
        kind = {Fault.OUTAGE: "outages", Fault.GAP: "gaps"}.get(span.fault, "other faults")
        if span.fault is Fault.OUTAGE and (span.cause is None or span.end > self.truth.world.now):
            self.object("harm", what)
        if due is None:
            self.counts["invisible outages"] += span.fault is Fault.OUTAGE
            self.counts["invisible networks"] += span.fault is Fault.LOST_NETWORK
            return
        is_of_shutdown = span.cause is not None and span.cause.name == Fault.SHUT_DOWN.value
        if is_of_shutdown and span.seconds() < REBOOT_S:
            return  # It has ended in the time of a reboot. Its downtime must still be counted.
        self.counts[kind] += 1
        told_at = self._told_at(span)
        if told_at is None:
            self.object("not told", what)
        elif told_at > due:
            self.object("late", f"{what}: told {told_at - due:.0f} s too late")
        else:
            self.counts[f"{kind} told"] += 1

    def _check_counted(self, name: str, outages: list[Span], counted_s: int) -> None:
        true_s = unseen_s = 0.0
        for span in outages:
            seconds = span.seconds(until=self.truth.world.now)
            hidden_s = seconds if self.due_at(span) is None else self._seconds_in_gaps(span)
            if any(span.begin <= at <= span.end for at in self.truth.restarts):
                # A new daemon counts the time until its own first verdict as unknown.
                hidden_s = min(seconds, hidden_s + ERROR_S)
            if span.cause is not None and span.cause.node:
                # After the boot of a node, the time in the grace of a check counts as unknown.
                hidden_s = min(seconds, hidden_s + self.truth.start_s(name))
            unseen_s += hidden_s
            true_s += seconds - hidden_s
        self.counts["true downtime"] += round(true_s)
        self.counts["invisible downtime"] += round(unseen_s)
        self.counts["counted downtime"] += counted_s
        error_s = ERROR_S * len(outages)
        is_near = true_s - error_s <= counted_s <= true_s + unseen_s + error_s
        if not is_near or (true_s and not unseen_s and not counted_s):
            self.object("uptime", f"{name} was down for {true_s:.0f} s, not for {counted_s} s")

    def _seconds_in_gaps(self, span: Span) -> float:
        gaps = self.truth.during((Fault.GAP, "qlop"), span.begin, span.end)
        gaps += self.truth.during((Fault.DEAD_SERVICE, BLINDING), span.begin, span.end)
        return sum(span.seconds(gap.begin, gap.end) for gap in gaps)


def clock(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%m-%d %H:%M:%S}"
