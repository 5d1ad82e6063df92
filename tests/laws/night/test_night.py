"""What qlop does at night is what it said by day."""

from pathlib import Path
from random import Random

import pytest

from tests.laws.night import oracles
from tests.laws.night.drawing import Change, Consent, Day, Obstacle, draw
from tests.laws.night.play import played

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]

DAYS = {
    "two-controllers-and-a-kill": Day(
        (Change("dc1", has_check=True, start_s=40), Change("dc2"), Change("wiki")),
        window_min=7,
        kill_after_s=10,
    ),
    "more-than-the-fuse-allows": Day(
        tuple(Change(name) for name in ("dc1", "dc2", "billing", "dns")), window_min=10
    ),
    "approved-while-suspended": Day(
        (Change("erp-app", Consent.NOW, obstacle=Obstacle.SUSPENSION, free_at_min=55),)
    ),
    "first-guest-breaks": Day(
        (Change("dc1", has_check=True, breaks=True), Change("dc2"), Change("wiki", Consent.FROM))
    ),
}


@pytest.mark.parametrize("name", DAYS)
def test_fixed_day(tmp_path: Path, name: str) -> None:
    with played(tmp_path, DAYS[name]) as record:
        faults = oracles.faults(record)

        assert not faults, "\n".join(faults)


@pytest.mark.parametrize("number", range(30))
def test_drawn_day(tmp_path: Path, pytestconfig: pytest.Config, number: int) -> None:
    day = draw(Random(f"{pytestconfig.option.hypothesis_seed}/{number}"))

    with played(tmp_path, day) as record:
        faults = oracles.faults(record)

        assert not faults, "\n".join(faults)
