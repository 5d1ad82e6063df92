"""Take part in a fleet: report on commits, and wait for the previous ring."""

import asyncio
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import progress
from qlop.cycle.controller.git.commit_progress import is_settled
from qlop.cycle.controller.git.git_watch import GitWatch
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import sentence
from qlop.model.status.down import outages
from qlop.model.status.fleet_report import (
    COMMIT_WAITING,
    REPORT_EVERY,
    REPORTS_FAILED,
    ClusterReport,
    FleetStatus,
    Reports,
)
from qlop.model.status.needs import Need, need_of
from qlop.model.status.outage import Cause
from qlop.model.status.status import ObjectStatus, Status
from qlop.model.status.waits import need_in
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, held_in
from qlop.ports import ErrorKind, PortError
from qlop.sources.git_command import GitError
from qlop.sources.git_reports import GitReports

# Report the state of this cluster, and allow only commits that the previous ring has passed.

PAUSE_MAX: Final = timedelta(minutes=1)
OUTAGES_SENT: Final = 5
TEXT_LENGTH_MAX: Final = 500
ID_LENGTH_MIN: Final = 7


class FleetMember:
    """This cluster in its fleet. It decides which commits ``watch`` may use."""

    def __init__(self, settings: Settings, watch: GitWatch) -> None:
        assert settings.fleet is not None, "only created for a fleet"
        self._fleet, self._watch = settings.fleet, watch
        directory = settings.git_directory / "reports"
        self._git = GitReports(settings.fleet, watch.mirror.settings, directory)
        self._page_url = settings.notify.page_url or ""
        self._soak: Soak | None = None
        """None until the last report of this cluster was read."""
        self._report: ClusterReport | None = None
        self._promoted = ""
        self._newest: dict[str, ClusterReport] = {}
        self.status = FleetStatus(reports={})
        watch.allowed = self.allowed if settings.fleet.after else None

    def allowed(self) -> frozenset[str]:
        """Return the commits that may be used. The current one counts, in case the local copy is lost."""
        before = map(self._report_of, self._fleet.after)
        now = self._watch.clock.now()
        passed = [
            frozenset(one.passed if one and not one.is_outdated(now) else ()) for one in before
        ]
        own = self._report_of(self._fleet.name)
        used = own.commit.id if own is not None and own.commit is not None else ""
        return frozenset.intersection(*passed or [frozenset()]) | {used, self._promoted}

    def promote(self, commit: str) -> str:
        """Allow the waiting commit without the previous ring, and return its id.

        Raises:
            PortError: if ``commit`` is not the beginning of its id.
        """
        waiting = self._watch.waiting
        if len(commit) < ID_LENGTH_MIN or not waiting.startswith(commit.lower()):
            message = (
                f"The waiting commit is {waiting:.10}." if waiting else "No commit is waiting."
            )
            raise PortError(ErrorKind.CONFLICT, f"Nothing was changed. {message}")
        self._promoted = waiting
        self._watch.request()
        return waiting

    def note(self, status: Status) -> None:
        """Judge the status of a cycle, and prepare the next report."""
        if self._soak is None:
            return
        objection, down = self._soak.judge(status), [one.message for one in outages(status)]
        if status.commit is None and self._watch.waiting and not self._watch.has_commit:
            down = []  # A new cluster only waits.
        if len(down) > OUTAGES_SENT:
            down[OUTAGES_SENT:] = [f"And {len(down) - OUTAGES_SENT} more."]
        commit, refusal = status.commit, self._watch.problem
        self._report = ClusterReport(
            at=status.at,
            after=self._fleet.after,
            commit=commit and replace(commit, subject=commit.subject[:TEXT_LENGTH_MAX]),
            passed=self._soak.passed,
            objection=objection[:TEXT_LENGTH_MAX],
            waiting=self._waiting(),
            guests=status.wanted,
            ready=status.ready,
            approvals=len(status.awaiting_approval),
            outages=tuple(down),
            problem=(status.stalled or (refusal.message if refusal else ""))[:TEXT_LENGTH_MAX],
            page_url=self._page_url,
        )

    def findings(self) -> tuple[Finding, ...]:
        """Return warnings about a waiting commit, and about the exchange of reports."""
        promote = f"`qlop fleet promote {self._watch.waiting:.10}`"
        found = (
            (
                COMMIT_WAITING,
                self._waiting(),
                f"See `qlop fleet status`. In an emergency: {promote}",
            ),
            (
                REPORTS_FAILED,
                self.status.problem,
                "Later rings may wait. Check the settings `fleet`.",
            ),
        )
        return tuple(
            Finding.warning(code, message, hint=hint) for code, message, hint in found if message
        )

    async def run(self) -> None:
        """Exchange reports regularly. Never returns."""
        while True:
            await self.exchange()
            pause = min(self._watch.mirror.settings.interval, PAUSE_MAX)
            await progress.rest(asyncio.sleep(pause.total_seconds()))

    async def exchange(self) -> None:
        """Read all reports, and publish this cluster's report if it has changed or is due."""
        before, problem = self.allowed(), ""
        try:
            reports = self._without_replays(await self._git.read())
            self.status = replace(self.status, reports=reports)
            sent, new = self._report_of(self._fleet.name), self._report
            if self._soak is None:
                self._soak = Soak(
                    duration=self._fleet.soak, passed=dict(sent.passed if sent else {})
                )
            if new is not None and _is_due(new, sent):
                await self._git.publish(new)
                self.status = FleetStatus(reports={**reports, self._fleet.name: new})
        except GitError as error:
            problem = f"Reports can't be exchanged through {self._fleet.reports_url}: {error}"
        self.status = replace(self.status, problem=problem)
        if self.allowed() != before and self._fleet.after:
            self._watch.request()

    def _without_replays(self, reports: Reports) -> Reports:
        """Ignore reports that were pushed again. An outdated one may be from a wrong clock."""
        found, now = dict(reports), self._watch.clock.now()
        for name, report in reports.items():
            if isinstance(report, str):
                continue
            newest = self._newest.get(name, report)
            if report.at < newest.at and not newest.is_outdated(now):
                found[name] = "The report is ignored, because a newer one was read before."
            else:
                self._newest[name] = report
        return found

    def _report_of(self, name: str) -> ClusterReport | None:
        found = self.status.reports.get(name)
        return found if isinstance(found, ClusterReport) else None

    def _waiting(self) -> str:
        """Return why the newest commit is not in force, empty if no ring prevents this."""
        commit = self._watch.waiting
        if not commit:
            return ""
        for name in self._fleet.after:
            report = self.status.reports.get(name, "Its report was not read yet.")
            if isinstance(report, str):
                reason = report
            elif report.is_outdated(self._watch.clock.now()):
                reason = "Its last report is outdated."
            elif commit in report.passed:
                continue
            elif report.commit is None or report.commit.id != commit:
                reason = "The commit is not in force there."
            else:
                reason = report.objection
            return f"Commit {commit:.10} has not passed in cluster {name}. {reason}"
        return ""


def _is_due(new: ClusterReport, sent: ClusterReport | None) -> bool:
    return sent is None or replace(sent, at=new.at) != new or abs(new.at - sent.at) >= REPORT_EVERY


# Decide whether a commit has passed in this cluster: all changes are made, and nothing fails.

PASSED_KEPT = 50
_OF_GUESTS = frozenset(
    {
        Cause.NOT_RUNNING,
        Cause.UNHEALTHY,
        Cause.NO_GUEST_ANSWERS,
        Cause.NETWORK_LOST,
        Cause.ROUTE_DOWN,
    }
)
"""A commit may have caused these outages."""


@dataclass(slots=True, kw_only=True)
class Soak:
    """The commits that have passed, each with its revision."""

    duration: timedelta
    passed: dict[str, str] = field(default_factory=dict)
    _good_since: tuple[str, datetime] | None = None
    """A revision, and since when it works. Each pause moves this time forward."""
    _paused_at: datetime | None = None
    """The start of a pause. If pauses reset the time, regular backups could block a long soak."""

    def judge(self, status: Status) -> str:
        """Note the status of a cycle. Return why its commit has not passed, empty if it has."""
        if status.commit is None or status.revision is None:
            return "No commit is in force."
        commit, revision = status.commit.id, status.revision
        # A stopped agent must not keep a commit from the other clusters.
        down = [outage for outage in outages(status) if outage.cause is not Cause.HUNG]
        if down or status.stalled or (self._good_since and self._good_since[0] != revision):
            self._good_since = None
        if any(outage.cause in _OF_GUESTS for outage in down):
            self.passed = {one: of for one, of in self.passed.items() if of != revision}
        if commit in self.passed:
            return ""
        if reason := down[0].message if down else status.stalled or _unfinished(status):
            self._paused_at = self._paused_at or status.at
            return sentence(reason)
        if self._good_since and self._paused_at:
            self._good_since = (revision, self._good_since[1] + (status.at - self._paused_at))
        self._paused_at = None
        self._good_since = self._good_since or (revision, status.at)
        end = self._good_since[1] + self.duration
        if status.at < end and revision not in self.passed.values():
            return f"All changes are made. The commit passes at {utc_text(end)}."
        self.passed = dict([*self.passed.items(), (commit, revision)][-PASSED_KEPT:])
        return ""


def _unfinished(status: Status) -> str:
    """Return what does not match the manifests or is not healthy yet, empty if nothing."""
    guests = [guest for guest in status.subjects if not is_settled(guest)]
    objects = (one for one in status.objects if not (one.is_ready or _is_only_kept(one)))
    first = next(iter(guests), None) or next(objects, None)
    if first is None:
        return ""
    held = held_in(first.verdict)
    word = "needs you" if need_in(status, first) is Need.PERSON else "waits"
    state = f"{word} ({held.reason.value})" if held is not None else "is not ready yet"
    return f"The changes are not complete: {first.name} {state}."


def _is_only_kept(one: ObjectStatus) -> bool:
    """Return whether nothing is left to do for an object, such as the job of a retired service."""
    return isinstance(one.verdict, Held) and need_of(one.verdict) is Need.INFO
