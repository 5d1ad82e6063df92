"""The last release has its record, and the changelog says what ``corrections.yaml`` says."""

import re
from pathlib import Path

import pytest

import qlop
from tests.released import corrections, facts, records
from tests.released.stories import STORIES

CHANGELOG = Path(__file__).parents[2] / "CHANGELOG.md"
ROW = "| {concerns} | {gain} | {step} |"


def test_last_release_has_played_its_stories():
    last = re.search(r"(?m)^## (\d+\.\d+\.\d+)$", CHANGELOG.read_text())[1]
    stories = {name for name, story in STORIES.items() if story.is_played_by(last)}

    assert records.release() == last == qlop.__version__, "Run scripts/record-release."
    assert {file.stem for file in (records.RECORDS / last).iterdir()} == stories
    assert all(records.read(name) for name in stories)


def test_edited_record_is_refused():
    text = records.text_of({"a step": {"qlop plan: exit code": "2"}}, "c0ffee")
    assert records.steps_in(text) == {"a step": {"qlop plan: exit code": "2"}}

    with pytest.raises(AssertionError, match="was edited"):
        records.steps_in(text.replace("\t2\t", "\t0\t"))


def test_changelog_has_exactly_the_corrections():
    unreleased = CHANGELOG.read_text().partition(f"\n## {records.release()}\n")[0]
    head = "| whom it concerns | what you gain | what to do |\n|---|---|---|\n"
    rows = unreleased.partition(head)[2].partition("\n\n")[0].splitlines()

    assert rows == [ROW.format_map(entry) for entry in corrections.entries()]


@pytest.mark.parametrize("key", ["concerns", "gain", "step"])
def test_correction_needs_its_users_a_gain_and_a_step(key):
    entry = {"concerns": "Scripts", "gain": "Backups stay.", "step": "Add `--yes`."}
    assert corrections.checked([entry]) == [entry]

    del entry[key]

    with pytest.raises(AssertionError, match="Say what users"):
        corrections.checked([entry])


def test_each_correction_names_a_story_that_the_release_has_played():
    for exemption in corrections.exemptions():
        assert records.read(exemption.pattern.partition(" / ")[0])


def test_correction_allows_only_the_place_and_the_value_that_it_names():
    def allows(story, today):
        place = {"story": story, "step": "a reboot", "name": "qlop plan: exit code"}
        difference = corrections.Difference(recorded="0", today=today, **place)
        return corrections.Exemption(pattern="pipeline / *", value="2").allows(difference)

    assert allows("pipeline", "2")
    assert not allows("pipeline", "3")
    assert not allows("restore", "2")


@pytest.mark.parametrize(
    ("today", "is_kept"),
    [
        ({"guests": [{"vmid": 7, "node": "a", "state": "down", "new": 1}]}, True),
        ({"guests": [{"vmid": "7", "node": None, "state": "down"}]}, False),
        ({"guests": [{"vmid": 7, "state": "down"}]}, False),
        ({"guests": [{"vmid": 7, "node": None, "state": "Down"}]}, False),
    ],
)
def test_json_may_only_gain_keys_and_values(today, is_kept):
    released = {"guests": [{"vmid": 104, "node": None, "state": "down"}]}

    assert ({*facts.of_json(released)} <= {*facts.of_json(today)}) is is_kept
