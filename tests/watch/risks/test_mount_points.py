"""Only a mount point that qlop has created, and that the backups lack, needs a person."""

import json

import pytest

from tests.laws.recovery.clinic import Clinic
from tests.manifest import trees
from tests.rules.config.building import ARCHIVE
from tests.watch.risks.office import Office, names_in, spec_of
from tests.watch.risks.test_report import FILES, nightly

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

KIND = "mount-point-in-no-backup"
DISK = {"storage": "local-lvm", "size": "1GiB"}
SPEC = {
    "type": "container",
    "source": {"archive": ARCHIVE},
    "rootfs": DISK,
    "memory": "1GiB",
    "mountPoints": [DISK | {"path": "/srv"}],
}


def named(site: Clinic) -> list[str]:
    return names_in(json.loads(site.machine.run(["status", "--json"]).output)["risks"], KIND)


def test_created_mount_point_without_the_flag_is_named_until_the_manifest_chooses(tmp_path):
    site = Clinic(tmp_path, f"---\n{trees.service(json.dumps(SPEC))}\n")
    site.call("POST", "/cluster/backup", schedule="01:00", storage="pbs", all="1")
    assert named(site) == []

    config = site.cluster.world.guests[10000].config
    config["mp0"] = config["mp0"].replace(",backup=1", "")  # Earlier releases have created it so.
    assert len(named(site)) == 1

    site.edit('"path"', '"backup": false, "path"')
    assert named(site) == []
    assert "qlop records in the notes" in site.qlop("plan", 2)
    site.qlop("apply")
    site.qlop("plan", 0)


def test_adopted_mount_point_is_left_alone(tmp_path):
    office = Office(tmp_path, spec_of([FILES]), reads_only=False)
    office.root_runs(nightly("nas", "110"))
    office.adopt()

    assert (office.names("disk-left-out"), office.names(KIND)) == (["files"], [])
