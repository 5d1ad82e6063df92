"""Of several possible guests, qlop offers the one with the best evidence first."""

import pytest

from qlop.model.verdict import held_in
from tests.rules.stops.ward import play

pytestmark = pytest.mark.slow  # plays stories

CLEAR = "PUT /nodes/pve1/qemu/10000/config delete=description"
CLONE = "POST /nodes/pve1/qemu/10000/clone newid=500 name=web full=1"


@pytest.mark.parametrize("calls", [(CLEAR, CLONE), (CLONE, CLEAR)])
def test_original_is_offered_before_its_clone(calls):
    played = play([(10, "hand", calls[0]), (100, "hand", calls[1])], until=300, web=[])
    remedy = held_in(played.last.status.guest_named("web").verdict).remedy
    assert remedy.index("claim web 10000") < remedy.index("claim web 500")
