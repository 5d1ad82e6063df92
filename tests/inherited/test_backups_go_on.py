"""No suspension, freeze or deleted manifest ends the backups of a guest that runs."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_storage_retention import HOURLY, WIKI, limit, saved, without_jobs

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

HOUR_S = 3600


def alarms(site):
    return [title for title in site.titles() if "backup" in title]


@pytest.mark.parametrize("scope", [WIKI, "--all"])
def test_suspended_guest_gets_one_scheduled_backup_and_each_ordered_one(tmp_path, scope):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        site.do("backup 121 nas age=1")
        site.add(WIKI, HOURLY.replace("last: 12", "last: 1"))
        site.type("qlop plan")
        site.sleep_through(900)
        before = saved(site)
        site.forget_messages()
        memory = site.guest(WIKI).config["memory"]

        assert "once a day" in site.type(f"qlop suspend {scope} --for 7d")
        site.add(WIKI, "memory: 3GiB")
        site.sleep_through(3.2 * HOUR_S)
        assert (saved(site)[:-1], alarms(site)) == (before, [])
        assert "too old" not in site.type("qlop status --all")

        site.type(f"qlop backup {WIKI}")

        assert (site.exit_code, saved(site)[:-2]) == (0, before)
        assert site.guest(WIKI).config["memory"] == memory


def test_retention_of_the_storage_deletes_nothing_and_the_alarm_says_why(tmp_path):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        limit(site, "keep-last=1")
        site.add(WIKI, HOURLY)
        site.type("qlop plan")
        site.sleep_through(900)
        (backup,) = saved(site)

        site.type(f"qlop suspend {WIKI} --for 7d")
        site.sleep_through(2.5 * HOUR_S)

        assert saved(site) == [backup]
        assert site.told("allows no more backups"), site.messages


def test_running_guest_without_a_manifest_gets_its_backup_until_somebody_decides(tmp_path):
    with adopted(tmp_path, spec=without_jobs(WIKI, "dns")) as site:
        site.add(WIKI, HOURLY)
        site.type("qlop plan")
        site.sleep_through(900)
        before = saved(site)

        site.forget_messages()
        site.manifest(WIKI).unlink()
        site.push("Remove wiki")
        site.sleep_through(2.2 * HOUR_S)

        assert saved(site)[:-1] == before
        assert len(site.titles()) == 1, site.titles()
