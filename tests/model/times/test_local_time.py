"""Times that people type are in the zone of the site, and are never guessed."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from qlop.model.messages.text import short
from qlop.model.times.local_time import local_text, parse_typed, with_local_times

JAKARTA, BERLIN = "Asia/Jakarta", "Europe/Berlin"


def typed(text: str, zone: str, next_after: datetime | None = None) -> datetime:
    return parse_typed(text, lambda: ZoneInfo(zone), next_after=next_after)


@pytest.mark.parametrize(
    ("text", "zone", "expected"),
    [
        ("2026-12-26T04:00", JAKARTA, "2026-12-25T21:00Z"),
        ("2026-12-26 04:00:30 wib", JAKARTA, "2026-12-25T21:00:30Z"),
        ("2026-12-26", JAKARTA, "2026-12-25T17:00Z"),
        ("2026-12-26 04:00 UTC", JAKARTA, "2026-12-26T04:00Z"),
        ("2026-12-26T04:00Z", JAKARTA, "2026-12-26T04:00Z"),
        ("2026-12-26T04:00+08:00", JAKARTA, "2026-12-25T20:00Z"),
        ("2026-10-25T02:30+02:00", BERLIN, "2026-10-25T00:30Z"),
        ("2026-10-25 02:30 CET", BERLIN, "2026-10-25T01:30Z"),
    ],
)
def test_typed_time_is_in_the_zone_of_the_site_unless_it_has_its_own(
    text: str, zone: str, expected: str
) -> None:
    assert typed(text, zone) == datetime.fromisoformat(expected)


@pytest.mark.parametrize(
    ("text", "zone", "expected"),
    [
        ("today", JAKARTA, "2026-10-26T16:59:59Z"),
        ("Yesterday", JAKARTA, "2026-10-25T16:59:59Z"),
        ("yesterday", BERLIN, "2026-10-24T21:59:59Z"),
        ("today", BERLIN, "2026-10-25T22:59:59Z"),
        ("yesterday 14:00", JAKARTA, "2026-10-25T07:00Z"),
        ("today 2:00 WIB", JAKARTA, "2026-10-25T19:00Z"),
    ],
)
def test_day_is_that_of_the_site_and_means_its_end(text: str, zone: str, expected: str) -> None:
    now = datetime(2026, 10, 25, 20, tzinfo=UTC)

    assert parse_typed(text, lambda: ZoneInfo(zone), today=now) == datetime.fromisoformat(expected)


@pytest.mark.parametrize("text", ["tomorrow", "yesterday 25:00", "yesterday noon"])
def test_other_words_for_a_day_get_the_valid_ones(text: str) -> None:
    with pytest.raises(ValueError, match="yesterday 14:00"):
        parse_typed(text, lambda: ZoneInfo(JAKARTA), today=datetime(2026, 10, 25, tzinfo=UTC))


@pytest.mark.parametrize("zone", [JAKARTA, BERLIN, "UTC", "Asia/Kathmandu", "America/Sao_Paulo"])
@pytest.mark.parametrize("hour", [0, 1])
def test_shown_time_can_be_typed_also_while_the_clocks_go_back(zone: str, hour: int) -> None:
    at = datetime(2026, 10, 25, hour, 30, 10, tzinfo=UTC)

    assert typed(local_text(at, zone), zone) == at


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("2026-03-29T02:30", "does not exist"),
        ("2026-10-25T02:30", r"twice.*02:30:00\+02:00 \(CEST\) or .*02:30:00\+01:00 \(CET\)"),
        ("2026-07-01 12:00 WIB", r"does not have WIB.*12:00:00\+02:00"),
        ("2026-07-01T12:00+01:00 CET", "not both"),
        ("17:00", "write it 2026"),
        ("0001-01-01T00:00", "write it 2026"),
        ("", "write it 2026"),
    ],
)
def test_time_that_is_invalid_skipped_or_repeated_is_refused(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        typed(text, BERLIN)


@pytest.mark.parametrize(
    ("text", "expected"), [("6:00", "2026-12-25T23:00Z"), ("05:00", "2026-12-26T22:00Z")]
)
def test_time_of_day_is_the_next_one_at_the_site(text: str, expected: str) -> None:
    now = datetime(2026, 12, 25, 22, tzinfo=UTC)

    assert typed(text, JAKARTA, next_after=now) == datetime.fromisoformat(expected)


def test_shortened_message_has_no_part_of_a_time() -> None:
    now = datetime(2026, 12, 25, 22, tzinfo=UTC)
    text = "ani deleted it at 2026-12-25 21:31 UTC, and its backup is of 2026-12-24 19:00 UTC."

    for length in range(4, len(text)):
        shown = with_local_times(short(text, length), JAKARTA, now)
        rest = shown.replace("2026-12-26 04:31 WIB", "").replace("2026-12-25 02:00 WIB", "")
        assert not any(map(str.isdigit, rest)), shown
