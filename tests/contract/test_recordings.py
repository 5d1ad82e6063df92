"""The simulated cluster answers like the recorded real one."""

import functools
import sys
from pathlib import Path

import pytest

import pvesim
from tests.contract import recordings, schema_table
from tests.contract.https import OverHttps
from tests.contract.inprocess import InProcess
from tests.contract.report import Report, play_all

pytestmark = [
    pytest.mark.recordings,
    pytest.mark.real,
    pytest.mark.timeout(180),
    pytest.mark.skipif(
        not recordings.FOLDER.is_dir(),
        reason=f"the recordings of the real API server are not at {recordings.FOLDER}",
    ),
]

CARRIERS = {"https": OverHttps, "in-process": InProcess}

REQUIRED = {"status": 99.0, "texts": 97.0, "config": 97.0, "outcome": 99.0}
"""Minimum share in percent for answers about guests. Below it the simulator is not useful."""

GUEST_FLOORS = {"status": 99.8, "texts": 99.4, "config": 97.9, "outcome": 99.3, "answer": 98.5}
"""Minimum share in percent. It is what was reached before, and must not decrease."""

FLOORS = {"status": 98.8, "texts": 99.2, "config": 97.9, "outcome": 99.3, "answer": 96.3}

OWN_FLOORS = ("node maintenance", "firewall")


@functools.cache
def report(carrier: str) -> Report:
    """Play the recordings of the floors above once."""
    names = [story.name for story in recordings.STORIES if story.name not in OWN_FLOORS]
    return play_all(CARRIERS[carrier], names)


@pytest.mark.slow  # plays 3,900 exchanges: half a minute
@pytest.mark.parametrize("carrier", CARRIERS)
@pytest.mark.parametrize("question", GUEST_FLOORS)
def test_answers_about_guests_agree_with_recordings(question: str, carrier: str) -> None:
    assert GUEST_FLOORS[question] >= REQUIRED.get(question, 0)
    assert report(carrier).core[question].percent >= GUEST_FLOORS[question]


@pytest.mark.slow  # the first of these tests plays them
@pytest.mark.parametrize("carrier", CARRIERS)
@pytest.mark.parametrize("question", FLOORS)
def test_all_answers_agree_with_recordings(question: str, carrier: str) -> None:
    assert report(carrier).all[question].percent >= FLOORS[question]


@pytest.mark.slow  # the first of these tests plays them
def test_headers_agree_with_recordings() -> None:
    sys.stdout.write(report("https").text())
    headers = report("https").all["headers"]

    assert headers.percent >= 99.9
    assert headers.of > 2_000


@pytest.mark.slow  # the first of these tests plays them
@pytest.mark.parametrize("carrier", CARRIERS)
def test_every_missing_endpoint_is_listed_with_a_reason(carrier: str) -> None:
    assert report(carrier).unexplained == []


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
