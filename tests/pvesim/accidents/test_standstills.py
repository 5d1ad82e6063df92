"""Guests, backups and services of nodes stand still, and nodes shut down."""

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab
from pvesim.messages import ScriptError

ERP = "/nodes/pve2/qemu/104"


@pytest.fixture
def lab() -> Lab:
    names = ("erp-app", "old-his", "wiki", "pacs", "dns")
    lab = Lab(cluster_spec.only(cluster_spec.site("inherited"), *names))
    lab.later(30)
    return lab


def listed(lab: Lab, name: str, after_s: float = 20) -> dict:
    lab.later(after_s)
    return next(row for row in lab.get("/cluster/resources") if row["id"] == name)


def answers(lab: Lab) -> bool:
    lab.later(30)
    return lab.call("POST", f"{ERP}/agent/ping").status == 200


@pytest.mark.parametrize(
    ("verb", "state"), [("sleep", "suspended"), ("pause", "paused"), ("prelaunch", "prelaunch")]
)
def test_vm_stands_still_without_a_task_until_it_is_resumed(lab, verb, state):
    lab.by_hand(f"guest 104 {verb}")

    assert listed(lab, "qemu/104")["status"] == state
    assert lab.get("/nodes/pve2/tasks", vmid=104) == []
    assert not answers(lab)
    assert lab.do("POST", f"{ERP}/status/start") == "VM 104 already running"
    assert lab.do("POST", f"{ERP}/status/resume") == "OK"
    assert answers(lab)


def test_container_does_not_sleep(lab):
    with pytest.raises(ScriptError, match="is a container"):
        lab.by_hand("guest 121 sleep")


@pytest.mark.parametrize("verb", ["reboot", "reset"])
def test_only_the_next_boot_hangs(lab, verb):
    lab.by_hand("guest 104 hang-at-boot")

    assert answers(lab)
    lab.do("POST", f"{ERP}/status/{verb}")
    assert not answers(lab)
    lab.do("POST", f"{ERP}/status/reset")
    assert answers(lab)


@pytest.mark.parametrize("second", range(10))
def test_ha_guest_boots_once_after_a_reboot(lab, second):
    lab.later(second)
    lab.by_hand("guest 107 hang-at-boot")
    lab.do("POST", "/nodes/pve1/qemu/107/status/reboot")
    lab.later(60)

    assert lab.call("POST", "/nodes/pve1/qemu/107/agent/ping").status == 500


@pytest.mark.parametrize("end", ["task vzdump 116 stop", "guest 116 backup flow"])
def test_stopped_vm_with_busy_monitor_is_listed_as_running_until_its_backup_ends(lab, end):
    lab.by_hand("guest 116 backup stall")
    lab.must("POST", "/nodes/pve2/vzdump", vmid=116, storage="nas")

    assert listed(lab, "qemu/116", 3600)["status"] == "prelaunch"
    lab.by_hand("guest 116 monitor busy")
    assert listed(lab, "qemu/116")["status"] == "running"
    lab.by_hand(end)
    row = listed(lab, "qemu/116")
    assert (row["status"], row.get("lock")) == ("stopped", None)


def test_container_has_only_its_lock_during_a_slow_restore(lab):
    lab.do("POST", "/nodes/pve3/vzdump", vmid=121, storage="nas")
    lab.must("PUT", "/storage/local-lvm", bwlimit="restore=3000")
    lab.by_hand("restore 121")
    lab.later(120)

    assert lab.get("/nodes/pve3/lxc/121/config").keys() == {"lock", "digest"}
    assert listed(lab, "lxc/121", 400)["name"] == "wiki"


def test_status_without_pvestatd_is_old_and_then_unknown(lab):
    lab.by_hand("node pve2 statd down")
    lab.by_hand("guest 104 crash")

    assert listed(lab, "qemu/104", 280)["status"] == "running"
    for name in ("qemu/104", "node/pve2", "storage/pve2/tank"):
        assert listed(lab, name, 30)["status"] == "unknown"
    assert lab.get(f"{ERP}/status/current")["status"] == "stopped"
    lab.by_hand("node pve2 statd up")
    assert listed(lab, "qemu/104")["status"] == "stopped"


def test_pool_vanishes_and_returns(lab):
    lab.by_hand("zpool pve2 tank gone")

    assert lab.get("/nodes/pve2/disks/zfs") == []
    assert lab.call("GET", "/nodes/pve2/disks/zfs/tank").status == 500
    lab.by_hand("zpool pve2 tank ONLINE")
    assert [row["name"] for row in lab.get("/nodes/pve2/disks/zfs")] == ["tank"]


@pytest.mark.parametrize(("command", "stays"), [("reboot", True), ("shutdown", False)])
def test_node_shuts_its_guests_down_and_ha_waits_only_for_a_reboot(lab, command, stays):
    lab.by_hand(f"node pve1 {command}")

    assert listed(lab, "node/pve1", 40)["status"] == "offline"
    tasks = {(task.type, task.id, task.exit) for task in lab.cluster.world.tasks.values()}
    assert tasks == {
        ("stopall", "", "OK"),
        ("vzshutdown", "120", "OK"),
        ("qmshutdown", "107", "OK"),
    }
    row = listed(lab, "qemu/107", 400)
    assert (row["status"], row["node"] == "pve1") == ("running", stays)
