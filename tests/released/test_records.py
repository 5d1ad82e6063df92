"""Each release has its record, and the changelog says what ``corrections.yaml`` says."""

import re
from pathlib import Path

import pytest

import qlop
from tests.released import corrections, facts, records
from tests.released.stories import STORIES

CHANGELOG = Path(__file__).parents[2] / "CHANGELOG.md"
FIRST_RECORDED = (1, 4, 0)


def test_each_release_since_the_first_record_has_played_its_stories():
    listed = re.findall(r"(?m)^## (\d+\.\d+\.\d+)$", CHANGELOG.read_text())
    wanted = [one for one in reversed(listed) if records.as_numbers(one) >= FIRST_RECORDED]

    assert records.releases() == wanted, "Run scripts/record-release for the new release."
    assert wanted[-1] == qlop.__version__
    for release in wanted:
        stories = {name for name, story in STORIES.items() if story.is_played_by(release)}
        assert {file.stem for file in (records.RECORDS / release).iterdir()} == stories
        assert all(records.read(release, name) for name in stories)


def test_edited_record_is_refused():
    text = records.text_of({"a step": {"qlop plan: exit code": "2"}}, "c0ffee")
    assert records.steps_in(text) == {"a step": {"qlop plan: exit code": "2"}}

    with pytest.raises(AssertionError, match="was edited"):
        records.steps_in(text.replace("\t2\t", "\t0\t"))


def test_changelog_has_exactly_the_texts_of_the_corrections():
    text = CHANGELOG.read_text()
    lists = re.findall(r"\*\*Corrected results for scripts\*\*\n\n((?:.+\n)+)", text)
    points = re.split(r"(?m)^- ", "".join(lists))[1:]
    wanted = [entry["text"] for entry in corrections.entries()]

    assert sorted(map(str.split, points)) == sorted(map(str.split, wanted))
    assert "Check your scripts" not in text.partition("\n## 1.4.0\n")[0]


def test_each_correction_names_a_story_that_its_release_has_played():
    for exemption in corrections.exemptions():
        assert records.read(exemption.release, exemption.pattern.partition(" / ")[0])


def test_correction_allows_only_the_value_that_it_names():
    def allows(value, today):
        place = {"story": "pipeline", "step": "a reboot", "name": "qlop plan: exit code"}
        difference = corrections.Difference(release="1.4.0", recorded="0", today=today, **place)
        exemption = corrections.Exemption(release="1.4.0", pattern="pipeline / *", value=value)
        return exemption.allows(difference)

    assert [allows("2", "2"), allows("as 1.5.0", "2")] == [True, True]
    assert [allows("2", "3"), allows("as 1.5.0", "3")] == [False, False]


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
