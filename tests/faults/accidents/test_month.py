"""Test that qlop makes no mistake in days with all faults of a month."""

from datetime import timedelta

import pytest

from qlop.model.features.restore_tests import RestoreTested, TestResult
from qlop.model.ids import GuestName, ServiceName, VmId
from tests import builders as b
from tests.faults.accidents import month


@pytest.mark.slow  # some hundred cycles an hour; ``python -m`` simulates the whole month
@pytest.mark.timeout(300)
def test_two_days_with_all_faults_are_better_with_qlop() -> None:
    with_qlop, without = (month.simulate(days=2, seed=1, with_qlop=one) for one in (True, False))
    text = month.report(with_qlop, without)

    assert with_qlop.harm == (), text
    assert with_qlop.wrong == (), text
    assert month.too_long(with_qlop) == [], text
    assert with_qlop.heals, text
    assert with_qlop.tests, text
    assert all(late.alerted for late in with_qlop.late), text
    assert with_qlop.down_h < without.down_h, text


@pytest.mark.parametrize(
    ("is_good", "age_h", "result", "right"),
    [
        pytest.param(True, 2, TestResult.PASSED, True, id="good-backup"),
        pytest.param(True, 2, TestResult.FAILED, False, id="good-backup-fails"),
        pytest.param(True, 25, TestResult.FAILED, True, id="backup-is-too-old"),
        pytest.param(False, 2, TestResult.PASSED, False, id="damaged-backup-passes"),
        pytest.param(False, 2, TestResult.NOT_VERIFIED, True, id="not-tested"),
    ],
)
def test_wrong_results_of_restore_tests_are_found(
    *, is_good: bool, age_h: int, result: TestResult, right: bool
) -> None:
    test = RestoreTested(
        at=b.NOW,
        service=ServiceName("web"),
        index=1,
        vmid=VmId(9900),
        name=GuestName("web"),
        run="weekly",
        backup="nas:backup/x",
        taken_at=b.NOW - timedelta(hours=age_h),
        begun_at=b.NOW,
        result=result,
        data_loss_max=timedelta(days=1),
    )

    assert month.is_right(test, is_good=is_good) is right
