"""Law: a power cut leaves no guest without its data or running twice, and no loss unannounced.

When the node is back, the promise becomes whole again. ``python -m tests.faults.power_cuts`` tries
a thousand cuts.
"""

import pytest

from tests.faults.power_cuts import cuts, run


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 4])
def test_promise_holds_in_random_power_cuts(seed):
    outcome = run.play(cuts.chosen(seed, 10), seed=seed, is_pve_8=seed == 4)

    assert outcome.failures == []
    assert outcome.reached["failovers"] >= 3
