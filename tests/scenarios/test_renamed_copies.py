"""A test that runs during the rename of its service keeps its copies, and passes."""

from dataclasses import replace

import pytest

from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # plays stories

RENAMED = {"web.yaml": ["{name: web}", "{name: portal}"]}
TESTED = {"cluster.yaml": ["[web]", "[portal]"]}


@pytest.mark.parametrize(
    ("name", "edits", "at", "ordered_at", "result", "copies"),
    [
        ("restore-test-passes", RENAMED | TESTED, 602, 605, "restore test of portal", 1),
        ("restore-test-passes", RENAMED | TESTED, 615, 700, "restore test of portal", 1),
        ("load-test-with-its-database", RENAMED, 260, 280, "load test of portal", 2),
    ],
)
def test_copy_outlasts_a_rename(
    *, name: str, edits: dict[str, list[str]], at: int, ordered_at: int, result: str, copies: int
) -> None:
    told = story.read(name)
    steps = (
        Step(at=at, verb="replace", what=edits),
        Step(at=ordered_at, verb="order", what="rename web=portal 1h"),
    )
    script = tuple(sorted((*told.script, *steps), key=lambda step: step.at))

    played = stage.play(replace(told, script=script, expect=Expectation()))

    lines = played.transcript.splitlines()
    assert not played.broken, played.transcript
    assert sum("archive=" in line for line in lines) == copies, played.transcript
    assert sum("DELETE /nodes" in line for line in lines) == copies, played.transcript
    assert any(result in line and ": passed" in line for line in lines), played.transcript
