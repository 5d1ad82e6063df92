"""Test the three recoveries of ``scripts/bench recovery``, in simulated time."""

import pytest

from bench import recovery


@pytest.mark.slow  # six stories
def test_qlop_corrects_a_file_alone_and_hardly_delays_a_reboot_or_a_restore() -> None:
    reboot, typo, restore = recovery.measure([60])

    assert reboot["qlop_minutes"] == reboot["by_hand_minutes"] > 1
    assert 0 < typo["qlop_minutes"] < 6
    assert restore["by_hand_minutes"] > 4
    assert restore["qlop_minutes"] == pytest.approx(restore["by_hand_minutes"], abs=0.25)
