from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from pvesim.backup.archives import marks
from pvesim.core.state import Volume
from qlop.model.archives.retention import Retention, kept

NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)
RULES = ("last", "hourly", "daily", "weekly", "monthly", "yearly")


def test_one_copy_a_day_is_kept() -> None:
    every_six_hours = [NOON - timedelta(hours=6 * step) for step in range(20)]

    assert kept(every_six_hours, Retention(daily=3), "UTC") == {
        NOON,
        datetime(2026, 3, 1, 18, tzinfo=UTC),
        datetime(2026, 2, 28, 18, tzinfo=UTC),
    }


def test_day_begins_in_the_local_time_zone() -> None:
    before, after = datetime(2026, 3, 1, 16, tzinfo=UTC), datetime(2026, 3, 1, 18, tzinfo=UTC)

    assert kept([before, after], Retention(daily=2), "Asia/Jakarta") == {before, after}
    assert kept([before, after], Retention(daily=2), "UTC") == {after}


def test_without_a_rule_everything_is_kept() -> None:
    assert kept([NOON], Retention(), "UTC") == {NOON}
    assert Retention().pve_text() == "keep-all=1"


@given(
    ages=st.sets(st.integers(0, 24 * 800), max_size=60),
    counts=st.lists(st.integers(0, 4), min_size=6, max_size=6),
)
def test_the_same_copies_are_kept_as_by_pve(ages: set[int], counts: list[int]) -> None:
    retention = Retention(**dict(zip(RULES, counts, strict=True)))
    times = {NOON - timedelta(hours=age) for age in ages}
    volumes = [
        Volume(
            volid=f"nas:backup/vzdump-qemu-100-{at:%Y_%m_%d-%H_%M_%S}.vma",
            node="",
            size_bytes=1,
            used_bytes=1,
            format="vma",
            content="backup",
            ctime=int(at.timestamp()),
        )
        for at in times
    ]
    policy = dict(part.split("=") for part in retention.pve_text().split(","))
    marked = marks(volumes, policy)
    by_pve = {
        datetime.fromtimestamp(volume.ctime, UTC)
        for volume in volumes
        if marked[volume.volid] == "keep"
    }

    assert kept(times, retention, "UTC") == by_pve
