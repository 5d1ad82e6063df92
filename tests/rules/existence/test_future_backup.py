"""A backup from a node with a wrong clock proves nothing, and is restored only by choice."""

import re

import pytest

from tests.laws.recovery.clinic import ALL, BACKUP, DAY_S, RESTORE, Clinic, vm
from tests.scenarios import setup_token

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
    assert "default for" not in site.qlop("backups db", None)
    site.qlop(f"{RESTORE} {choice}")

    assert site.in_use() == [data]


def test_missing_guest_with_only_a_future_backup_is_restored_by_its_remedy(tmp_path):
    site = Clinic(tmp_path)
    site.days("old")
    for backup in site.backups():
        backup.ctime += 365 * DAY_S
    site.do("guest 10000 destroy"), site.qlop("apply", None)

    explained = " ".join(site.qlop("explain db", None).split())
    assert "qlop recreate" not in explained
    site.qlop(f"{RESTORE} {re.search('`qlop restore db (--at .+?)`', explained)[1]}")

    assert site.in_use() == ["old"]


def test_site_in_another_time_zone_is_restored_with_the_printed_option(tmp_path):
    site = Clinic(tmp_path)
    site.days("old", "new"), site.lose_site()
    site.backups()[-1].ctime = site.machine.now().timestamp() + 3 * 3600

    refused = site.qlop(ALL, None)
    assert "time zone" in refused
    site.qlop(f"{ALL} {re.search('`(--at .+?)`', refused)[1]}")

    assert site.in_use() == ["new"]


def test_future_backup_takes_no_place_in_the_retention(tmp_path, monkeypatch):
    real = setup_token.set_up
    monkeypatch.setattr(setup_token, "set_up", lambda spec, files, _: real(spec, files, []))
    site = Clinic(tmp_path, vm(more=BACKUP.replace("pbs", "nas").replace("last: 2", "last: 1")))
    site.days("old"), site.qlop("apply", None)
    site.backups()[-1].ctime += 365 * DAY_S

    site.days("new"), site.qlop("apply", None)

    assert site.saved() == ["new", "old"]
