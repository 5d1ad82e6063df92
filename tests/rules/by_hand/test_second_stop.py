"""Only a stop that qlop has undone makes the next stop stay."""

from dataclasses import replace

import pytest

from qlop.model.history.by_hand import HandChange, HandState
from qlop.model.history.by_hand_text import next_stop
from qlop.rules.by_hand.repeated_stop import would_repeat
from tests.builders import NOW

STOP = HandChange(field="power", before="running", after="stopped", at=NOW, noticed_at=NOW)
UNDONE = replace(STOP, state=HandState.UNDONE, ended_at=NOW)


def test_stop_that_still_lasts_is_not_repeated():
    assert would_repeat(UNDONE, NOW)
    assert not would_repeat(replace(STOP, is_repeated=True), NOW)


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(replace(UNDONE, before="stopped", after="running"), id="start"),
        pytest.param(replace(UNDONE, field="memory", before="1024", after="2048"), id="memory"),
        pytest.param(replace(UNDONE, approval="db/start/1"), id="approved"),
    ],
)
def test_only_a_stop_that_was_undone_unasked_tells_of_the_next_one(other):
    assert next_stop([other]) == ""
    assert "it stays off" in next_stop([other, UNDONE])
