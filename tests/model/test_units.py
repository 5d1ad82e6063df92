"""Sizes, durations and numbers are read and written in the formats of manifests and PVE."""

from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.model.guest.device import pve_size
from qlop.model.units import (
    GIB,
    KIB,
    MIB,
    TIB,
    counted,
    format_size,
    format_span,
    parse_pve_size,
    parse_size,
    parse_span,
)


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("8GiB", 8 * GIB),
        ("512 MiB", 512 * MIB),
        (" 1.5TiB ", 1536 * GIB),
        ("0.5KiB", 512),
        ("7B", 7),
        ("0GiB", 0),
    ],
)
def test_size_has_a_binary_unit(text: str, size: int) -> None:
    assert parse_size(text) == size


@pytest.mark.parametrize(
    "text", ["8GB", "8G", "8", "GiB", "-1GiB", "1e3MiB", "8gb", "9" * 400 + "B", "", "8 Gi B"]
)
def test_size_without_a_binary_unit_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="is not a valid size; write a number"):
        parse_size(text)


def test_size_with_half_a_byte_is_refused() -> None:
    with pytest.raises(ValueError, match="not a whole number of bytes"):
        parse_size("0.3KiB")


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("32G", 32 * GIB),
        ("528K", 528 * KIB),
        ("4194304", 4 * MIB),
        ("1.5T", 1536 * GIB),
        ("4M", 4 * MIB),
    ],
)
def test_size_of_pve_has_a_short_unit_or_none(text: str, size: int) -> None:
    assert parse_pve_size(text) == size


@pytest.mark.parametrize("text", ["32GiB", "", "G", "32 G", "-1G", "32g"])
def test_size_in_another_format_than_pve_uses_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="not a size as PVE writes it"):
        parse_pve_size(text)


@given(st.integers(0, 100 * TIB))
def test_size_is_read_back_unchanged(size: int) -> None:
    assert parse_size(format_size(size)) == size
    assert parse_pve_size(pve_size(size)) == size


@pytest.mark.parametrize(
    ("text", "span"),
    [
        ("90s", timedelta(seconds=90)),
        ("15m", timedelta(minutes=15)),
        ("1h30m", timedelta(minutes=90)),
        ("1h 30m", timedelta(minutes=90)),
        ("15 m", timedelta(minutes=15)),
        ("2d", timedelta(days=2)),
        ("250ms", timedelta(milliseconds=250)),
    ],
)
def test_duration_has_units(text: str, span: timedelta) -> None:
    assert parse_span(text) == span


@pytest.mark.parametrize(
    "text",
    ["90", "", "s", "1.5h", "-1s", "1h30", "1w", "10 minutes", "1 5m", "2 6h", "9" * 20 + "d"],
)
def test_invalid_duration_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="is not a valid duration"):
        parse_span(text)


@pytest.mark.parametrize(
    ("span", "text"),
    [
        (timedelta(), "0s"),
        (timedelta(minutes=-10), "-10m"),
        (timedelta(seconds=90), "1m30s"),
        (timedelta(days=1, hours=2, minutes=3), "1d2h"),
        (timedelta(milliseconds=1500), "1s500ms"),
    ],
)
def test_duration_is_written_in_two_units(span: timedelta, text: str) -> None:
    assert format_span(span) == text


@given(st.integers(0, 10**7))
def test_duration_is_read_back_nearly_unchanged(seconds: int) -> None:
    span = timedelta(seconds=seconds)

    assert abs(parse_span(format_span(span)) - span) < max(span / 24, timedelta(microseconds=1))


@pytest.mark.parametrize(
    ("number", "text"), [(0, "0 guests"), (1, "1 guest"), (2, "2 guests"), (11, "11 guests")]
)
def test_noun_has_its_plural(number: int, text: str) -> None:
    assert counted(number, "guest") == text
