"""A copy reaches no guest in use, and no device of its node."""

import pytest

from qlop.features.restore_tests.plan.closed import Closing, closing
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.ids import StorageId, VmId
from qlop.model.observed.state import GuestConfig
from tests import builders as b

VMID = VmId(9900)
BRIDGE = "vmbr9"
OWN = b.disk("scsi0", volume="nas:9900/vm-9900-disk-0.qcow2")


def disk(slot: str, volume: str, **properties: str) -> Disk:
    return Disk(
        slot=slot, volume=volume, storage=StorageId("nas"), size_bytes=None, properties=properties
    )


def only_root(key: str) -> Closing:
    return Closing(
        refusal=f"the backup contains {key}, which only root can remove",
        remedy=f"As root on its node: `qm set {VMID} --delete {key}`.",
    )


@pytest.mark.parametrize(
    ("have", "expected"),
    [
        pytest.param(
            b.config(disks=[OWN], nics=[b.nic(bridge=BRIDGE)]), Closing(), id="closed-already"
        ),
        pytest.param(
            b.config(disks=[OWN], nics=[b.nic(bridge="vmbr0", tag="20")]),
            Closing(set={"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr9"}),
            id="network-in-use",
        ),
        pytest.param(
            b.config(disks=[OWN], nics=[b.nic(bridge=BRIDGE, tag="20")]),
            Closing(set={"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr9"}),
            id="vlan-hides-it-from-the-runner",
        ),
        pytest.param(
            b.config(
                disks=[OWN], options={"hostpci0": {"mapping": "gpu"}, "usb1": {"host": "spice"}}
            ),
            Closing(delete=("hostpci0", "usb1")),
            id="mapped-devices",
        ),
        pytest.param(
            b.config(disks=[OWN], options={"usb1": {"host": "1-2"}}),
            only_root("usb1"),
            id="device-of-the-node",
        ),
        pytest.param(
            b.config(disks=[OWN], options={"serial0": "socket", "serial1": "/dev/ttyS0"}),
            only_root("serial1"),
            id="serial-port-of-the-node",
        ),
        pytest.param(
            b.config(disks=[OWN], options={"onboot": "1", "protection": "1"}),
            Closing(set={"onboot": "0", "protection": "0"}),
            id="starts-with-its-node",
        ),
        pytest.param(
            b.config(disks=[OWN, disk("scsi1", "nas:110/vm-110-disk-1.raw")]),
            Closing(delete=("scsi1",)),
            id="disk-of-the-original",
        ),
        pytest.param(
            b.config(disks=[OWN, disk("scsi1", "nas:99001/vm-99001-disk-1.raw")]),
            Closing(delete=("scsi1",)),
            id="disk-of-a-guest-with-a-longer-vmid",
        ),
        pytest.param(
            b.config(disks=[OWN, disk("ide2", "local:iso/old.iso", media="cdrom")]),
            Closing(delete=("ide2",)),
            id="iso-that-may-be-missing",
        ),
        pytest.param(
            b.config(disks=[OWN], options={"hookscript": "local:snippets/x.pl"}),
            only_root("hookscript"),
            id="program-that-runs-on-the-node",
        ),
    ],
)
def test_copy_is_closed_before_it_starts(have: GuestConfig, expected: Closing) -> None:
    assert closing(GuestKind.VM, VMID, have, BRIDGE) == expected


def test_bind_mount_of_a_container_is_removed() -> None:
    own = b.disk("rootfs", volume="nas:9900/vm-9900-disk-0.raw")
    shared = Disk(slot="mp0", volume="/srv/data", storage=None, size_bytes=None)
    have = b.config(disks=[own, shared])

    assert closing(GuestKind.CONTAINER, VMID, have, BRIDGE).delete == ("mp0",)
