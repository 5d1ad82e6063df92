"""Test the three recoveries of ``scripts/bench recovery``, in simulated time."""

import pytest

from bench import recovery


@pytest.mark.slow  # eight stories
def test_qlop_corrects_a_file_alone_and_hardly_delays_a_reboot_or_a_restore() -> None:
    reboot, typo, typo_checked_often, restore = recovery.measure([60])

    assert reboot["qlop_minutes"] == reboot["by_hand_minutes"] > 1
    assert 0 < typo["qlop_minutes"] <= 0.5
    assert 0 < typo_checked_often["qlop_minutes"] <= 0.08
    assert restore["by_hand_minutes"] > 4
    assert restore["qlop_minutes"] == pytest.approx(restore["by_hand_minutes"], abs=0.25)
