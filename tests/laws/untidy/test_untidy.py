"""What "Are we safe?" promises comes back from a dead node, and one command ends the incident."""

from dataclasses import replace

import pytest

from tests.inherited.site import part
from tests.laws.untidy import drawing, failover, law
from tests.laws.untidy.drawing import USER, VICTIM, Layout

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon")]

DAY_S = 86400


@pytest.mark.parametrize("number", range(4))
def test_drawn_site_keeps_its_promises_and_ends_as_before(tmp_path, pytestconfig, number):
    seed = int(pytestconfig.option.hypothesis_seed)

    result = law.play(tmp_path, drawing.draw(seed, number))

    assert result.faults == [], result.text()


@pytest.mark.parametrize("number", range(6))
def test_work_after_a_failover_keeps_the_last_data(tmp_path, pytestconfig, number):
    seed = int(pytestconfig.option.hypothesis_seed)

    result = failover.play(tmp_path, failover.draw(seed, number))

    assert result.faults == [], result.text()


@pytest.mark.parametrize("number", [9, 23], ids=["move-and-rule", "exchanged-targets"])
def test_drain_after_a_failover_leaves_the_way_home_open(tmp_path, number):
    result = failover.play(tmp_path, failover.draw(270103, number))

    assert result.faults == [], result.text()


def test_return_of_a_node_with_nine_guests_takes_three_steps_at_most(tmp_path):
    """Five guests need their backups, one its replica, and PVE HA takes one. Two are unmanaged."""
    managed = ["erp-db", "lis", "billing", "pharmacy", "zabbix", "intranet", "wiki"]
    unmanaged = ["mail", "helpdesk"]
    guests = []
    for guest in part().guests:
        node = "pve2" if guest.node == VICTIM else guest.node
        if drawing.name_of(guest) in managed + unmanaged:
            node = VICTIM
        guests.append(replace(guest, node=node))
    rule = "--rule erp --type node-affinity --resources vm:103 --nodes pve2,pve3 --strict 1"
    layout = Layout(
        spec=replace(part(), guests=tuple(guests)),
        by_root=[
            f"pvesh create /cluster/ha/rules {rule}",
            f"pveum acl modify /vms/108 --users {USER} --roles PVEVMUser",
        ],
        unmanaged=unmanaged,
        away_s=2 * DAY_S,
    )

    result = law.play(tmp_path, layout)

    print(result.text(), dict(result.counts), sep="\n")  # noqa: T201 - for `pytest -s`
    assert result.faults == []
    assert result.counts["promised"] == len(managed)
    assert result.counts["back with a flag, or by hand"] == len(unmanaged)
    assert result.counts["steps of the return"] <= 3


@pytest.mark.parametrize("is_watched", [False, True])
def test_guests_return_from_a_node_that_never_had_their_replicas(tmp_path, is_watched):
    """Their backups are newer than their replicas on the full pve2. A CD makes PVE HA fail."""
    spec = part("dc2", "lis", "proxy")
    guests = []
    for guest in spec.guests:
        is_vm = guest.kind == "qemu"
        disks = {"scsi0": "tank:16", "ide2": drawing.LOCAL_ISO} if is_vm else {"rootfs": "tank:4"}
        config = {**guest.config, **disks, "memory": "4096"}
        guests.append(
            replace(guest, node=VICTIM, config=config, replicated_to=("pve2",), ha=is_vm)
        )
    nodes = [replace(node, memory_gib=3) if node.name == "pve2" else node for node in spec.nodes]
    rule = "--rule dc --type node-affinity --resources vm:102 --nodes pve2,pve3 --strict 1"
    layout = Layout(
        spec=replace(spec, guests=tuple(guests), nodes=tuple(nodes)),
        by_root=[
            *(f"pvesh set /cluster/replication/{guest.vmid}-0 --schedule sat" for guest in guests),
            f"pvesh create /cluster/ha/rules {rule}",
            f"pveum acl modify /vms/123 --users {USER} --roles PVEVMUser",
        ],
        unmanaged=["proxy"],
        is_watched=is_watched,
        away_s=DAY_S,
    )

    result = law.play(tmp_path, layout)

    assert result.faults == [], result.text()
    assert result.counts["promised"] + result.counts["back with a flag, or by hand"] == len(guests)
    assert result.counts["steps of the return"] == 2, result.text()


def test_vm_with_a_snapshot_returns_from_a_replica_that_lacked_a_disk(tmp_path):
    """PVE HA first moves it to pve1, which has no replica. That turns its job to a wrong node."""
    (guest,) = part("booking").guests
    disks = {
        "scsi0": "tank:16",
        "scsi1": "local-lvm:20,replicate=0,backup=0",
        "ide2": "tank:cloudinit",
    }
    guest = replace(
        guest,
        node=VICTIM,
        config={**guest.config, **disks},
        replicated_to=("pve2",),
        ha=True,
        snapshots={"before-update": 30},
    )

    result = law.play(tmp_path, Layout(spec=replace(part("booking"), guests=(guest,))))

    assert result.faults == [], result.text()
    assert result.counts["back with a flag, or by hand"] == 1


@pytest.mark.parametrize("size_gib", [800, 900])
def test_large_thin_disk_gets_home_with_the_printed_remedy(tmp_path, size_gib):
    """It fits into the empty pool only with the reserve, or only if it stays thin."""
    (guest,) = part("booking").guests
    guest = replace(
        guest, node=VICTIM, config={**guest.config, "scsi1": f"local-lvm:{size_gib},backup=0"}
    )

    result = law.play(tmp_path, Layout(spec=replace(part("booking"), guests=(guest,))))

    assert result.faults == [], result.text()
    assert result.counts["back with a flag, or by hand"] == 1


def test_replica_keeps_its_time_when_ha_migrates_it_after_a_failed_start(tmp_path):
    """Its bridge is missing on pve1, so PVE HA takes the guest and the replica on to pve2."""
    spec = part("pharmacy")
    (guest,) = spec.guests
    config = {**guest.config, "scsi0": "tank:32", "net0": "virtio,bridge=vmbr7"}
    del config["ide2"]  # PVE migrates no VM with a local CD.
    guest = replace(guest, node=VICTIM, config=config, replicated_to=("pve1",), ha=True)
    first, *others = spec.nodes
    others = [replace(node, bridges=(*node.bridges, "vmbr7")) for node in others]
    spec = replace(spec, guests=(guest,), nodes=(first, *others))

    result = law.play(tmp_path, Layout(spec=spec))

    assert result.faults == [], result.text()
    assert "replica on pve2, from" in result.text()


def test_cloud_init_drive_of_a_failed_start_is_freed_after_the_chores(tmp_path):
    """PVE HA makes the drive on pve2, where the replica lacks a disk."""
    (guest,) = part("booking").guests
    disks = {"scsi0": "tank:16", "scsi1": "local-lvm:20,replicate=0", "ide2": "tank:cloudinit"}
    config = {**guest.config, **disks}
    guest = replace(guest, node=VICTIM, config=config, replicated_to=("pve2",), ha=True)
    rule = "--rule near --type node-affinity --resources vm:115 --nodes pve2,pve3 --strict 1"
    layout = Layout(
        spec=replace(part("booking"), guests=(guest,)),
        by_root=[
            "pvesh set /cluster/replication/115-0 --schedule sat",
            f"pvesh create /cluster/ha/rules {rule}",
        ],
    )

    result = law.play(tmp_path, layout)

    assert result.faults == [], result.text()
    assert "pvesh delete /nodes/pve2/storage/tank/content/tank:vm-115-cloudinit" in result.text()
