"""Compare the checks that only report before and after an update.

A check that passed before and fails afterwards makes the update fail. It causes no rollback.
"""

from dataclasses import replace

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
    labels |= {
        _of_application(state)
        for state in states
        if state.label in labels and state.is_of_web_server is False
    }
    if is_repeated:
        labels |= _passed_before(builder, target)
    if not labels:
        return update
    return replace(update, expects={**update.expects, **expect.PASSED_CHECKS.of(sorted(labels))})


def not_back(builder: PlanBuilder, target: RunGuest) -> list[CheckState]:
    """Return the checks that have passed before the last update, and do not pass now."""
    labels = _passed_before(builder, target)
    states = _states(builder, target)
    return [state for state in states if state.label in labels and not _passes(state)]


def is_cut_off(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether the checks fail together with those of the other guests in a network."""
    health = builder.inputs.observed.whole_health(target.guest.vmid)
    return health is not None and health.is_cut_off


def _passed_before(builder: PlanBuilder, target: RunGuest) -> frozenset[str]:
    installation = builder.inputs.history.installations.get(target.want.replica)
    return installation.passed_checks if installation else frozenset()


def _states(builder: PlanBuilder, target: RunGuest) -> list[CheckState]:
    health = builder.inputs.observed.whole_health(target.guest.vmid)
    states = [state for state in health.checks if state.only_reports] if health else []
    return [_judged(state, builder, target) for state in states]


def _judged(state: CheckState, builder: PlanBuilder, target: RunGuest) -> CheckState:
    """Let a check fail if its application answered before the last update, and no longer does.

    An update can make a web server send ``index.php`` as a file, or bring its start page back.
    """
    last = builder.inputs.history.installations.get(target.want.replica)
    is_replaced = _passes(state) and state.is_of_web_server and not state.is_cached
    if last is None or not is_replaced or _of_application(state) not in last.passed_checks:
        return state
    return replace(
        state,
        condition=Condition.UNHEALTHY,
        failing_since=max(state.since, last.at),
        message="only the web server answers, no longer the application",
    )


def _of_application(state: CheckState) -> str:
    """Return what the journal records beside the label of a check that an application answers."""
    return f"{state.label}, answered by an application"


def _passes(state: CheckState) -> bool:
    return state.condition is Condition.HEALTHY and not state.has_missed
