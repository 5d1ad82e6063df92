"""The limits for manifests are the same as in PVE's own API schema."""

import re
from typing import get_args

import pytest

from pvesim.schema.schema import Route, Spec, table
from qlop.manifest.schema.values import field_types, pve_limits


def _create(kind: str) -> Route:
    found = table().find("POST", f"/nodes/pve1/{kind}")
    assert found is not None
    return found[0]


def _option(kind: str, key: str) -> Spec:
    spec = _create(kind).spec(key)
    assert spec is not None
    return spec


def _property(kind: str, option: str, key: str) -> Spec:
    return table().formats[_option(kind, option).format][key]


@pytest.mark.parametrize(
    ("spec", "choices"),
    [
        pytest.param(_option("qemu", "bios"), pve_limits.Bios, id="bios"),
        pytest.param(_option("qemu", "scsihw"), pve_limits.ScsiController, id="scsihw"),
        pytest.param(_option("qemu", "ostype"), pve_limits.VmOs, id="ostype"),
        pytest.param(_option("lxc", "ostype"), pve_limits.ContainerOs, id="container-ostype"),
        pytest.param(_option("qemu", "citype"), pve_limits.CloudInitType, id="citype"),
        pytest.param(_option("lxc", "arch"), pve_limits.Architecture, id="arch"),
        pytest.param(_option("lxc", "cmode"), pve_limits.ConsoleMode, id="cmode"),
        pytest.param(_property("qemu", "scsi0", "cache"), pve_limits.Cache, id="cache"),
        pytest.param(_property("qemu", "scsi0", "aio"), pve_limits.Aio, id="aio"),
        pytest.param(_property("qemu", "net0", "model"), pve_limits.NicModel, id="model"),
        pytest.param(_property("qemu", "vga", "type"), pve_limits.Display, id="vga"),
        pytest.param(_property("qemu", "efidisk0", "efitype"), pve_limits.EfiType, id="efitype"),
        pytest.param(_property("qemu", "tpmstate0", "version"), pve_limits.TpmVersion, id="tpm"),
    ],
)
def test_choices_are_the_same_as_in_pve(spec: Spec, choices: object) -> None:
    assert set(get_args(choices)) == set(spec.enum)


@pytest.mark.parametrize(
    ("spec", "low", "high"),
    [
        pytest.param(_option("qemu", "vmid"), pve_limits.VMID_MIN, pve_limits.VMID_MAX, id="vmid"),
        pytest.param(_property("qemu", "net0", "tag"), 1, pve_limits.VLAN_MAX, id="vlan"),
        pytest.param(_property("lxc", "net0", "tag"), 1, pve_limits.VLAN_MAX, id="container-vlan"),
        pytest.param(_property("qemu", "net0", "mtu"), 1, pve_limits.VM_MTU_MAX, id="mtu"),
        pytest.param(
            _property("lxc", "net0", "mtu"),
            pve_limits.CONTAINER_MTU_MIN,
            pve_limits.CONTAINER_MTU_MAX,
            id="container-mtu",
        ),
        pytest.param(_property("qemu", "net0", "queues"), 0, pve_limits.QUEUES_MAX, id="queues"),
        pytest.param(_option("qemu", "cpulimit"), 0, pve_limits.VM_CPU_LIMIT_MAX, id="cpulimit"),
        pytest.param(
            _option("lxc", "cpulimit"), 0, pve_limits.CONTAINER_CPU_LIMIT_MAX, id="ct-cpulimit"
        ),
        pytest.param(_option("qemu", "cpuunits"), 1, pve_limits.VM_CPU_UNITS_MAX, id="cpuunits"),
        pytest.param(_option("lxc", "cores"), 1, pve_limits.CONTAINER_CORES_MAX, id="cores"),
        pytest.param(_option("lxc", "tty"), 0, pve_limits.CONTAINER_TTY_MAX, id="tty"),
        pytest.param(
            _property("qemu", "vga", "memory"),
            pve_limits.DISPLAY_MEMORY_MIN_MIB,
            pve_limits.DISPLAY_MEMORY_MAX_MIB,
            id="vga-memory",
        ),
    ],
)
def test_ranges_are_the_same_as_in_pve(spec: Spec, low: int, high: int) -> None:
    assert (spec.minimum, spec.maximum) == (low, high)


def _slots(field_type: object, base: str) -> int:
    """Return how many slots of a device a manifest can have."""
    _, matching = get_args(field_type)
    return sum(bool(re.fullmatch(matching.pattern, f"{base}{number}")) for number in range(1000))


@pytest.mark.parametrize(
    ("kind", "base", "slots"),
    [
        *(("qemu", bus, count) for bus, count in pve_limits.BUS_SLOTS.items()),
        *(("qemu", bus, _slots(field_types.DiskSlot, bus)) for bus in pve_limits.BUS_SLOTS),
        *(("qemu", bus, _slots(field_types.BootDevice, bus)) for bus in pve_limits.BUS_SLOTS),
        ("qemu", "net", _slots(field_types.NicSlot, "net")),
        ("qemu", "net", _slots(field_types.BootDevice, "net")),
        ("lxc", "net", _slots(field_types.NicSlot, "net")),
        ("qemu", "serial", pve_limits.SERIAL_PORTS),
        ("lxc", "mp", _slots(field_types.MountSlot, "mp")),
    ],
)
def test_manifest_can_have_as_many_devices_as_pve(kind: str, base: str, slots: int) -> None:
    assert _create(kind).counted[base][0] == slots


@pytest.mark.parametrize(
    ("setting", "key"), [("iothread", "iothread"), ("readOnly", "ro"), ("ssd", "ssd")]
)
def test_disk_setting_is_refused_on_the_same_buses_as_in_pve(setting: str, key: str) -> None:
    without = {
        bus
        for bus in pve_limits.BUS_SLOTS
        if key not in table().formats[_option("qemu", f"{bus}0").format]
    }

    assert without == pve_limits.BUSES_WITHOUT[setting]
