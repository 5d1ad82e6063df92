"""Devices that PVE would refuse, or that qlop could not place, are errors with a hint."""

import pytest

from tests.manifest import trees

EMPTY = "type: vm\nmemory: 2GiB\nsource: {empty: true}\n"
DATA = "disks: [{slot: scsi1, volume: 'nas:999/vm-999-data.raw'}]"
OF_VMS = [
    ("pciDevices: [{pcie: false}]", "pciDevices[0]", "write mapping:"),
    ("usbDevices: [{mapping: key, host: spice}]", "usbDevices[0]", "either a mapping or a host"),
    ("pciDevices: [{mapping: gpu, pcie: true}]", "pciDevices[0].pcie", "write machine: q35"),
    ("pciDevices: [{host: '01:00.0'}]", "pciDevices[0]", "placement: {nodes: [pve1]}"),
    ("disks: [{slot: scsi1, hostPath: /dev/sdb}]", "disks[0]", "device of one node"),
    ("virtiofs: [{mapping: aa}, {mapping: bb, slot: virtiofs0}]", "virtiofs[1]", "already used"),
    (f"virtiofs: [{'{mapping: aa}, ' * 11}]", "virtiofs", "supports 10"),
    ("cdDrives: [{slot: ide0}, {slot: ide0}]", "cdDrives[1]", "already used"),
    ("hugepages: 2MiB", "hugepages", "numa: true"),
    ("cpu: {affinity: 3-1}", "cpu.affinity", "like 0-3,8"),
    ('args: "-a\\nreboot"', "args", "one line"),
    ("networks: [{bridge: vmbr0, trunks: [1-4095]}]", "networks[0].trunks[0]", "1 and 4094"),
    (DATA.replace("}]", ", size: 1GiB}]"), "disks[0].size", "together with volume"),
    (f"{DATA}\nreplicas: 2", "disks[0].volume", "without replicas"),
    (f"{DATA}\nhealth: []\nupdate: {{order: start-first}}", "disks[0].volume", "stop-first"),
]
OF_CONTAINERS = [
    ("container: {lxc: [{lxc.idmap: u 0 1 1}]}", "container.lxc[0]", "write it with ="),
    ("container: {lxc: [lxc.idmaps = u 0 1 1]}", "container.lxc[0]", "the key lxc.idmaps"),
    ("container: {devices: [{path: /srv/a}], lxc: []}\nplacement: {nodes: [pve1]}", "container.devices[0].path", "hostPath"),
    ("networks: [{bridge: vmbr0, trunks: [5-9]}]", "networks[0].trunks", "list each VLAN"),
    ("usbDevices: []", "usbDevices", "container.devices"),
]  # fmt: skip


@pytest.mark.parametrize(
    ("spec", "field", "says"),
    [(EMPTY + spec, *rest) for spec, *rest in OF_VMS]
    + [(trees.CONTAINER + spec, *rest) for spec, *rest in OF_CONTAINERS],
)
def test_invalid_device_is_an_error_with_its_place(spec, field, says):
    finding = trees.only(trees.loaded(trees.service(f"{spec}\n")))

    assert trees.is_error(finding)
    assert finding.field == f"spec.{field}"
    assert says in f"{finding.message} {finding.hint}"


def test_device_that_every_node_has_needs_no_placement():
    spec = trees.CONTAINER + "container: {devices: [{path: /dev/net/tun}]}\n"

    assert trees.codes(trees.loaded(trees.service(spec))) == []
