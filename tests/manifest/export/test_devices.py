"""The manifest of an imported guest has its devices, and asks for no change."""

import pytest

from qlop.adapters.pve.parsers.parse_config import parse_config
from qlop.model.guest.guest import GuestKind
from qlop.model.reading import Known
from qlop.rules.config import config_diff
from tests import builders as b
from tests.manifest.export.test_write_manifests import comments_of, exported, spec_of, unmanaged

VM = {
    "machine": "q35",
    "numa": 1,
    "cpu": "host,hidden=1,hv-vendor-id=lab,flags=+aes",
    "affinity": "0-3,8",
    "hugepages": "1024",
    "localtime": 1,
    "audio0": "device=intel-hda,driver=none",
    "spice_enhancements": "videostreaming=all",
    "hostpci0": "0000:00:02,pcie=1,x-vga=1,romfile=igd.rom,vendor-id=0x8086",
    "hostpci3": "mapping=nic,rombar=0",
    "usb0": "spice,usb3=1",
    "usb1": "host=1-2",
    "virtiofs0": "media,expose-acl=1",
    "boot": "order=hostpci3;ide0",
    "ide0": "nas:iso/tools.iso,media=cdrom,size=600K",
    "ide2": "none,media=cdrom",
    "sata0": "nas:iso/loader.iso,media=disk,cache=unsafe,size=150M",
    "scsi1": "/dev/disk/by-id/ata-1,backup=0,size=3907018584K",
    "scsi2": "nas:999/vm-999-data.qcow2,size=9G",
    "net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0,trunks=5;10-20",
}
CONTAINER = {
    "rootfs": "nas:subvol-100-disk-0,size=0T",
    "mp0": "nas:subvol-999-photos,mp=/photos,size=0T",
    "dev1": "/dev/dri/renderD128,gid=104,mode=0660,deny-write=1",
}


@pytest.mark.parametrize(("kind", "raw"), [(GuestKind.VM, VM), (GuestKind.CONTAINER, CONTAINER)])
def test_nothing_is_left_out_and_nothing_differs(kind, raw):
    config = parse_config(kind, {"digest": "1", "memory": 512, **raw})
    assert isinstance(config, Known)

    found = exported(b.guest(100, kind=kind, name="old", config=config.value))

    assert comments_of(found).endswith("qlop adopt old")
    assert found.loaded.desired is not None
    (want,) = found.loaded.desired.guests.values()
    assert {*want.options, *(one.slot for one in (*want.disks, *want.nics))} >= raw.keys()
    diff = config_diff.ConfigDiff()
    config_diff.compare(diff, want, config.value, ())
    assert (diff.changes, diff.holds, diff.grow) == ([], [], [])


def test_list_with_a_pending_device_is_left_out_because_it_would_remove_this_device():
    options = {"usb0": {"host": "1-2"}, "usb1": {"host": "1-3"}}

    assert "usbDevices" not in spec_of(exported(unmanaged(options=options, pending=("usb1",))))
