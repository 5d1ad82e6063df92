"""A dump is due by its schedule, once after downtime, and is tested until it is verified."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from qlop.features.dumps.plan.due import Due, due, pause_after
from qlop.model.archives.retention import Retention
from qlop.model.features.dumps import (
    DatabaseEngine,
    DesiredDump,
    LocalFolder,
    RestoreTest,
    StoredDump,
)
from qlop.model.ids import GuestName
from qlop.model.messages.finding import Origin
from qlop.model.times.schedule import parse_schedule
from tests.features.dumps.test_archive import FLAWED, dump

NIGHTLY = DesiredDump(
    name="lis",
    guest=GuestName("lis-db"),
    engine=DatabaseEngine.POSTGRESQL,
    databases=(),
    schedule=parse_schedule("02:15", "Asia/Jakarta"),
    keep=Retention(),
    test_recipient="age1test",
    offline_recipient="age1offline",
    to=LocalFolder(path="/srv/dumps"),
    test_on=GuestName("lis-test"),
    max_data_loss=timedelta(hours=24),
    origin=Origin(file="lis.yaml"),
)
SCHEDULED = datetime(2026, 12, 18, 19, 15, tzinfo=UTC)
"""02:15 of the 19th in Jakarta."""


def taken(at: datetime, problem: str | None = "") -> StoredDump:
    test = None if problem is None else RestoreTest(at=at, guest="lis-test", problem=problem)
    return replace(dump(0), began_at=at, ended_at=at, test=test)


@pytest.mark.parametrize(
    ("dumps", "minutes", "expected"),
    [
        pytest.param([], 0, Due.TAKE, id="the-first-one-at-once"),
        pytest.param([taken(SCHEDULED - timedelta(days=1))], -1, Due.NOTHING, id="before-its-time"),
        pytest.param([taken(SCHEDULED - timedelta(days=1))], 0, Due.TAKE, id="at-its-time"),
        pytest.param([taken(SCHEDULED - timedelta(days=9))], 300, Due.TAKE, id="after-downtime"),
        pytest.param([taken(SCHEDULED)], 1, Due.NOTHING, id="only-once"),
        pytest.param([taken(SCHEDULED, None)], 1, Due.TEST, id="not-tested-yet"),
        pytest.param([taken(SCHEDULED, "guest is off")], 1, Due.TEST, id="the-test-failed"),
        pytest.param([replace(taken(SCHEDULED), test=FLAWED)], 1, Due.NOTHING,
                     id="another-test-mends-no-flaw"),
        pytest.param([taken(SCHEDULED - timedelta(days=1), "x")], 0, Due.TAKE,
                     id="a-new-dump-comes-before-an-old-test"),
        pytest.param([replace(taken(SCHEDULED), damage="x")], 1, Due.TAKE,
                     id="a-damaged-dump-is-replaced"),
        pytest.param([replace(taken(SCHEDULED, "x"), damage="x")], 14, Due.NOTHING,
                     id="a-dump-that-was-never-good-is-not-replaced-at-once"),
        pytest.param([replace(taken(SCHEDULED, "x"), damage="x")], 15, Due.TAKE,
                     id="but-after-a-pause"),
    ],
)  # fmt: skip
def test_due_work_is_chosen(dumps: list[StoredDump], minutes: int, expected: Due) -> None:
    assert due(NIGHTLY, dumps, SCHEDULED + timedelta(minutes=minutes)) is expected


def test_pauses_grow_up_to_a_limit() -> None:
    assert [pause_after(count) / timedelta(minutes=1) for count in (1, 2, 3, 5, 99)] == [
        15,
        30,
        60,
        240,
        240,
    ]
