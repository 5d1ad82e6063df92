"""What storages can contain and do, and what remains when a node fails."""

import pytest

from pvesim.lab import Lab


@pytest.mark.parametrize(
    ("storage", "format_", "outcome"),
    [
        ("local-lvm", "raw", "OK"),
        ("nas", "qcow2", "OK"),
        ("nas", "raw", "snapshot feature is not available"),
    ],
)
def test_snapshot_needs_storage_with_snapshots(
    lab: Lab, guest: str, storage: str, format_: str, outcome: str
) -> None:
    lab.must("PUT", f"{guest}/config", scsi3=f"{storage}:1,format={format_}")

    assert lab.do("POST", f"{guest}/snapshot", snapname="one") == outcome


def test_storage_refuses_other_content(lab: Lab, guest: str) -> None:

    refused = lab.call("PUT", f"{guest}/config", scsi3="local:1")

    assert refused.status == 400
    assert refused.errors == {"storage": "storage 'local' does not support vm images"}


def test_shared_volume_exists_on_each_node(lab: Lab, guest: str) -> None:
    lab.must("PUT", f"{guest}/config", scsi3="nas:1")

    def volumes(node: str, storage: str) -> list[str]:
        rows = lab.get(f"/nodes/{node}/storage/{storage}/content", vmid=101)
        return [row["volid"] for row in rows]

    assert volumes("pve1", "nas") == volumes("pve2", "nas") != []
    assert volumes("pve1", "local-lvm") != []
    assert volumes("pve2", "local-lvm") == []


def test_thin_pool_can_be_overcommitted_until_it_is_full(lab: Lab, guest: str) -> None:
    before = lab.get("/nodes/pve1/storage/local-lvm/status")
    lab.must("PUT", f"{guest}/config", scsi3="local-lvm:4000")
    promised = lab.get("/nodes/pve1/storage/local-lvm/status")
    assert before["total"] < 4000 * 1024**3
    assert promised["used"] - before["used"] < 1024**3

    lab.by_hand("storage local-lvm@pve1 fill 99.9%")
    outcome = lab.do("POST", "/nodes/pve1/qemu/9001/clone", newid=102, full=1)

    assert outcome.startswith("clone failed: ")
    assert lab.listed(102) == {}


def test_cloud_init_drive_is_deleted_with_its_guest(lab: Lab, guest: str) -> None:
    assert lab.get(f"{guest}/config")["ide2"].startswith("local-lvm:vm-101-cloudinit,")
    lab.must("PUT", f"{guest}/cloudinit")

    lab.do("DELETE", guest)

    rows = lab.get("/nodes/pve1/storage/local-lvm/content")
    assert [row["volid"] for row in rows if row.get("vmid") == 101] == []


def test_backup_lock_remains_when_node_fails(lab: Lab, guest: str) -> None:
    lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas")
    lab.later(0.5)
    assert lab.get(f"{guest}/config")["lock"] == "backup"

    lab.by_hand("node pve1 down")
    lab.later(30)

    assert lab.listed(101)["lock"] == "backup"


@pytest.mark.parametrize(
    ("command", "reason", "seconds"),
    [
        pytest.param("guest 101 agent answer", "OK", 0.1, id="present"),
        pytest.param("guest 101 agent hang", "QEMU guest agent is not running", 3.0, id="hung"),
        pytest.param("guest 101 stop", "VM 101 is not running", 0.0, id="stopped"),
        pytest.param("guest 101 set agent=0", "OK", 0.1, id="off from the next start on"),
    ],
)
def test_agent_error_depends_on_its_state(
    lab: Lab, guest: str, command: str, reason: str, seconds: float
) -> None:
    lab.do("POST", f"{guest}/status/start")
    lab.later(20)
    lab.by_hand(command)

    answer = lab.call("GET", f"{guest}/agent/info")

    assert (answer.reason, answer.delay_s) == (reason, seconds)


def test_missing_quorum_has_three_error_texts(lab: Lab, guest: str) -> None:
    lab.by_hand("quorum lose")

    config = lab.call("PUT", f"{guest}/config", cores=1)
    power = lab.call("POST", f"{guest}/status/start")
    pools = lab.call("POST", "/pools", poolid="x")

    assert config.reason.endswith("- Permission denied")
    assert (power.reason, power.delay_s) == ("cluster not ready - no quorum?", 0.0)
    assert pools.reason == "create pool failed: cfs-lock 'file-user_cfg' error: no quorum!"
    assert pools.delay_s == 9.0


def test_list_of_guests_has_random_order(lab: Lab) -> None:
    for vmid in range(101, 109):
        lab.clone(vmid, full=0)

    orders = {tuple(row["vmid"] for row in lab.get("/nodes/pve1/qemu")) for _ in range(8)}

    assert len(orders) > 1


def test_moved_cloud_init_drive_leaves_no_unused_disk(lab: Lab) -> None:
    """qemu-server, ``add_unused_volume`` in ``PVE/QemuConfig.pm``."""
    guest = lab.clone(100)
    own = next(
        key for key, value in lab.get(f"{guest}/config").items() if "cloudinit" in str(value)
    )
    lab.call("PUT", f"{guest}/config", scsi5="local-lvm:1")
    for disk in (own, "scsi5"):
        assert lab.do("POST", f"{guest}/move_disk", disk=disk, storage="nas") == "OK"

    config = lab.get(f"{guest}/config")
    held = [row["volid"] for row in lab.get("/nodes/pve1/storage/local-lvm/content", vmid=100)]

    assert config[own].startswith("nas:100/vm-100-cloudinit")
    assert [key for key in config if key.startswith("unused")] == ["unused0"]
    assert not [volid for volid in held if "cloudinit" in volid]


def test_moved_unused_disk_has_no_size_option(lab: Lab) -> None:
    guest = lab.clone(100)
    lab.call("PUT", f"{guest}/config", scsi5="local-lvm:1")
    lab.call("PUT", f"{guest}/config", delete="scsi5")

    assert lab.do("POST", f"{guest}/move_disk", disk="unused0", storage="nas", delete=1) == "OK"

    assert lab.get(f"{guest}/config")["unused0"].partition(".")[2] in {"raw", "qcow2"}


def test_disk_that_is_attached_again_is_no_longer_unused(lab: Lab) -> None:
    """qemu-server, ``write_vm_config`` in ``PVE/QemuServer.pm``."""
    guest = lab.clone(100)
    lab.call("PUT", f"{guest}/config", scsi5="local-lvm:1")
    lab.call("PUT", f"{guest}/config", delete="scsi5")

    lab.call("PUT", f"{guest}/config", virtio1=lab.get(f"{guest}/config")["unused0"])

    assert "unused0" not in lab.get(f"{guest}/config")
