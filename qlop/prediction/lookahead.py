"""Predict the actions that follow after a plan, if all actions succeed.

The planner uses the current state. Actions that wait for another guest are not in the plan yet.
So the effect of each first action is simulated, and the planner runs again, until it has no
more actions. This only depends on its input.
"""

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from qlop.cycle.executor.intent import intended_for
from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import CloneGuest, CreateGuest, SetServers, StartGuest
from qlop.model.desired.state import Desired
from qlop.model.guest.build_mark import template_of
from qlop.model.guest.guest import FileLocation, Power
from qlop.model.history.folds.fold import HistoryFold
from qlop.model.history.records import Finished, GuestsSeen, Outcome
from qlop.model.hold_table import Waiter, is_awaited_by
from qlop.model.ids import ActionId, CycleId, Upid
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.reading import Absent, Known
from qlop.model.value_class import value_class
from qlop.model.verdict import Act, Held, Hold, held_in
from qlop.prediction import predicted_effect
from qlop.rules.creation.first_boot import START_TASK
from qlop.rules.ownership.marks import cd_slot

ROUNDS_MAX = 200
"""One guest needs about five rounds. Services that depend on each other need more."""
HORIZON = timedelta(days=1)
"""No ``qlop apply`` takes longer."""
STEP = timedelta(seconds=1)
_CYCLE = CycleId("predicted")


@value_class
class Lookahead:
    """The predicted actions after a plan. ``whole`` is False if the prediction stops early."""

    actions: tuple[Planned, ...] = ()
    whole: bool = True
    observed: Observed | None = field(default=None, compare=False)
    """The cluster after all actions. None if there are none."""


@dataclass(slots=True, kw_only=True)
class _Prediction:
    """The predicted cluster and history, and the actions that led to them."""

    desired: Desired
    observed: Observed
    now: datetime
    cluster_ahead: timedelta
    folding: HistoryFold
    done: dict[ActionId, Planned] = field(default_factory=dict)

    def carry_out(self, planned: Planned) -> None:
        """Add the effect of an action."""
        history = self.folding.history()
        attempt = history.attempts.get(planned.id, 0) + 1
        self.folding.add(intended_for(planned, cycle=_CYCLE, attempt=attempt, at=self.now))
        self.folding.add(
            Finished(at=self.now, action=planned.id, attempt=attempt, outcome=Outcome.SUCCEEDED)
        )
        self.observed = predicted_effect.after(self.observed, planned, self.now)
        self.observed = with_files_of_new_guest(self.observed, self.desired, planned)
        self.observed = after_first_boots(self.observed, planned, self.now + self.cluster_ahead)
        self.done.pop(planned.id, None)  # A repeated action is shown at its last place.
        self.done[planned.id] = planned

    def pass_time(self, until: datetime) -> None:
        """Set the time to ``until``, but at least one step later."""
        self.now = max(until, self.now + STEP)
        self.observed = replace(self.observed, taken_at=self.now)


def look_ahead(inputs: PlanInput, plan: Plan, folding: HistoryFold) -> Lookahead:
    """Return the predicted actions after ``plan``, which was made from ``inputs``.

    ``folding`` has ``inputs.history``, and is changed. All actions succeed in this prediction,
    and started guests are healthy at once. The actions of the plan itself are not included.
    """
    future = _Prediction(
        desired=inputs.desired,
        observed=ended_first_boots(inputs.observed, plan),
        now=inputs.now,
        cluster_ahead=inputs.cluster_ahead,
        folding=folding,
    )
    current = plan
    for _ in range(ROUNDS_MAX):
        if not _advance(future, current, until=inputs.now + HORIZON):
            return Lookahead(
                actions=_later_actions(future, plan),
                observed=future.observed if future.done else None,
            )
        inputs = replace(
            inputs, observed=future.observed, history=folding.history(), now=future.now
        )
        current = planner.plan(inputs)
        if audit(inputs, current):
            break
    return Lookahead(actions=_later_actions(future, plan), whole=False, observed=future.observed)


def has_future(plan: Plan) -> bool:
    """Return whether ``plan`` has actions, or may be followed by some."""
    return bool(plan.actions or plan.trial_results) or _has_short_hold(plan)


def _later_actions(future: _Prediction, plan: Plan) -> tuple[Planned, ...]:
    first = {planned.id for planned in plan.actions}
    return tuple(planned for id_, planned in future.done.items() if id_ not in first)


def _advance(future: _Prediction, plan: Plan, *, until: datetime) -> bool:
    """Carry out the first actions of a plan, or let time pass. Return False if neither helps."""
    planned_ids = {planned.id for planned in plan.actions}
    ready = [
        planned
        for planned in plan.actions
        if (planned.id not in future.done or isinstance(planned.action, SetServers | StartGuest))
        and not planned_ids & set(planned.after)
    ]
    if (seen := plan.seen) is not None and future.folding.history().has_seen_guests:
        # Otherwise the predicted writes would look like changes by hand.
        future.folding.add(GuestsSeen(at=seen.at, watched=seen.watched, turns=seen.turns))
    for planned in ready:
        future.carry_out(planned)
    for judged in plan.trial_results:
        future.folding.add(judged)
    if ready or plan.trial_results:
        future.pass_time(future.now)
        return True
    later = plan.reconsider_at
    if later is None or not future.now < later <= until or not _has_short_hold(plan):
        return False
    future.pass_time(later)
    return True


def _has_short_hold(plan: Plan) -> bool:
    verdicts = [status.verdict for status in plan.verdicts.values()]
    holds = [verdict.held if isinstance(verdict, Act) else verdict for verdict in verdicts]
    return any(
        isinstance(hold, Held) and is_awaited_by(Waiter.PREDICTION, hold.reason) for hold in holds
    )


# Predict that a VM with qlop's CD runs its user data, and switches itself off.


def ended_first_boots(observed: Observed, plan: Plan) -> Observed:
    """Return the cluster after the first boots for which a plan waits."""
    stopped = {
        guest.vmid: replace(guest, power=Power.STOPPED)
        for one in plan.verdicts.values()
        if (held := held_in(one.verdict)) is not None and held.reason is Hold.VERIFYING
        if one.vmid and (guest := observed.guests.get(one.vmid)) and _has_cd(guest)
    }
    return replace(observed, guests={**observed.guests, **stopped}) if stopped else observed


def _has_cd(guest: ObservedGuest) -> bool:
    config = guest.config.value if isinstance(guest.config, Known) else None
    return config is not None and bool(cd_slot(config)) and not template_of(config.mark)


def after_first_boots(observed: Observed, planned: Planned, at: datetime) -> Observed:
    """Return the cluster after such a start. ``at`` is by the cluster's clock."""
    action = planned.action
    guest = observed.guests.get(action.vmid) if isinstance(action, StartGuest) else None
    if guest is None or not _has_cd(guest):
        return observed
    task = ObservedTask(
        upid=Upid(f"predicted:{guest.vmid}:{len(observed.tasks)}"),
        node=guest.node,
        verb=START_TASK,
        vmid=guest.vmid,
        user="",
        started_at=at,
        exit_status="OK",
    )
    guests = {**observed.guests, guest.vmid: replace(guest, power=Power.STOPPED)}
    return replace(observed, guests=guests, tasks=(task, *observed.tasks))


# Predict that a new VM has none of its files yet, and no HAProxy.


def with_files_of_new_guest(observed: Observed, desired: Desired, planned: Planned) -> Observed:
    """Return the cluster in which the files of a guest that ``planned`` has made can be written."""
    action = planned.action
    if not isinstance(planned, PlannedAction) or not isinstance(action, CloneGuest | CreateGuest):
        return observed
    service, guest = desired.services.get(planned.service), observed.guests.get(action.vmid)
    if service is None or guest is None:
        return observed
    files = {
        FileLocation(vmid=guest.vmid, node=guest.node, path=file.path): Absent()
        for file in service.files
    }
    balancers = {guest.vmid: Absent()} if service.balancer else {}
    return replace(
        observed,
        guest_files={**observed.guest_files, **files},
        load_balancers={**observed.load_balancers, **balancers},
    )
