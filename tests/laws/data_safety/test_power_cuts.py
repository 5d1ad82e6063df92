"""Law: a power cut leaves no guest without its data or running twice, and no loss unannounced.

When the node is back, the promise becomes whole again. ``python -m tests.faults.power_cuts`` tries
a thousand cuts.
"""

import pytest

from tests.faults.power_cuts import cuts, run
from tests.faults.power_cuts.cuts import Cut


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 4])
def test_promise_holds_in_random_power_cuts(seed):
    outcome = run.play(cuts.chosen(seed, 10), seed=seed, is_pve_8=seed == 4)

    assert outcome.failures == []
    assert outcome.reached["failovers"] >= 3


@pytest.mark.slow
def test_copy_that_a_failover_has_cut_off_is_made_again():
    outcome = run.play([Cut("db", 100, (("full pve3", 0),), next_after_s=400)])

    assert outcome.failures == []
    assert "remove replication/10000-1: PVE can't update the copy on pve3" in outcome.transcript


@pytest.mark.slow
def test_swapped_guest_needs_no_ha_after_survive_is_removed():
    outcome = run.play(cuts.chosen(12, 10)[:4], seed=12, is_pve_8=True)

    assert outcome.failures == []
    assert outcome.reached["swap"] > 0
    assert outcome.reached["unprotect"] > 0
