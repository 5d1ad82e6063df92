"""Law: an edit does what it says, and a revert undoes it. Its parts are in ``tests/laws/edits``."""

import re
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from qlop.manifest.schema.jsonschema import json_schema
from tests.laws.edits import drawing, manifests, sequences, twin, unmanaged
from tests.laws.edits.cluster import SITES
from tests.laws.edits.site import first_manifest
from tests.laws.edits.table import CONTAINER, NOT_DRAWN, ROWS, VM
from tests.laws.support.reach import CaseCounter, requires_cases

CASES = CaseCounter()

_NEW_MOUNT = "insert mountPoints.0 {path: /srv/new, storage: nas, size: 5GiB}"
PINNED = {
    "crash after three gaps": "vm; off 9; off 9; off 9; crash",
    "request that waits for 400 days": "container; set networks.0.vlan 30; off 9600; approve; revert",
    "refusal that ends in a gap": "vm; set networks.0.vlan 30; refuse; off 1000; crash",
    "approval that ends in a gap": "vm; set machine q35; kill 8; approve; off 30",
    "disk that moves there and back": "vm; set disks.1.storage local-lvm; approve; revert",
    "moved disk that loses its key": "vm; set disks.0.storage local-lvm; approve; revert",
    "pending backup of a mount point refused": "imported-container; kill 12; crash;"
    " set mountPoints.1.backup true; approve 1; refuse",
    "first NIC gets its network back": "container; remove networks.0; by-hand delete=net2;"
    " swap networks.1 0; approve; revert; revert",
    "change by hand before a late replacement": "vm-with-devices; set bios ovmf & set efiDisk.type 4m"
    " & set efiDisk.storage nas; remove efiDisk.storage; approve; revert; by-hand cores=6",
    "ordered restart that only a lost journal lets happen": "container; set mountPoints.2.acl false;"
    " kill 4; restart 1; by-hand scsi1.cache=writethrough; lose-journal",
    "pending value discarded after a failed reboot": "vm keep; set bootOrder [scsi0, net0];"
    " set bootOrder none; approve; revert; approve; revert",
    "swapped NIC that gets the present address of its slot": "container; set networks.1.address"
    " 10.0.1.11/16; approve; revert; swap networks.2 1 & set networks.1.address 10.0.1.11/16",
    "persistent mount point that has become a path of the node": "container; set"
    " container.unprivileged false & remove mountPoints; approve; revert; set mountPoints.0"
    " {path: /srv/a, hostPath: /mnt/b}; remedy; approve; revert",
    "second pool reverted": "imported-vm keep; set pool labs & insert pciDevices.0"
    " {host: '0000:50:00.0'}; revert; set pool wards; revert",
    "approved value that a crashed guest never ran with": "vm; kill 2; set cpu.flags [+aes]; crash;"
    " approve; set cpu.flags none; approve; revert",
    "nesting reverted while a feature of root is pending": "container;"
    " set container.features.fuse false; set container.features.nesting true; remedy; revert",
    "NIC moved to the network of a removed one": "container;"
    " remove networks.2 & set networks.0.bridge vmbr1",
    "NIC with a VLAN from PVE removed": "imported-container keep; by-hand net0.tag=99;"
    " remove networks.0; approve; revert",
    "MAC that another NIC has kept": "container slots keep; set networks.1.mac 02:00:00:00:01:2A;"
    " approve; revert; set networks.2.mac 02:00:00:00:01:2A",
    "NIC removed from a boot order that stayed": "vm keep; set bootOrder [scsi0, net0]; approve;"
    " revert; remove networks.0",
    "last serial port removed": "vm; set serialPorts [socket]; approve; remove serialPorts.0",
    "model of a watchdog reverted": "imported-vm; set watchdog.model ib700; approve; revert;"
    " set watchdog.action reset",
    "aio that excludes a cache": "imported-vm; set disks.0.aio native; set disks.0.cache writeback",
    "existing volume in the slot of a moved one": "container; set container.unprivileged false;"
    " approve; remove mountPoints.0.storage & remove mountPoints.0.size"
    " & remove mountPoints.0.persistent & set mountPoints.0.volume local-lvm:vm-999-disk-0",
    "pool after a lost request": "container; kill 2; set pool wards; remedy; revert",
    "NIC that no manifest names comes back": "imported-container; remove networks;"
    " insert networks.0 {bridge: vmbr2}; approve; revert",
    "taken path in a protected container": "imported-container; set mountPoints.0.slot mp5;"
    " set protection true",
    "boot order reverted with a new CD drive": "vm; set bootOrder [scsi0, net0]; approve; revert;"
    " insert cdDrives.0 {slot: sata1, iso: 'nas:iso/a.iso'}",
    "backups of a mount point reverted": "container; set mountPoints.2.backup true; approve; revert",
    "backups of a mount point that is no longer listed": "container; set mountPoints.2.backup true;"
    " approve; remove mountPoints",
    "restart before a lost journal and another reboot": "imported-vm; kill 2;"
    " insert pciDevices.0 {mapping: pci2}; approve; restart; lose-journal",
    "pending path of a mount point that is no longer listed": "imported-container;"
    " set changes.writeAhead true; remove mountPoints.0;"
    " set mountPoints.0.path /srv/other & remove mountPoints.0.slot; approve; revert",
    "NIC at the top with a taken name": "container;"
    " insert networks.0 {bridge: vmbr1, vlan: 70, slot: net0, name: eth0}",
    "directory beside memory hotplug": "vm; set cpu.numa true & set hotplug [memory]; approve;"
    " insert virtiofs.0 {mapping: dir2}",
    "path of the node reverted": "container; set mountPoints.0 {path: /srv/a, hostPath: /mnt/b};"
    " remedy; remedy; revert",
    "removal while qlop is down": "vm; kill 2; remove networks.1.address;"
    " set networks.1.address 10.0.1.21/16; approve; revert",
    "device with a default": "vm; set rng.source /dev/urandom & set rng.period 1s; approve; revert",
    "pool beside a held list": "vm; remove networks.1; set pool labs; revert",
    "persistent disk reverted in a replacement": "vm; set source.clone.template 9001;"
    " set disks.1.serial B1; restart; revert",
    "start that did not arrive": "vm; kill 3; lose-journal; crash; set networks.0.vlan 30",
    "VM that ignores its reboot": "vm; set bootOrder none; set cpu.cores 4; approve; set cpu.cores 3",
    "mount point at the top": f"container; {_NEW_MOUNT}; crash",
    "mount point at the top, reverted": f"container; {_NEW_MOUNT}; approve; revert",
    "mount point at the top after an import": "imported-container;"
    " insert mountPoints.0 {slot: mp2, path: /srv/new, storage: nas, size: 5GiB}",
    "first mount point removed": "container; remove mountPoints.0",
    "second NIC of a VM removed": "vm; remove networks.1",
    "second NIC of a container removed": "container; remove networks.1",
    "NIC at the top": "container; insert networks.0 {bridge: vmbr2}",
    "system disk on another bus": "vm; set disks.0 {slot: virtio0, storage: nas, size: 3GiB}"
    " & set bootOrder [virtio0]",
    "detach undone": "container slots; remove mountPoints.1; by-hand delete=mp1; wait; revert",
    "restart beside a pending detach": "container slots; by-hand delete=mp1; restart",
    "VLAN reverted": "vm; set networks.0.vlan 30; approve; revert",
    "VLAN reverted without a journal": "vm; set networks.0.vlan 30; approve; lose-journal; revert",
    "VLAN kept and named": "vm keep; set networks.0.vlan 30; approve; revert",
    "link and limit reverted": "vm; set networks.0.linkDown true & set cpu.limit 2; approve; revert",
    "refused VLAN and a crash": "vm; set networks.0.vlan 30; refuse; crash",
    "waiting memory and a crash": "two-vms; set memory 3GiB; crash 1",
    "reverted before the approval": "vm keep; set bootOrder [net0] & set scsiController lsi"
    " & set cpu.type host; revert; crash",
    "written ahead and reverted": "vm; set changes.writeAhead true; set cpu.cores 4; revert",
    "restart with a waiting change": "two-vms; set memory 3GiB; restart 1",
    "address of a removed NIC": "vm; insert networks.3 {bridge: vmbr2, address: 10.6.0.5/24};"
    " approve; revert",
    "new address of a VM": "vm; set networks.0.vlan 30 & set networks.0.address 10.3.0.5/24",
    "new addresses of replicas": "two-containers; set networks.0.address '10.3.0.1{index}/24'",
    "restart and a lost journal": "vm; restart; set cpu.cores 4; lose-journal",
    "revert while the list is held": "container; set networks.2.address6 auto; approve; revert;"
    " remove networks.0",
    "mount point with backups reverted": "container;"
    " insert mountPoints.3 {path: /srv/new, storage: nas, size: 5GiB, backup: true}; revert",
    "pool kept and named": "container keep; set pool labs; revert",
    "value of root kept and named": "container keep; set container.features.mount [nfs]; remedy;"
    " approve; revert",
    "NIC that a revert brought back stays without the list": "imported-container;"
    " remove networks.0; approve; revert; remove networks",
    "firmware changed during the clone": "vm; set machine q35; kill 6; approve; set bios ovmf",
    "PCI Express device without q35": "vm; insert pciDevices.0 {mapping: pci2} & remove pciDevices.0.mapping & set "
    "pciDevices.0.host '0000:40:00.0'; set pciDevices.0.pcie true",
    "kept value that root has written": "vm keep; insert usbDevices.0 {mapping: usb2} & remove usbDevices.0.mapping & set "
    "usbDevices.0.host 1-2.0; set usbDevices.0.host spice; revert; remedy; revert",
    "volume with a pending change replaced": "imported-container; remove mountPoints.1.storage & remove mountPoints.1.size & set "
    "mountPoints.1.hostPath /mnt/b; by-hand mp1.backup=0",
    "lower limit while a successor waits for root": "container; set container.unprivileged false; insert container.devices.0 {path: "
    "/dev/ttyS1}; approve; set cpu.limit 0.1",
    "new devices discarded after a kill": "imported-vm; kill 4; set audio.device AC97 & set audio.driver spice & insert "
    "pciDevices.0 {mapping: pci2}; approve; revert",
    "start with the node set before a replacement": "vm; set bios ovmf & set efiDisk.type 4m; insert networks.3 {bridge: vmbr0} & set "
    "disks.0.limits.iops 8000; by-hand onboot=1",
    "NIC removed without hotplug": "vm; set hotplug []; remove networks.2",
    "device added while hotplug ends": "vm; set hotplug [disk] & insert usbDevices.0 {mapping: usb2}",
    "limit together with a default": "vm; set disks.1.iothread false & set disks.1.limits.iops 5000",
    "CD changed outside the boot order": "vm-with-devices; by-hand boot=order=scsi0; restart;"
    " set cdDrives.0.iso nas:iso/b.iso",
    "huge pages on two sockets": "vm; set cpu.numa true & set hugepages any; set cpu.sockets 2",
    "pending drive reverted": "vm; insert cdDrives.0 {slot: sata2}; kill 3; approve; revert",
    "machine version reverted": "imported-vm; set machine pc-i440fx-9.0; approve; revert",
    "machine version reverted to its family": "vm; set machine pc; set machine pc-i440fx-9.0; approve;"
    " revert",
    "machine version of Windows reverted": "vm; set osType win11; approve; set machine pc-i440fx-9.0;"
    " approve; revert",
    "gateway goes with its address": "vm keep; set networks.1.address 10.0.5.1/16"
    " & set networks.1.gateway 10.0.0.1; approve; revert",
    "USB device named twice": "vm; insert usbDevices.0 {mapping: usb2}; insert usbDevices.1 {mapping: usb2}",
    "MTU of a container written ahead": "container; set changes.writeAhead true; set networks.0.mtu 1400",
    "serial number written ahead": "vm; set changes.writeAhead true; set disks.1.serial A1",
    "address reverted before its reboot": "vm; set networks.0.address 10.0.0.31/16; kill 3;"
    " set networks.0.address 10.0.0.21/16; approve; revert",
    "old guest runs again in its replacement": "container; set container.arch i386; kill 12; approve;"
    " set container.unprivileged false",
    "crashed guest is replaced": "container; set container.arch i386; kill 2; crash; approve",
    "restart, lost journal and crash": "container; restart; kill 1; lose-journal; crash",
    "pending value of root reverted": "container; set container.features.mknod true; remedy; revert",
    "approval of another replacement": "two-containers; set container.arch i386"
    " & insert container.devices.0 {path: /dev/ttyS1}; approve; revert; set container.unprivileged false",
    "key reverted while its successor waits": "vm; set cpu.affinity 4-7 & set bios ovmf;"
    " insert pciDevices.0 {mapping: pci3}; approve; revert",
    "volume of another owner after a revert": "vm; set disks.1 {slot: scsi1, volume:"
    " 'local-lvm:vm-999-disk-0'}; remedy; revert",
    "new NIC in a taken slot": "container; insert networks.2 {bridge: vmbr2, slot: net2, name: eth2}",
    "persistent volume removed in a replacement": "container slots; set container.unprivileged false"
    " & insert container.devices.0 {path: /dev/ttyS1}; approve; set mountPoints.1.quota true"
    " & remove mountPoints.0",
    "disk that replication can't copy": "vm zfs;"
    " insert disks.2 {slot: scsi2, storage: local-lvm, size: 3GiB}",
    "EFI disk that replication can't copy": "vm zfs; set efiDisk.storage local-lvm",
    "replication of such a disk switched on": "vm zfs;"
    " insert disks.2 {slot: scsi2, storage: local-lvm, size: 3GiB, replicate: false};"
    " set disks.2.replicate true",
    "path of the node in a replicated container": "container zfs;"
    " insert mountPoints.3 {path: /srv/host, hostPath: /mnt/host}",
    "huge pages without NUMA": "vm; set hugepages 2MiB",
    "trunks of a container": "container; set networks.0.trunks [7]",
    "commit while a replacement waits for root": "container;"
    " insert container.devices.0 {path: /dev/ttyS1}; set container.arch i386; approve;"
    " set networks.0.vlan 30",
    "commit after the clone": "vm; set machine q35; kill 8; approve; set networks.0.vlan 30",
    "commit after the shutdown": "vm; set machine q35; kill 16; approve; set cpu.cores 4",
    "commit after a disk has moved": "vm; set machine q35; kill 18; approve; set cpu.cores 4",
    "commit before the first start": "vm; set machine q35; kill 22; approve; set cpu.cores 4",
    "lower limit in a replacement": "container; insert container.devices.0 {path: /dev/ttyS1};"
    " set container.arch i386; approve; set cpu.cores 2",
    "successor waits for root without a journal": "vm; set spice.folderSharing true;"
    " set bios ovmf; approve; lose-journal",
    "journal lost right after the clone": "vm; set machine q35; kill 6; approve; lose-journal",
    "refusal after a failed reboot": "vm; set bootOrder none; approve; set cpu.cores 4; approve;"
    " wait; refuse; crash",
    "replacement reverted after the clone": "vm; set machine q35; kill 8; approve; revert",
}


def _on_any_site(random: Random) -> str:
    return sequences.on_site(drawing.sequence(random), random.choice(("", *SITES)))


@requires_cases(CASES, approved=30, twins=25, crash=12, killed=3, replicated=9)
@settings(phases=[Phase.generate])
@given(st.randoms(use_true_random=True).map(_on_any_site))
def test_any_sequence_of_edits_satisfies_all_oracles(sequence: str) -> None:
    """Leaving out steps finds a minimal sequence in far fewer runs than Hypothesis needs."""
    outcome = sequences.play(sequence)

    for what in ("drawn", *outcome.site.reached):
        CASES.note(what)
    if (fault := outcome.fault) is not None:
        pytest.fail(sequences.report(sequences.shortest(sequence, fault), fault))


@pytest.mark.parametrize("state", unmanaged.STATES)
@settings(phases=[Phase.generate], max_examples=12)
@given(random=st.randoms(use_true_random=True))
def test_edits_of_a_guest_that_is_not_managed_wait(state: str, random: Random) -> None:
    sequence = unmanaged.draw(random, state)

    outcome = unmanaged.play(sequence)

    assert outcome.fault is None, sequence


@pytest.mark.parametrize("state", unmanaged.STATES)
def test_new_memory_of_a_vm_that_is_not_managed_waits_for_a_person(state: str) -> None:
    outcome = unmanaged.play(f"imported-vm {state}; set memory 3GiB")

    assert (outcome.fault, outcome.site.reached["waits-for-person"]) == (None, 1)


@pytest.mark.parametrize("name", PINNED)
def test_pinned_sequence_satisfies_all_oracles(name: str) -> None:
    outcome = sequences.play(PINNED[name])

    assert outcome.fault is None, sequences.report(PINNED[name], outcome.fault)
    assert not outcome.site.reached["invalid commit"]


def test_none_never_becomes_an_entry_point() -> None:
    outcome = sequences.play("container; set container.entrypoint none")

    assert (outcome.fault, outcome.site.reached["invalid commit"]) == (None, 1)


def test_value_written_ahead_and_then_removed_never_takes_effect_in_a_container() -> None:
    outcome = sequences.play(
        "container; set changes.writeAhead true; set dns.search [a.example]; approve;"
        " set dns.search [b.example]; set dns.search none"
    )

    in_effect = {guest.now.get("searchdomain") for guest in outcome.site.history}
    assert (outcome.fault, in_effect) == (None, {None, "a.example"})


def keys_in(part: dict, definitions: dict, key: str = "") -> Iterator[str]:
    """Yield all keys in a part of the JSON Schema."""
    if "$ref" in part:
        part = definitions[part["$ref"].rpartition("/")[2]]
    for choice in (*part.get("anyOf", ()), *part.get("allOf", ()), *part.get("oneOf", ())):
        yield from keys_in(choice, definitions, key)
    if isinstance(entry := part.get("items") or part.get("additionalProperties"), dict):
        yield from keys_in(entry, definitions, f"{key}*.")
    for name, inner in part.get("properties", {}).items():
        yield key + name
        yield from keys_in(inner, definitions, f"{key}{name}.")


def test_each_key_of_a_service_has_a_row() -> None:
    definitions = json_schema()["definitions"]
    keys = {*keys_in(definitions["ServiceSpec"], definitions)}
    leaves = {key for key in keys if not any(one.startswith(f"{key}.") for one in keys)}
    drawn = {re.sub(r"env\.\w+", "env.*", row.key) for rows in ROWS.values() for row in rows}
    excused = " ".join(NOT_DRAWN).split()

    below = tuple(f"{key}." for key in excused)
    assert {key for key in leaves - drawn if not f"{key}.".startswith(below)} == set()
    assert {*drawn, *excused} - keys == set()


@pytest.mark.parametrize("kind", [VM, CONTAINER])
def test_each_value_in_the_table_can_be_committed(kind: str) -> None:
    spec = first_manifest(kind)
    commits = [
        drawing.setting(spec, row, value, 1)
        for row in ROWS[kind]
        for value in manifests.choices(row)
    ]

    loaded = {one: manifests.loaded(manifests.edited(spec, one)) for one in commits}

    assert [(key, one.findings[0].message) for key, one in loaded.items() if not one.desired] == []


def test_manual_lists_what_a_revert_does_not_undo() -> None:
    page = (Path(__file__).parents[3] / "docs/changes.md").read_text(encoding="utf-8")
    section = page.partition("# What a revert does not undo\n")[2].partition("\n#")[0]

    assert re.findall(r"(?m)^- \*\*(.+?)\*\*", section) == [*twin.EXCEPTIONS]
