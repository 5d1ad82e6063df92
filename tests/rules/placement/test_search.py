"""The search places as many guests as OR-tools does."""

import pytest

from qlop.rules.placement.search import place

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]  # runs a solver


@pytest.mark.parametrize(
    ("nodes", "guests", "cases", "share"),
    [(3, 10, 60, 1), (5, 16, 10, 0.98), (8, 24, 5, 0.98), (32, 94, 2, 0.98)],
)
def test_search_agrees_with_the_oracle(nodes: int, guests: int, cases: int, share: float) -> None:
    from tests.rules.placement import oracle  # The import takes seconds.

    found = possible = 0
    for seed in range(cases):
        demands, room = oracle.problem(nodes, guests, seed)
        placed, most = place(demands, room), oracle.most_placed(demands, room, limit=1)
        found, possible = found + len(placed.nodes), possible + most

        assert oracle.most_placed(demands, room, placed.nodes) >= len(placed.nodes)
        assert not placed.is_proven or len(placed.nodes) == most
        assert placed.is_proven or nodes > 3
        assert place(reversed(demands), room) == placed
    assert found >= share * possible
