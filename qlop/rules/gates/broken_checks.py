"""Find the checks that only report, and that a change has broken.

Such a check may have failed for months. So a rollout waits only for those that passed before it,
and the journal gets their names with each change.
"""

from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import MarkForReplacement, ShutdownGuest
from qlop.model.action.verb import verb_of
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import CheckState, Condition, health_of
from qlop.model.guest.works import CheckResult, Works, result_of, time_to_pass
from qlop.model.history import trial
from qlop.model.plan.plan import PlannedAction
from qlop.rules.builder.plan_builder import PlanBuilder


def lost_by_change(builder: PlanBuilder, want: DesiredGuest) -> CheckResult | None:
    """Return the result of the checks that a rollout still waits for, None if there are none."""
    inputs = builder.inputs
    guest = builder.ownership.owned.get(want.replica)
    awaited = _awaited(builder, want)
    if guest is None or want.power is not Power.RUNNING or not awaited:
        return None
    checks = inputs.desired.services[want.service].all_checks
    health = inputs.observed.whole_health(guest.vmid)
    if health is None or health.is_cut_off:
        return None

    not_passing = result_of(checks, health).not_passing
    states = tuple(state for state in not_passing if state.only_reports and state.label in awaited)
    if not states:
        return None
    result = result_of(checks, health_of(states))
    if result.works is not Works.UNASKED:
        return result

    # A guest that boots may have no address yet.
    changed_at = inputs.history.checks_before[want.replica].at
    until = max(changed_at, builder.last_starts.get(want.name, changed_at)) + time_to_pass(checks)
    if inputs.now >= until:
        return None
    builder.replan_at(until)
    return result


def note_passing(builder: PlanBuilder) -> None:
    """Let the journal record with each change which checks must pass after it."""
    desired = builder.inputs.desired
    for name in sorted(builder.actions.keys() & desired.guests.keys()):
        want = desired.guests[name]
        if not desired.services[want.service].reported_checks:
            continue
        # After the first step of a change, or with a second commit, the check is already down.
        labels = passing(builder, want) | _awaited(builder, want)
        noted = expect.CHECKS_BEFORE.of(sorted(labels))
        chain = []
        for planned in builder.actions[name]:
            expects = {**planned.expects, **noted} if _changes(planned) else planned.expects
            chain.append(replace(planned, expects=expects))
        builder.annotate(name, chain)


def _awaited(builder: PlanBuilder, want: DesiredGuest) -> frozenset[str]:
    """Return the checks from before the last change, as long as that change can still spread."""
    history = builder.inputs.history
    before = history.checks_before.get(want.replica)
    if before is None:
        return frozenset()
    predecessors = builder.ownership.predecessors.get(want.replica, ())
    if any(old.power is Power.RUNNING for old in predecessors):
        return before.labels
    desired = builder.inputs.desired
    for name in desired.services[want.service].guests:
        other = desired.guests[name]
        of_other = history.checks_before.get(other.replica)
        if other.index > want.index and (of_other is None or of_other.at < before.at):
            return before.labels
    return frozenset()


def passing(builder: PlanBuilder, want: DesiredGuest) -> frozenset[str]:
    """Return the checks of a guest that only report, and have not failed."""
    guest = builder.ownership.owned.get(want.replica)
    health = builder.inputs.observed.whole_health(guest.vmid) if guest else None
    if health is None:
        return frozenset()
    return frozenset(state.label for state in health.checks if _may_pass(state))


def _may_pass(state: CheckState) -> bool:
    """Return whether a check passes, or had no attempt yet, as right after qlop's start."""
    if not state.only_reports:
        return False
    if state.condition is Condition.UNKNOWN:
        return not (state.has_missed or state.is_unasked)
    return state.condition is Condition.HEALTHY


def _changes(planned: PlannedAction) -> bool:
    """Return whether an action changes a guest, or is the last one that finds it running."""
    if isinstance(planned.action, MarkForReplacement | ShutdownGuest) or expect.TURN.is_in(
        planned
    ):
        return True
    return trial.is_visible(verb_of(planned.action), planned.impact)
