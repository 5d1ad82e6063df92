"""Pauses grow up to their limit, after any number of failures."""

from datetime import timedelta

from qlop.model.times.pauses import grown

SECOND = timedelta(seconds=1)


def test_pause_doubles_up_to_the_limit() -> None:
    assert [grown(1.0, 5.0, times) for times in range(5)] == [1, 2, 4, 5, 5]
    assert grown(2.0, 5.0, factor=1.5) == 3


def test_first_pause_is_limited_too() -> None:
    assert grown(9.0, 5.0, 0) == 5


def test_very_many_failures_do_not_overflow() -> None:
    assert grown(SECOND, timedelta.max, 10**18) == timedelta.max
    assert grown(0.0, 5.0, 10**18) == 0
