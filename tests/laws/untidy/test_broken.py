"""A broken protection is told once, its remedy ends it, and no promise rests on it."""

from dataclasses import replace

import pytest

from tests.laws.untidy import broken_law, drawing
from tests.laws.untidy.breakages import BREAKAGES

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon")]


@pytest.mark.parametrize(("number", "name"), [*enumerate(BREAKAGES)])
def test_protection_breaks_and_then_a_node_dies(tmp_path, pytestconfig, number, name):
    seed = int(pytestconfig.option.hypothesis_seed)
    layout = replace(drawing.draw(seed, number), is_watched=(seed + number) % 2 == 0)

    result = broken_law.play(tmp_path, layout, BREAKAGES[name])

    assert result.faults == [], result.text()
