"""With the token of setup, the retention of a storage cuts no history unasked."""

import re
from dataclasses import replace

import pytest

from tests.inherited.site import adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

WIKI, VMID = "wiki", 121
QUESTION = "retention of storage nas"
HOURLY = "backup: {schedule: '10 * * * *', storage: nas, keep: {last: 12}}"
ROUND_S = 3600
TO_FIRST_S = 660


def without_jobs(*names):
    return replace(part(*names), backup_jobs={})


def saved(site, vmid=VMID):
    """Return the backups of a guest in pvesim, the oldest first."""
    volumes = site.cluster.world.volumes.values()
    return sorted(
        one.volid for one in volumes if f"-{vmid}-" in one.volid and "vzdump" in one.volid
    )


def limit(site, retention):
    site.as_root(f"pvesm set nas --prune-backups {retention}", wait_s=1)


def with_history(site):
    for age in range(1, 10):
        site.do(f"backup {VMID} nas age={age}")
    return saved(site)


def remedy(site, start):
    explained = " ".join(site.type("qlop explain backup-job/storage:nas").split())
    return re.findall(f"`({start} .+?)`", explained)[0]


@pytest.mark.parametrize("origin", ["storage", "vzdump.conf"])
def test_history_of_an_old_job_survives_until_the_storage_keeps_all(tmp_path, origin):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        history = with_history(site)
        if origin == "storage":
            limit(site, "keep-last=2")
        else:
            site.do(f"vzdump conf {site.guest(WIKI).node} prune-backups=keep-last=2")
        site.add(WIKI, HOURLY)
        site.type("qlop plan --strict")
        assert site.exit_code != 3
        site.sleep_through(TO_FIRST_S + 120)

        assert saved(site) == history
        assert len(site.view().status.awaiting_approval) == 1
        assert site.told(QUESTION)
        assert site.told("A backup waits")

        site.as_root(remedy(site, "pvesm"), wait_s=300)

        assert saved(site)[:9] == history
        assert len(saved(site)) > 9
        assert not site.view().status.awaiting_approval


def test_answer_lasts_until_it_is_revoked_or_the_retention_is_tighter(tmp_path):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        with_history(site)
        limit(site, "keep-last=5")
        site.add(WIKI, HOURLY)
        site.type("qlop plan")
        site.sleep_through(60)
        site.type(remedy(site, "qlop approve"), terminal=False)
        site.sleep_through(ROUND_S)
        assert len(saved(site)) == 5
        (order,) = [one for one in site.view().status.orders if "storage:nas" in repr(one)]
        assert order.until is None

        site.stop_daemon()
        site.start_daemon()
        limit(site, "keep-last=6")
        site.sleep_through(ROUND_S)
        assert not site.view().status.awaiting_approval
        assert "storage nas keeps {last: 6}" in site.type("qlop history")

        before = saved(site)
        limit(site, "keep-last=2")
        site.sleep_through(ROUND_S)
        assert saved(site) == before
        assert len(site.view().status.awaiting_approval) == 1

        limit(site, "keep-last=6")
        site.sleep_through(300)
        assert not site.view().status.awaiting_approval
        site.type(f"qlop revoke {order.id}")
        site.sleep_through(30)
        assert len(site.view().status.awaiting_approval) == 1


def test_own_backups_rotate_without_an_answer(tmp_path):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        limit(site, "keep-last=2")
        site.add(WIKI, HOURLY)
        site.type("qlop plan")
        site.sleep_through(TO_FIRST_S + ROUND_S)
        first = saved(site)

        site.may_fail.add("back-up")
        assert "keep-all=1" in site.type(f"qlop backup {WIKI}", fails=True)
        assert saved(site) == first
        site.sleep_through(2 * ROUND_S)

        assert len(saved(site)) == 2
        assert {*saved(site)}.isdisjoint(first)
        assert len(site.titles("Approval needed")) == 1


def test_retention_that_is_tightened_just_before_a_backup_deletes_nothing(tmp_path):
    with adopted(tmp_path, spec=without_jobs(WIKI)) as site:
        limit(site, "keep-last=3")
        site.add(WIKI, HOURLY)
        site.type("qlop plan")
        site.sleep_through(TO_FIRST_S + 2 * ROUND_S)
        site.sleep_through(ROUND_S - (site.now().timestamp() - 600) % ROUND_S - 2)
        before = saved(site)
        assert len(before) == 3

        limit(site, "keep-last=1")
        site.sleep_through(360)

        assert saved(site) == before
        assert site.told("A backup waits")
