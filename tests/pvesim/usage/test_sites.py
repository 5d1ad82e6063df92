"""pvesim starts usual clusters by their names."""

import sys

import pytest

from pvesim import cli, cluster_spec
from pvesim.cluster_spec import SpecError
from pvesim.lab import Lab


def backups(lab: Lab, storage: str) -> list[str]:
    rows = lab.get(f"/nodes/pve1/storage/{storage}/content", content="backup")
    return [row["volid"].partition(":")[2] for row in rows]


def test_zfs_site_has_thick_disks_with_copies_on_both_other_nodes() -> None:
    lab = Lab(cluster_spec.site("zfs"))

    lab.later(1000)

    for node in ("pve2", "pve3"):
        rows = lab.get(f"/nodes/{node}/storage/tank/content", vmid=100)
        assert [row["volid"] for row in rows] == ["tank:vm-100-disk-0"]
        assert lab.get(f"/nodes/{node}/storage/tank/status")["used"] >= 32 * cluster_spec.GIB


def test_zfs_site_syncs_its_backups_to_the_second_server() -> None:
    lab = Lab(cluster_spec.site("zfs"))

    assert lab.do("POST", "/nodes/pve1/vzdump", vmid=100, storage="pbs") == "OK"
    lab.later(3700)

    assert backups(lab, "pbs-remote") == backups(lab, "pbs") != []


def test_two_nodes_need_their_qdevice_when_one_is_down() -> None:
    lab = Lab(cluster_spec.site("two-nodes"))
    quorate = []

    for accident in ("node pve2 down", "qdevice down"):
        lab.by_hand(accident)
        lab.later(60)
        quorate.append(lab.get("/cluster/status")[0]["quorate"])

    assert quorate == [1, 0]


def test_two_nodes_make_backups_and_may_not_prune_them() -> None:
    lab = Lab(cluster_spec.site("two-nodes"))
    lab.clone(101)
    assert lab.do("POST", "/nodes/pve1/vzdump", vmid=101, storage="pbs") == "OK"

    path = "/nodes/pve1/storage/pbs/prunebackups"
    result = lab.do("DELETE", path, **{"prune-backups": "keep-last=1"})

    assert result == "error pruning backups - check log"


@pytest.mark.parametrize("name", cluster_spec.SITES)
def test_site_is_a_base_of_a_description(name: str) -> None:
    assert cluster_spec.load(f"base: {name}") == cluster_spec.site(name)


@pytest.mark.parametrize(
    ("target", "disk", "message"),
    [("pve1", "tank:1", "is not another node"), ("pve2", "", "needs a disk on ZFS")],
)
def test_impossible_replication_is_refused(target: str, disk: str, message: str) -> None:
    config = {"scsi0": disk} if disk else {}
    guest = {"vmid": 101, "node": "pve1", "config": config, "replicated_to": [target]}

    with pytest.raises(SpecError, match=message):
        Lab(cluster_spec.from_mapping({"base": "zfs", "guests": [guest]}))


@pytest.mark.real
def test_program_runs_with_a_site() -> None:
    code = cli.run(["run", "--site", "two-nodes", "--", sys.executable, "-c", _COUNT_NODES])

    assert code == 2


_COUNT_NODES = """
import os, pathlib, sys
from pvesim.serve import running
sys.exit(len(running.find(pathlib.Path(os.environ[running.DIRECTORY_VARIABLE])).endpoints))
"""


def test_inherited_site_has_the_work_of_its_team() -> None:
    lab = Lab(cluster_spec.site("inherited"))

    lab.later(1000)

    resources = lab.get("/cluster/resources", type="vm")
    assert {row["name"] for row in resources if row.get("hastate") == "started"} == {
        "erp-db",
        "pacs",
    }
    assert [job["id"] for job in lab.get("/cluster/replication")] == ["103-0", "106-0", "123-0"]
    assert len(lab.get("/cluster/backup")) == 2
    snapshots = lab.get("/nodes/pve2/qemu/110/snapshot")
    assert [row["name"] for row in snapshots] == ["before-upgrade", "works", "current"]
    assert lab.get("/nodes/pve1/qemu/101/agent/get-osinfo")["result"]["id"] == "mswindows"


def test_address_inside_a_vm_lasts_over_a_reboot() -> None:
    lab = Lab(cluster_spec.only(cluster_spec.site("inherited"), "erp-app"))

    for _ in range(2):
        cards = lab.get("/nodes/pve2/qemu/104/agent/network-get-interfaces")["result"]
        assert cards[1]["ip-addresses"][0]["ip-address"] == "10.10.20.104"
        assert lab.do("POST", "/nodes/pve2/qemu/104/status/reboot") == "OK"
        lab.later(60)


def test_part_of_a_site_keeps_only_the_jobs_of_its_guests() -> None:
    spec = cluster_spec.only(cluster_spec.site("inherited"), "erp-app", "wiki")

    assert [guest.vmid for guest in spec.guests] == [104, 121]
    assert [job["vmid"] for job in spec.backup_jobs.values()] == ["104,121"]
    with pytest.raises(SpecError, match="The guest 'erp' is unknown"):
        cluster_spec.only(spec, "erp")
