"""Compare the checks that only report before and after an update.

A check that passed before and fails afterwards makes the update fail. It causes no rollback.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.features.software.plan.run_steps import RunGuest
from qlop.model.action import expect
from qlop.model.guest.health import CheckState, Condition
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder.plan_builder import PlanBuilder


def without_result(builder: PlanBuilder, target: RunGuest) -> list[str]:
    """Return the checks that will pass or fail soon. An update needs their result from before it."""
    return [
        state.label
        for state in _states(builder, target)
        if state.condition is not Condition.UNHEALTHY and not (_passes(state) or state.is_unasked)
    ]


def with_passing(
    builder: PlanBuilder, target: RunGuest, update: ProposedAction, *, is_repeated: bool
) -> ProposedAction:
    """Let the journal record the passing checks. A new attempt must also repair those of the last."""
    states = _states(builder, target)
    labels = {state.label for state in states}
    labels -= {state.label for state in states if not _passes(state)}
    proving = labels - {state.label for state in states if state.is_of_web_server is not False}
    if is_repeated:
        labels |= _passed_before(builder, target)
        proving |= _proved_before(builder, target)
    if not labels:
        return update
    expects = expect.PASSED_CHECKS.of(sorted(labels)) | expect.PROVING_CHECKS.of(sorted(proving))
    return replace(update, expects={**update.expects, **expects})


def not_back(builder: PlanBuilder, target: RunGuest) -> list[CheckState]:
    """Return the checks that have passed before the last update, and do not pass now."""
    labels = _passed_before(builder, target)
    states = _states(builder, target)
    failing = [state for state in states if state.label in labels and not _passes(state)]
    return [*failing, *without_application(builder, target)]


def without_application(builder: PlanBuilder, target: RunGuest) -> list[CheckState]:
    """Return the checks that the application has answered before, and now only its web server."""
    labels = _proved_before(builder, target)
    return [
        replace(state, message="only the web server answers, with a static file or a redirect")
        for state in _states(builder, target)
        if state.label in labels and _passes(state)
        if state.is_of_web_server and not state.is_cached
    ]


def have_recovered(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether the checks from before the last update have passed for a whole watch."""
    labels = _passed_before(builder, target)
    has_checks = any(state.label in labels for state in _states(builder, target))
    return has_checks and not (not_back(builder, target) or have_just_returned(builder, target))


def have_just_returned(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether one of these checks has passed for less than a watch, as in a crash loop."""
    labels = _passed_before(builder, target)
    times = [state.since for state in _states(builder, target) if state.label in labels]
    if not times:
        return False
    watched_at = max(times) + target.service.rollback.watch
    if builder.inputs.now >= watched_at:
        return False
    builder.replan_at(watched_at)
    return True


def start_period(target: RunGuest) -> timedelta:
    """Return the longest time that one of these checks gets after a start."""
    periods = (check.start_period for check in target.service.reported_checks)
    return max(periods, default=timedelta())


def is_cut_off(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether the checks fail together with those of the other guests in a network."""
    health = builder.inputs.observed.whole_health(target.guest.vmid)
    return health is not None and health.is_cut_off


def _passed_before(builder: PlanBuilder, target: RunGuest) -> frozenset[str]:
    installation = builder.inputs.history.installations.get(target.want.replica)
    return installation.passed_checks if installation else frozenset()


def _proved_before(builder: PlanBuilder, target: RunGuest) -> frozenset[str]:
    installation = builder.inputs.history.installations.get(target.want.replica)
    return installation.proving_checks if installation else frozenset()


def _states(builder: PlanBuilder, target: RunGuest) -> list[CheckState]:
    health = builder.inputs.observed.whole_health(target.guest.vmid)
    return [state for state in health.checks if state.only_reports] if health else []


def _passes(state: CheckState) -> bool:
    return state.condition is Condition.HEALTHY and not state.has_missed
