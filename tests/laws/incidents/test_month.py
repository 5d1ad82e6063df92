"""A few days of the month on the inherited site keep the law."""

import pytest

from tests.laws.incidents import month

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.


@pytest.mark.parametrize("mode", month.MODES)
def test_two_days_have_no_mistake(mode):
    days = month.simulate(mode, days=2, seed=1)

    assert not days.mistakes, "\n".join([month.report([days]), *days.transcript])
    assert days.counts["outages told"] == days.counts["outages"] > 0
    assert days.counts["gaps told"] >= 2
