"""The monthly report has the right days, claims only what qlop saw, and fits on one page."""

import re
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest
from pydantic import TypeAdapter

from qlop.adapters.state import table
from qlop.adapters.state.store import StateStore
from qlop.cli.handbook import read_month
from qlop.cli.printing.terminal import CommandError
from qlop.model.archives.archives import Archives
from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.history.records import History
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.service_uptime import ServiceState, ServiceUptime
from qlop.reporting.render.handbook import book, monthly, period
from qlop.reporting.render.handbook.facts import Facts
from tests import builders
from tests.builders import WEB
from tests.page import browser
from tests.reporting.render.test_handbook import FACTS, FAILED, PASSED

FIRST, THIRD = date(2026, 11, 1), datetime(2026, 12, 3, 9, tzinfo=UTC)


def watch(
    home: Path, days: int, facts: Facts = FACTS, *, down_s: int = 0, lost_s: int = 0
) -> None:
    """Save days from the first of November. On that day, web is down and qlop loses time."""
    counted = ServiceUptime(first_days=dict.fromkeys(facts.desired.services, FIRST))
    counted.count(FIRST, down_s, {ServiceState.DOWN: [WEB]})
    for day in range(days):
        counted.forget(facts.desired.services)
        counted.count(FIRST + timedelta(days=day), 86400 - (0 if day else down_s + lost_s), {})
    (home / table.UPTIME.name).write_bytes(TypeAdapter(ServiceUptime).dump_json(counted))


def files(home: Path, facts: Facts = FACTS, now: datetime = THIRD, asked=None) -> dict[str, str]:
    source = PlanInput(desired=facts.desired, observed=facts.observed, history=History(), now=now)
    month = read_month.read(StateStore(home), source, None, asked)
    return dict(book.files(replace(facts, month=month)))


@pytest.mark.parametrize(
    ("today", "since", "shown"),
    [
        ("2026-12-01", "2026-11-20", "November 2026"),
        ("2027-01-03", "2026-10-20", "December 2026"),
        ("2026-12-20", "2026-12-05", "1 to 19 December 2026"),
        ("2026-12-01", "2026-12-01", "1 December 2026"),
        ("2026-12-14", "2026-12-14", "1 to 14 December 2026"),
    ],
)
def test_report_is_of_the_month_before_unless_the_site_is_new(today, since, shown) -> None:
    assert period.usual(date.fromisoformat(today), [date.fromisoformat(since)]).text == shown


def test_report_is_the_same_during_the_whole_next_month(tmp_path: Path) -> None:
    watch(tmp_path, 32, down_s=5)
    early = files(tmp_path)
    watch(tmp_path, 60, down_s=5)

    assert files(tmp_path, now=THIRD.replace(day=31)) == early
    assert "| web | 99.99% | **1min** |" in early[monthly.FILE]


def test_written_days_can_be_checked_in_a_later_month(tmp_path: Path) -> None:
    watch(tmp_path, 70)
    written = files(tmp_path, asked=date(2026, 12, 1))
    days = period.marked_in(written[monthly.FILE])

    assert "1 to 2 December 2026" in written[book.HTML]
    assert "last-day" not in written[book.HTML]
    assert files(tmp_path, now=THIRD + timedelta(days=35), asked=days) == written


def test_unseen_time_is_no_uptime(tmp_path: Path) -> None:
    watch(tmp_path, 3, down_s=86400)

    page = files(tmp_path)[monthly.FILE]

    assert "qlop watched 10% of the time. Outages in the other 27d are unknown." in page
    assert "| web | 66.66% | **1d** |" in page


def test_missing_or_damaged_measurements_are_unknown(tmp_path: Path) -> None:
    assert "Uptime: *unknown*. qlop has no measurements" in files(tmp_path)[monthly.FILE]
    (tmp_path / table.UPTIME.name).write_text("{")
    assert "Uptime: *unknown*: uptime.json is damaged" in files(tmp_path)[monthly.FILE]


@pytest.mark.parametrize("month", ["2026-13", "november", "", "2027-01", "9999-12"])
def test_invalid_or_future_month_is_refused(tmp_path: Path, month: str) -> None:
    with pytest.raises(CommandError, match="month"):
        files(tmp_path, asked=read_month.first_day(month))


def test_test_of_the_month_does_not_hide_a_later_failure(tmp_path: Path) -> None:
    tests = (replace(PASSED, at=THIRD - timedelta(days=9)), replace(FAILED, at=THIRD))
    facts = replace(FACTS, history=History(restore_tests={(WEB, 1): tests}))

    page = files(tmp_path, facts)[monthly.FILE]

    assert "1 of 1 guest passed one in these days. **Only started:** web.\n" in page
    assert "**failed 2026-12-03**" in page


@pytest.mark.real
@pytest.mark.slow  # runs Chromium
def test_report_of_25_guests_is_the_first_printed_page(tmp_path: Path) -> None:
    wants = [
        builders.desired_guest(one) for one in ("web", *(f"laboratory-db{n}" for n in range(24)))
    ]
    good = BackupStatus(guest=WEB, state=BackupState.GOOD, newest_at=THIRD, storage="pbs")
    late, names = replace(good, state=BackupState.LATE), [one.name for one in wants]
    facts = replace(
        FACTS,
        desired=builders.desired(*wants),
        observed=replace(
            FACTS.observed,
            storages={},
            archives=Archives(on_storage={}, encrypting=Known(frozenset())),
        ),
        managed=dict.fromkeys(names, builders.guest()),
        backups=dict.fromkeys(names, good) | dict.fromkeys(names[1:], late),
        backup_counts=dict.fromkeys(names, 14),
        history=History(restore_tests={one.replica: (PASSED,) for one in wants[::2]}),
    )
    watch(tmp_path, 29, facts, down_s=4000, lost_s=9000)

    with browser.chromium() as chromium:
        page = chromium.new_page()
        page.set_content(files(tmp_path, facts)[book.HTML])
        page.add_style_tag(content="section + section { display: none } @page { margin: 15mm }")
        printed = page.pdf(format="A4", path=tmp_path / "report.pdf")
        rows = page.locator("#monthly-report tbody tr:visible").count()

    assert (rows, len(re.findall(rb"/Type /Page\b", printed))) == (25, 1)
