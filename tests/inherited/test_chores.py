"""After a restore, one command makes PVE follow the new VMIDs, and qlop makes the first backup."""

import pytest
from structlog.testing import capture_logs

from tests.inherited.restores import backups_of, lose_node, run_printed, running
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def in_job(site):
    return set(map(int, site.cluster.world.jobs["backup-nightly"]["vmid"].split(",")))


def test_guests_of_a_dead_node_get_one_message_one_command_and_a_backup(tmp_path):
    with adopted(tmp_path, "erp-app", "mail", "lis") as site:
        site.as_root("pveum user add budi@pve")
        site.as_root("pveum acl modify /vms/110 --users budi@pve --roles PVEVMUser")
        before = [*backups_of(site, 104), *backups_of(site, 106), *backups_of(site, 110)]
        lose_node(site, "pve2")
        site.sleep_through(900)

        (erp,), (mail,) = running(site, "erp-app"), running(site, "mail")
        assert [len(backups_of(site, vmid)) for vmid in (erp.vmid, mail.vmid, 106)] == [1, 1, 2]
        assert all(backup in backups_of(site, backup.vmid) for backup in before)
        (message,) = site.told("/cluster/backup/")
        run_printed(site, site.type("qlop status"))
        site.sleep_through(300)

        assert f"/vms/{mail.vmid}" in message
        assert in_job(site) == {106, erp.vmid, mail.vmid}
        acl = site.cluster.world.access.acl
        assert [entry.who for entry in acl if entry.path == f"/vms/{mail.vmid}"] == ["budi@pve"]
        assert "have not followed" not in site.type("qlop status")
        assert not site.told("no backup")


def test_ha_and_replication_follow_a_swap_and_its_undo(tmp_path):
    with adopted(tmp_path, "erp-db") as site:
        world = site.cluster.world
        rule = "--rule erp --type node-affinity --resources vm:103 --nodes pve1,pve2,pve3"
        site.as_root(f"pvesh create /cluster/ha/rules {rule}")
        site.as_root("ha-manager set vm:103 --max_restart 4")
        for how in ("--swap", "--undo"):
            (old,) = running(site, "erp-db")
            site.as_root(f"ha-manager set vm:{old.vmid} --state ignored")

            said = site.type(f"qlop restore erp-db {how} --yes --wait")
            run_printed(site, said)
            site.sleep_through(200)

            (new,) = running(site, "erp-db")
            assert new.vmid != old.vmid
            assert in_job(site) == {new.vmid}
            assert [*world.replications] == [f"{new.vmid}-0"]
            (resource,) = world.ha.services.values()
            assert resource.options == {"state": "started", "max_restart": "4"}
            assert world.ha.rules["erp"]["resources"] == resource.sid == f"vm:{new.vmid}"
            assert "have not followed" not in site.type("qlop status")


def test_failing_first_backup_is_sent_with_its_error(tmp_path):
    with adopted(tmp_path, "wiki") as site, capture_logs():  # Each failure is an error in the log.
        site.do("fault task-fails task=vzdump seconds=1 times=9 text='stale file handle'")
        run_printed(site, site.type("qlop restore wiki --swap --yes --wait"))

        site.sleep_through(1200)

        assert len(site.told("stale file handle")) == 1


def test_swap_of_long_ago_starts_no_backup(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.type("qlop restore wiki --swap --yes --wait")
        site.stop_daemon()
        site.sleep_through(2 * 86400)

        site.start_daemon()
        site.sleep_through(400)

        assert backups_of(site, running(site, "wiki")[0].vmid) == []
