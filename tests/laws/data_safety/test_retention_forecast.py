"""Each change by which a backup goes sooner is found. The oracle shares no code with qlop."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count, takewhile

from hypothesis import example, given
from hypothesis import strategies as st

from qlop.features.backups.plan.retention import compare
from qlop.model.archives.retention import Retention, RetentionPolicy

FORMATS = {
    "last": "%F %T",
    "hourly": "%F %H",
    "daily": "%F",
    "weekly": "%G %V",
    "monthly": "%Y %m",
    "yearly": "%Y",
}
SCHEDULES: dict[str, Callable[[datetime], bool]] = {
    "0 2 * * *": lambda at: at.hour == 2,
    "0 14 * * *": lambda at: at.hour == 14,
    "0 2,14 * * *": lambda _: True,
    "0 2 * * sat": lambda at: at.hour == 2 and at.weekday() == 5,
}
HALF_DAY, NIGHTLY = timedelta(hours=12), "0 2 * * *"
COUNTS = st.sampled_from([0, 0, 1, 2, 4])
RARE = st.sampled_from([0, 0, 0, 0, 1])
KEEPS = st.builds(
    Retention, last=COUNTS, hourly=RARE, daily=COUNTS, weekly=COUNTS, monthly=COUNTS, yearly=RARE
).filter(lambda keep: not keep.keeps_everything)
POLICIES = st.builds(RetentionPolicy, keep=KEEPS, cron=st.sampled_from(sorted(SCHEDULES)))
NEW_YEAR = datetime(2027, 1, 1, 2, tzinfo=UTC)


@st.composite
def changes(draw: st.DrawFn) -> tuple[RetentionPolicy, RetentionPolicy]:
    """Most changes only raise numbers, because these look harmless."""
    before, other = draw(POLICIES), draw(POLICIES)
    higher = replace(before, keep=before.keep.at_least(other.keep))
    return before, draw(st.sampled_from([higher, higher, replace(before, cron=other.cron), other]))


def pruned(backups: set[datetime], keep: Retention) -> set[datetime]:
    """Return what PVE leaves (``prune_mark_backup_group`` in pve-storage)."""
    marks: dict[datetime, bool] = {}
    for rule, form in FORMATS.items():
        if not (wanted := getattr(keep, rule)):
            continue
        taken, new = {at.strftime(form) for at in marks if marks[at]}, list[str]()
        for at in sorted(backups - marks.keys(), reverse=True):
            period = at.strftime(form)
            if period in new:
                marks[at] = False
            elif period not in taken and len(new) < wanted:
                marks[at] = True
                new.append(period)
    return {at for at in marks if marks[at]}


def runs(policy: RetentionPolicy, start: datetime) -> Iterator[datetime]:
    return filter(SCHEDULES[policy.cron], (start + HALF_DAY * number for number in count(1)))


def deletions(
    backups: set[datetime], policy: RetentionPolicy, start: datetime
) -> dict[datetime, datetime]:
    existing = set(backups)
    found: dict[datetime, datetime] = {}
    for at in takewhile(lambda _: len(found) < len(backups), runs(policy, start)):
        existing = pruned({*existing, at}, policy.keep)
        found.update(dict.fromkeys(backups - existing - found.keys(), at))
    return found


def nightly(**counts: int) -> RetentionPolicy:
    return RetentionPolicy(keep=Retention(**counts), cron=NIGHTLY)


@given(changes(), st.integers(-70, 70), st.sets(st.integers(0, 200), max_size=3))
@example((nightly(last=2, monthly=4), nightly(last=2, weekly=1, monthly=4)), -64, set())
@example((nightly(weekly=1, monthly=4), nightly(daily=1, weekly=1, monthly=4)), -64, set())
def test_change_is_found_if_and_only_if_a_backup_goes_sooner(
    change: tuple[RetentionPolicy, RetentionPolicy], half_days: int, by_hand: set[int]
) -> None:
    (before, after), start = change, NEW_YEAR + HALF_DAY * half_days
    backups: set[datetime] = set()
    for at in takewhile(lambda at: at <= start, runs(before, start - timedelta(days=70))):
        backups = pruned({*backups, at}, before.keep)
    backups |= {start - HALF_DAY * age - timedelta(minutes=90) for age in by_hand}
    old, new = deletions(backups, before, start), deletions(backups, after, start)
    margin = timedelta(days=before.cron != after.cron) or timedelta.resolution
    is_sooner = any(old[at] - new[at] >= margin for at in backups)

    is_found = compare.shortens(backups, before, after, "UTC", start + timedelta(hours=1))

    assert is_found or not is_sooner
    if before.cron == after.cron and not by_hand and not compare.keeps_less(before, after):
        assert is_found == is_sooner
