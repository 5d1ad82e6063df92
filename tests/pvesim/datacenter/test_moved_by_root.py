"""Root moves the configuration of a guest away from a node that is dead or cut off."""

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab
from pvesim.messages import ScriptError

PVE = """
base: hospital
guests:
  - {vmid: 101, node: pve3, running: true, config: {onboot: 1, scsi0: "nas:1"}}
  - {vmid: 102, node: pve3, running: true, config: {scsi0: "zfs:1"}, replicated_to: [pve1]}
  - {vmid: 103, node: pve3, config: {scsi0: "local-lvm:1", scsi1: "nas:1"}}
  - {vmid: 104, node: pve3, kind: lxc, config: {rootfs: "local-lvm:1", mp0: "nas:1,mp=/srv"}}
more_storages: [{name: zfs, type: zfspool, content: [images, rootdir], total_gib: 500}]
"""


@pytest.fixture
def lab():
    made = Lab(cluster_spec.load(PVE))
    made.later(600)
    return made


def happen(lab, *events):
    for one in events:
        lab.by_hand(f"node pve3 {one}")
        lab.later(60)


def move(lab, vmid, target="pve1", *, on="pve1"):
    file = lab.cluster.world.guests[vmid].conf_path
    lab.by_hand(f"root {on} mv /etc/pve/{file} /etc/pve/nodes/{target}/{file.split('/')[2]}/")


@pytest.mark.parametrize(
    ("before", "after", "copies"),
    [
        (["down"], ["up"], 0),
        (["isolate"], ["rejoin"], 1),
        (["isolate"], ["rejoin", "isolate", "rejoin"], 1),
        (["down", "isolate", "up"], ["rejoin"], 0),
    ],
)
def test_only_a_node_that_kept_its_power_runs_the_old_copy(lab, before, after, copies):
    happen(lab, *before)
    move(lab, 101)
    assert lab.do("POST", "/nodes/pve1/qemu/101/status/start") == "OK"
    happen(lab, *after)
    world = lab.cluster.world
    assert (len(world.left_running), len(world.truth.ran_twice)) == (copies, copies)
    assert (lab.get("/nodes/pve3/status")["uptime"] > 600) == bool(copies)


def test_a_node_that_boots_alone_starts_its_guests_when_it_has_joined(lab):
    happen(lab, "down", "isolate", "up", "rejoin")
    assert lab.cluster.world.guests[101].is_running


def test_the_list_has_the_old_uptime_just_after_a_quick_boot(lab):
    happen(lab, "down")
    lab.by_hand("node pve3 up")
    assert lab.get("/nodes")[2]["uptime"] > 600 > lab.get("/nodes/pve3/status")["uptime"]
    lab.later(20)
    assert lab.get("/nodes")[2]["uptime"] <= 20


@pytest.mark.parametrize(("dead_s", "first"), [(0, "running"), (600, "unknown")])
def test_a_moved_guest_keeps_its_listed_status_until_the_next_push(lab, dead_s, first):
    happen(lab, "down")
    lab.later(dead_s)
    move(lab, 101)
    assert lab.get("/cluster/resources")[0]["status"] == first
    lab.later(20)
    assert lab.get("/cluster/resources")[0]["status"] == "stopped"


def test_a_move_needs_a_quorum(lab):
    happen(lab, "isolate")
    with pytest.raises(ScriptError, match="Permission denied"):
        move(lab, 101, on="pve3")


@pytest.mark.parametrize(("kind", "vmid"), [("qemu", 103), ("lxc", 104)])
def test_a_guest_without_its_local_disk_can_only_be_destroyed(lab, kind, vmid):
    happen(lab, "down")
    move(lab, vmid)
    assert "does not exist" in lab.do("POST", f"/nodes/pve1/{kind}/{vmid}/status/start")
    assert lab.do("POST", "/nodes/pve1/vzdump", vmid=vmid, storage="nas") == "job errors"
    assert lab.do("DELETE", f"/nodes/pve1/{kind}/{vmid}") == "OK"
    assert [one.node for one in lab.cluster.world.volumes.values() if one.vmid == vmid] == ["pve3"]


@pytest.mark.parametrize(
    ("command", "is_kept"),
    [
        ("disable 102-0", True),
        ("delete 102-0 --force", True),
        ("delete 102-0 --keep", True),
        ("enable 102-0", False),
        ("delete 102-0", False),
    ],
)
def test_a_job_turns_round_and_destroys_the_newer_data(lab, command, is_kept):
    volumes, key = lab.cluster.world.volumes, ("zfs:vm-102-disk-0", "pve3")
    newer = volumes[key]
    happen(lab, "down")
    lab.by_hand("root pve1 pvesr disable 102-0")
    move(lab, 102)
    (job,) = lab.get("/nodes/pve1/replication")
    assert (job["target"], job["last_sync"]) == ("pve3", 0)
    lab.by_hand(f"root pve1 pvesr {command}")
    happen(lab, "up")
    lab.later(2000)
    assert (volumes.get(key) is newer) == is_kept
