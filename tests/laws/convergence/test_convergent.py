"""Convergent: every desired state is reached, or a person can resolve what remains."""

from qlop.model.verdict import Act, Converged, Held, Hold
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.worlds import healthy_worlds, worlds

ACTIONABLE = frozenset(Hold) - {Hold.TASK_RUNNING, Hold.IN_FLIGHT, Hold.AMBIGUOUS, Hold.AUDIT}


@for_all(healthy_worlds())
def test_desired_state_is_reached_or_held_for_a_reason(world: PlannedWorld) -> None:
    end = world.stages[-1]

    for subject in end.plan.verdicts.values():
        match subject.verdict:
            case Converged():
                pass
            case Held(reason=reason, message=message, remedy=remedy):
                assert reason in ACTIONABLE
                assert message
                assert remedy
            case Act():
                raise AssertionError(subject)


@for_all(worlds())
def test_plans_end_in_any_state_of_the_cluster(world: PlannedWorld) -> None:
    assert world.stages[-1].done is None
