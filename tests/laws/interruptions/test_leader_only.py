"""Leader only: without the lease, qlop changes nothing."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.laws.support.closed_loop import Simulation, converged, run, settled
from tests.laws.support.guest_strategies import SMALL, wanted
from tests.laws.support.reach import CaseCounter, requires_cases

COUNTER = CaseCounter()
SPANS = st.lists(st.one_of(st.floats(0, 4), st.floats(0, 60)), max_size=8)
"""Creating the guests takes about twenty seconds. Most of these spans are short enough to
interrupt it."""


@pytest.mark.slow  # builds two guests some dozens of times
@pytest.mark.timeout(120)
@requires_cases(COUNTER, cut=5, begun_late=5)
@given(SPANS)
def test_guests_are_created_although_the_lease_is_lost_at_times(spans: list[float]) -> None:
    """``Simulation`` checks that the lease is held at each change."""
    edges = [sum(spans[: place + 1]) for place in range(len(spans))]

    def leads(now: float) -> bool:
        return sum(edge <= now for edge in edges) % 2 == len(edges) % 2

    async def story() -> None:
        simulation = Simulation(wanted(*SMALL), leads=leads)
        await settled(simulation)

        assert converged(simulation)
        first, last = simulation.sent[0][0], simulation.sent[-1][0]
        COUNTER.note("drawn")
        COUNTER.note("cut", when=any(first < edge < last for edge in edges))
        COUNTER.note("begun_late", when=not leads(0.0))

    run(story())


async def test_nothing_is_sent_without_the_lease() -> None:
    simulation = Simulation(wanted(*SMALL), leads=lambda _: False)
    await simulation.run()

    assert (simulation.sent, simulation.records) == ([], [])
    assert simulation.last is not None
    assert simulation.last.status.stalled == "another qlop holds the lease"
