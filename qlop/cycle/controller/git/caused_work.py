"""Find the work that a commit causes outside the guests that it edits.

qlop plans the same cluster with the manifests before and after the commit. So a backup, a drain or a
change by hand is in both plans, and no rule has to say which guests it reaches.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from qlop.cycle.planner import planner
from qlop.model.action.action_id import approval_key
from qlop.model.desired.state import Desired
from qlop.model.history.commits import CommitActive, Consequence, owners_of, window_wait
from qlop.model.history.records import History
from qlop.model.ids import ActionId, ServiceName
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.status.consequences import UNHEALTHY, work_left
from qlop.model.status.status import Status
from qlop.model.verdict import Act, Held, Hold, Verdict


def plan_with(inputs: PlanInput, before: Desired) -> Plan:
    """Return the plan that the cluster would have without the commit."""
    return planner.what_if(replace(_when_idle(inputs), desired=before))


def earlier_requests(old: Plan, active: CommitActive, history: History) -> tuple[ActionId, ...]:
    """Return what the edited guests have waited for already: approvals and windows.

    It is the commit's own if one of its keys may wait for it, or if the commit replaces another.
    """
    lacking = {guest for key in active.changes or () if key.is_open for guest in key.guests}
    services = {*active.services}
    for incomplete in history.incomplete_commits.values():
        services -= incomplete.unfinished - {
            *incomplete.after(replace(active, earlier=())).awaited
        }
    waits = []
    for request in old.awaiting_approval:
        if isinstance(request, PlannedAction):
            waits.append((request.action.subject, approval_key(request.action)))
    for guest, entry in old.verdicts.items():
        if isinstance(entry.verdict, Held) and entry.verdict.reason is Hold.WINDOW:
            waits.append((guest, window_wait(guest)))
    return tuple(
        wait for guest, wait in waits if guest not in lacking and services & {*owners_of(guest)}
    )


def consequences(
    inputs: PlanInput, old: Plan, status: Status, edited: Collection[ServiceName]
) -> Iterator[Consequence]:
    """Yield the guests and objects with work that they would not have in the plan ``old``."""
    new = planner.what_if(_when_idle(inputs))
    old_verdicts = _verdicts(old)
    new_verdicts = _verdicts(new)
    earlier = work_left(old_verdicts, old.awaiting_approval)
    awaited = {guest.name for guest in status.subjects if guest.service in edited}
    unhealthy = {guest.name for guest in status.subjects if guest.awaits_health}
    for subject, work in sorted(work_left(new_verdicts, new.awaiting_approval).items()):
        was_due = isinstance(old_verdicts.get(subject), Act)
        is_only_delayed = was_due and isinstance(new_verdicts.get(subject), Held)
        if subject in awaited or is_only_delayed or work <= earlier[subject]:
            continue
        if subject in unhealthy:
            earlier[subject].add(UNHEALTHY)
        yield Consequence(subject=subject, earlier=tuple(sorted(earlier[subject])))


def _when_idle(inputs: PlanInput) -> PlanInput:
    """Return the input without running tasks. The plan of a busy guest only says that it is busy."""
    observed = inputs.observed
    guests = {vmid: replace(guest, lock="") for vmid, guest in observed.guests.items()}
    ended = tuple(task for task in observed.tasks if task.exit_status)
    return replace(
        inputs,
        observed=replace(observed, guests=guests, tasks=ended),
        history=replace(inputs.history, inflight={}, objects_in_flight={}),
    )


def _verdicts(plan: Plan) -> dict[str, Verdict]:
    return {str(entry.subject): entry.verdict for entry in plan.all_verdicts}
