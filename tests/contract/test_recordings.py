"""The simulated cluster answers like the recorded real one."""

import sys
from pathlib import Path

import pytest

import pvesim
from tests.contract import recordings, schema_table
from tests.contract.https import OverHttps
from tests.contract.inprocess import InProcess
from tests.contract.report import play_all

pytestmark = [
    pytest.mark.recordings,
    pytest.mark.real,
    pytest.mark.timeout(180),
    pytest.mark.skipif(
        not recordings.FOLDER.is_dir(),
        reason=f"the recordings of the real API server are not at {recordings.FOLDER}",
    ),
]

TRANSPORTS = {"https": OverHttps, "in-process": InProcess}

REQUIRED = {"status": 99.0, "texts": 97.0, "config": 97.0, "outcome": 99.0}
"""Minimum share in percent for answers about guests. Below it the simulator is not useful."""

GUEST_FLOORS = {"status": 99.8, "texts": 99.4, "config": 97.9, "outcome": 99.3, "answer": 98.5}
"""Minimum share in percent. It is what was reached before, and must not decrease."""

FLOORS = {"status": 98.8, "texts": 99.2, "config": 97.9, "outcome": 99.3, "answer": 96.3}

OWN_FLOORS = ("node maintenance", "firewall")


@pytest.mark.slow  # plays 3,900 exchanges: half a minute
@pytest.mark.timeout(300)
@pytest.mark.parametrize("carrier", TRANSPORTS)
def test_answers_agree_with_recordings(carrier: str) -> None:
    """This is one test, because each worker would play the recordings again."""
    names = [story.name for story in recordings.STORIES if story.name not in OWN_FLOORS]

    report = play_all(TRANSPORTS[carrier], names)

    sys.stdout.write(report.text())
    for question, floor in GUEST_FLOORS.items():
        assert report.core[question].percent >= floor >= REQUIRED.get(question, 0), question
    for question, floor in FLOORS.items():
        assert report.all[question].percent >= floor, question
    assert report.unexplained == [], "each missing endpoint needs a reason"
    if carrier == "https":
        assert report.all["headers"].percent >= 99.9
        assert report.all["headers"].of > 2_000


@pytest.mark.slow  # plays 370 exchanges
@pytest.mark.parametrize("story", OWN_FLOORS)
def test_story_with_own_floors_agrees_with_its_recording(story: str) -> None:
    shares = play_all(InProcess, [story]).all

    assert shares["status"].percent >= 98
    assert min(shares["texts"].percent, shares["outcome"].percent) >= 95


def test_schema_table_equals_published_schema() -> None:
    shipped = (Path(pvesim.__file__).parent / "schema.json").read_text()
    assert schema_table.shipped(recordings.SCHEMAS) == shipped


@pytest.mark.slow  # plays 900 exchanges
@pytest.mark.parametrize("story", ["restore", "backup jobs", "agent", "lease and lost quorum"])
def test_each_recording_about_recovery_agrees_by_itself(story: str) -> None:
    shares = play_all(InProcess, [story]).all

    assert shares["status"].percent >= 98
    assert min(shares["texts"].percent, shares["outcome"].percent) >= 95
