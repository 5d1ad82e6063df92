"""Convergent: every desired state is reached, or a person can resolve what remains."""

from hypothesis import given

from qlop.model.verdict import Act, Converged, Held, Hold
from tests.laws.support.world import Stage, limit_of, run
from tests.strategies.worlds import World, healthy_worlds, worlds

ACTIONABLE = frozenset(Hold) - {Hold.TASK_RUNNING, Hold.IN_FLIGHT, Hold.AMBIGUOUS, Hold.AUDIT}


def _end(world: World) -> Stage:
    return list(run(world, at_most=limit_of(world)))[-1]


@given(healthy_worlds())
def test_desired_state_is_reached_or_held_for_a_reason(world: World) -> None:
    end = _end(world)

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


@given(worlds())
def test_plans_end_in_any_state_of_the_cluster(world: World) -> None:
    assert _end(world).done is None
