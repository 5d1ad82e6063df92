"""A load test waits for the guest agent of a new copy, and asks for a person only after the boot."""

from dataclasses import replace

import pytest

from qlop.model.verdict import Hold
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # plays stories

CHANGE = """memory: 1GiB
  health: [{tcp: {port: 80}}]
  loadTest: {duration: 30s}
  files: [{path: /etc/app.conf, content: a}]"""


@pytest.mark.parametrize(
    ("until", "hold", "text"),
    [
        (300, Hold.LOAD_TEST, "qlop prepares the copy"),
        (420, Hold.LOAD_TEST_BLOCKED, "QEMU guest agent is not running"),
    ],
)
def test_copy_whose_agent_is_silent(until: int, hold: Hold, text: str) -> None:
    told = story.read("load-test-copy-does-not-boot")
    told = replace(told, spec=story.read("load-test-fails-then-passes").spec)  # may read files
    script = (
        told.script[0],
        Step(at=100, verb="replace", what={"web.yaml": ["memory: 2GiB", CHANGE]}),
        Step(at=180, verb="sim", what="guest 9900 agent hang"),
    )

    played = stage.play(replace(told, script=script, until=until, expect=Expectation()))

    assert played.last is not None
    assert played.last.plan is not None
    (state,) = played.last.plan.load_tests.due.values()
    assert (state.reason, text in state.message) == (hold, True), played.transcript
