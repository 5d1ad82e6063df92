"""The emergency guide brings a site back on a new cluster, without a daemon and a journal."""

import json
from dataclasses import replace

import pytest

from pvesim.storage import volumes
from tests.e2e.served import managed_vm, serve_site, service, spec
from tests.guides.shell import Shell

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # starts processes

DISK = "[{slot: scsi0, storage: local-lvm, size: 1GiB}]"


@pytest.mark.guide("emergencies/lost-site.md")
def test_site_is_restored_on_a_new_cluster(guide, tmp_path):
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    with serve_site(tmp_path / "old", spec(managed_vm("app", 10000, scsi0="local-lvm:1"))) as old:
        old.do("backup 10000 nas age=1")
        backups = [one for one in old.cluster.world.volumes.values() if one.content == "backup"]
    with serve_site(tmp_path / "new", spec(), speed=30) as site:
        for backup in backups:
            volumes.add(site.cluster.world, replace(backup))
        site.declare(
            service("app", power="running", disks=DISK),
            service("cache", power="running", whenMissing="recreate"),
        )
        assert site.qlop("restore", "app", "--all").returncode == 64
        assert site.qlop("restore", "app", "--dry-run").returncode == 64
        assert "--old-servers-off" in site.qlop("restore", "--all", "--yes").stderr
        dry_run, restore = guide.take().strip().splitlines()
        shell = Shell(directory=tmp_path, environment=site.environment)
        plan = shell.run(dry_run, code=2)
        assert "Predicted time" in plan
        assert site.cluster.changes == []

        output = shell.run(restore, typed="off\n")

        assert "2 of 2 services are back" in output
        assert "qlop also applies the pools" in plan
        assert "No daemon runs" in output.partition("Not protected yet:")[2]
        assert site.cluster.files()[10000][2]
        again = site.qlop("restore", "--all", "--json")
        assert again.returncode == 0, again.stderr
        assert {one["result"] for one in json.loads(again.stdout)["results"]} == {"done"}
        assert sum("vzdump" in one.params for one in site.cluster.changes) == 1
