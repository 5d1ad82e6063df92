"""Decide whether the daemon is alive, and whether it is ready."""

from datetime import datetime, timedelta

from qlop.daemon.web import bug_query
from qlop.model.bugs import Hides, contained
from qlop.model.evidence import patience
from qlop.model.status.view import View
from qlop.model.text.line import printable
from qlop.model.units import format_span
from qlop.ports import PortError
from qlop.reporting.problems.find import problems_of


def stale_after(view: View) -> timedelta:
    """Return the age after which a status is outdated."""
    return patience(view.interval)


def why_not_alive(view: View) -> str:
    """Return why the daemon should be restarted, empty if it is alive.

    It is alive as long as it finishes cycles or waits for the lease. If the cluster does not
    answer, a restart would not help.
    """
    if view.needs_restart:
        return "a cycle or the lease hangs; see the log"
    status = view.status
    last = status.at if status is not None else view.started_at
    age = view.now - last
    if age > stale_after(view):
        return f"no cycle has finished for {_age(age)}"
    return ""


def why_not_ready(view: View) -> str:
    """Return why the daemon can't do its work, empty if it can.

    The daemon is also ready while the receiver of its messages is down.
    """
    if view.cycle_error:
        return f"the last cycle has failed with {view.cycle_error}; see the log"
    if blind := _why_blind(view):
        return blind
    if not_alive := why_not_alive(view):
        return not_alive
    status = view.status
    if status is None:
        if view.waits_for:
            return f"standby: waiting for {view.waits_for}"
        return "starting: no cycle has finished yet"
    if view.journal_error:
        return f"the journal can't be written: {view.journal_error}"
    with contained(bug_query.ORDERS):
        try:
            view.active_orders()
        except PortError as error:
            return f"the orders of people can't be read: {error}"
    if status.revision is None:
        return status.stalled or "no valid manifests have been read yet"
    return (
        why_old("observed the cluster", status.observed_at, view)
        or why_old("reconciled", status.reconciled_at, view)
        or status.stalled
    )


def cluster_problems(view: View, *, at_most: int, follows_silences: bool = False) -> list[str]:
    """Return one sentence for each outage, or why this daemon can't know the outages."""
    if view.status is None or view.cycle_error or why_not_alive(view):
        return [f"The state of the cluster is unknown ({why_not_ready(view)})."]
    failing = [problem for problem in problems_of(view.status) if problem.fails_probe]
    found = [problem.title for problem in failing if not (follows_silences and problem.silenced)]
    if blind := _why_blind(view):
        found.append(f"The state of the cluster is not fully known ({blind}).")
    more = [f"And {len(found) - at_most} more."] if len(found) > at_most else []
    return [*map(printable, found[:at_most]), *more]


def _why_blind(view: View) -> str:
    """Return which bug may keep people from learning of an outage, empty if none does."""
    for bug in view.bugs:
        for part in bug.parts:
            if part.hides is Hides.OUTAGES:
                return f"a bug in qlop has stopped this part: {part.name}; see the log"
    return ""


def why_old(done: str, at: datetime | None, view: View) -> str:
    """Return that something was last ``done`` too long ago, and why, empty if it was recent."""
    status = view.status
    reason = f": {status.stalled}" if status is not None and status.stalled else ""
    if at is None:
        return f"never {done}{reason}"
    age = view.now - at
    return f"last {done} {_age(age)} ago{reason}" if age > stale_after(view) else ""


def _age(age: timedelta) -> str:
    return format_span(timedelta(seconds=int(age.total_seconds())))
