"""A backup from a node with a wrong clock proves nothing, and is restored only by choice."""

import pytest

from tests.laws.recovery.clinic import DAY_S, RESTORE, Clinic

pytestmark = pytest.mark.slow  # runs commands


@pytest.mark.parametrize(
    ("choice", "data"), [("--ignore-unreadable", "new"), ("--at 2099-01-01T00:00:00+00:00", "old")]
)
def test_future_backup_needs_a_choice(tmp_path, choice, data):
    site = Clinic(tmp_path)
    site.days("old")
    site.backups()[-1].ctime += 365 * DAY_S
    assert "no usable backup" in site.qlop("backups", None)
    site.days("new"), site.do("guest 10000 destroy"), site.qlop("apply", None)

    assert "in the future" in site.qlop(RESTORE, 1)
    site.qlop(f"{RESTORE} {choice}")

    assert site.in_use() == [data]
