"""A backup comes at its scheduled time, and a missed one pauses no container unasked."""

import copy
from dataclasses import replace

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_storage_retention import VMID, WIKI, saved, without_jobs

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

HOUR_S = 3600
AT_HALF_PAST_ONE = "backup: {schedule: '01:30', storage: nas, keep: {daily: 7}}"
PAUSE = "PVE pauses the container for a moment, because rootfs on nas has no snapshots"


def on_nfs():
    spec = copy.deepcopy(without_jobs(WIKI))
    spec.guests[0].config["rootfs"] = "nas:8"
    storages = [
        replace(one, content=[*one.content, "rootdir"]) if one.name == "nas" else one
        for one in spec.storages
    ]
    return replace(spec, storages=storages)


def pauses(site):
    return sum("suspending guest" in "\n".join(task.log) for task in site.tasks(WIKI))


@pytest.mark.parametrize("ages", [(), (5,)], ids=["no-backup", "old-backup"])
def test_first_backup_waits_for_its_time_without_an_alarm(tmp_path, ages):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        for age in ages:
            site.do(f"backup {VMID} nas age={age}")
        site.add(WIKI, AT_HALF_PAST_ONE)
        site.type("qlop plan")
        site.sleep_through(20 * 60)
        assert " late " not in site.type("qlop backups")
        assert len(saved(site)) == len(ages)

        site.sleep_through(15 * 60)

        assert len(saved(site)) == len(ages) + 1
        assert not [
            title for title in site.titles() if "backup" in title and "Resolved" not in title
        ]


def test_first_backup_that_was_missed_is_made_up_also_with_a_new_keep(tmp_path):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        site.add(WIKI, AT_HALF_PAST_ONE)
        site.type("qlop plan")
        site.sleep_through(60)
        site.stop_daemon()
        assert not saved(site)
        site.sleep_through(8 * HOUR_S)
        site.add(WIKI, "backup: {keep: {daily: 14}}")

        site.start_daemon()
        site.sleep_through(300)

        assert len(saved(site)) == 1


def test_nightly_and_ordered_backups_name_the_pause_and_go_on(tmp_path):
    with adopted(tmp_path, spec=on_nfs()) as site:
        site.add(WIKI, AT_HALF_PAST_ONE)
        assert PAUSE in " ".join(site.type("qlop plan").split())
        site.sleep_through(45 * 60)
        assert (pauses(site), site.titles("pauses")) == (1, [])

        ordered = " ".join(site.type(f"qlop backup {WIKI}").split())

        assert f"{PAUSE}. A temporary copy of its files needs up to 8GiB on storage nas" in ordered
        assert PAUSE in " ".join(site.type("qlop backups").split())
        assert pauses(site) == 2


def test_missed_backup_pauses_a_container_only_after_an_approval(tmp_path):
    with adopted(tmp_path, spec=on_nfs()) as site:
        site.add(WIKI, AT_HALF_PAST_ONE)
        site.type("qlop plan")
        site.sleep_through(60)
        site.stop_daemon()
        site.sleep_through(8 * HOUR_S)
        site.start_daemon()
        site.sleep_through(300)
        assert not saved(site)
        assert site.told("Approval needed")

        site.type(f"qlop approve {WIKI}")
        site.sleep_through(300)

        assert (len(saved(site)), pauses(site)) == (1, 1)
