"""Test the recoveries of ``scripts/bench recovery``, in simulated time."""

import pytest

from bench import dead_node, recovery


@pytest.mark.slow  # eight stories
def test_qlop_corrects_a_file_alone_and_hardly_delays_a_reboot_or_a_restore() -> None:
    reboot, typo, typo_checked_often, restore = recovery.measure([60])

    assert reboot["qlop_minutes"] == reboot["by_hand_minutes"] > 1
    assert 0 < typo["qlop_minutes"] <= 0.5
    assert 0 < typo_checked_often["qlop_minutes"] <= 0.08
    assert restore["by_hand_minutes"] > 4
    assert restore["qlop_minutes"] == pytest.approx(restore["by_hand_minutes"], abs=0.25)


@pytest.mark.slow  # two daemons, with git
def test_guest_on_shared_storage_answers_within_a_simulated_minute_of_the_paste() -> None:
    rows = dead_node.measure([53])

    assert [12 <= row["slowest_s"] <= 60 for row in rows] == [True] * 4, rows
