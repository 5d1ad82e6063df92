"""Play every story, and compare its transcript with the accepted one."""

import pytest

from tests.pve import compatibility
from tests.scenarios import end_states, stage, stories, story

LINES_MAX = 150


def _cases() -> list[object]:
    return [
        pytest.param(name, id=name, marks=[pytest.mark.slow] if story.is_slow(name) else [])
        for name in story.names()
    ]


@pytest.mark.parametrize("name", _cases())
def test_story(name: str) -> None:
    told = story.read(name)
    played = stage.play(told)

    assert not played.broken
    assert not stories.difference(name, played.transcript), (
        f"run `scripts/stories {name}`, and accept the new transcript if it is correct"
    )
    assert played.transcript.count("\n") <= LINES_MAX, "nobody reviews this; set `transcript:`"
    if told.transcript == "end":
        end_states.CHECKS[name](played)
    assert played.calls - compatibility.listed() == set(), "add them to tests/pve/compatibility.py"
