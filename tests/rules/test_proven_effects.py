"""A write of the hardware id has taken effect only if the guest and its mark have that id."""

import pytest

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.rules.proven_effects import has_taken_effect
from tests import builders as b


@pytest.mark.parametrize(
    ("mark", "is_proven"),
    [
        (b.mark(hardware_id="uuid:new"), True),
        (b.mark(hardware_id="uuid:old"), False),
        (None, False),
    ],
)
def test_hardware_id_without_its_mark_proves_nothing(mark, is_proven):
    write = b.intended(Verb.CONFIGURE, expects=expect.HARDWARE_ID.of("uuid:new"))
    guest = b.guest(config=b.config(mark, hardware_id="uuid:new", digest="d2"))

    assert has_taken_effect(write, b.observed(guest)) is is_proven
