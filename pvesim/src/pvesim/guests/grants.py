"""Check the privileges that a guest's configuration needs outside the guest: bridges, mappings.

It follows ``check_vnet_access`` (pve-guest-common, ``PVE/GuestHelpers.pm``) and
``check_usb_perm``, ``check_hostpci_perm``, ``check_rng_perm``, ``check_dir_perm`` (qemu-server,
``PVE/API2/Qemu.pm``).
"""

from collections.abc import Mapping

from pvesim.core.call import Call
from pvesim.core.state import Kind
from pvesim.guests import drives, tags
from pvesim.messages import ApiError, bad_parameters

HOST_RNG = "/dev/hwrng"


def may_create(call: Call, pool: str, kind: Kind, *, is_restore: bool) -> bool:
    """Return whether the caller may create a guest with this VMID.

    To restore a backup over a guest, the privilege to back it up is enough (``create_vm`` in
    ``PVE/API2/Qemu.pm`` and ``PVE/API2/LXC.pm``).
    """
    path, guest = f"/vms/{call.vmid}", call.world.guests.get(call.vmid)
    if call.may(path, "VM.Allocate") or (pool and call.may(f"/pool/{pool}", "VM.Allocate")):
        return True
    is_here = guest is not None and (guest.node, guest.kind) == (call.node, kind)
    return is_restore and call.flag("force") and is_here and call.may(path, "VM.Backup")


def check_bridges(call: Call, *configs: Mapping[str, str]) -> None:
    """Refuse NICs on bridges that the caller may not use. Each VLAN is checked separately."""
    if call.who.is_root:
        return
    for config in configs:
        for option in drives.numbered(config, "net"):
            net = drives.parse(config[option], "model")
            bridge = net.get("bridge")
            if bridge is not None:
                _check_bridge(call, bridge, net)


def _check_bridge(call: Call, bridge: str, net: Mapping[str, str]) -> None:
    vnet = call.world.vnets.get(bridge)
    zone = vnet.get("zone", "localnetwork") if vnet is not None else "localnetwork"
    path = f"/sdn/zones/{zone}/{bridge}"
    tags = {net["tag"]} if net.get("tag") else set()
    for trunk in filter(None, net.get("trunks", "").split(";")):
        low, _, high = trunk.partition("-")
        tags |= {str(vlan) for vlan in range(int(low), int(high or low) + 1)}
    for tag in sorted(tags):
        call.demand(f"{path}/{tag}", "SDN.Use")
    if not tags:
        call.demand(path, "SDN.Use")


def check_devices(
    call: Call, config: Mapping[str, str], vmid: int, pool: str = "", *, verb: str = "set"
) -> None:
    """Refuse host devices, directories and random sources without the privileges for them.

    Only root may use a device itself. A mapped device needs ``Mapping.Use`` on the mapping and
    ``VM.Config.HWType`` on the guest (``VM.Config.Disk`` for a directory). ``verb`` is part of the
    error text for a serial port.
    """
    if call.who.is_root:
        return
    for option in sorted(config):
        kind, value = option.rstrip("0123456789"), config[option]
        if kind in {"serial", "parallel"}:
            if value != "socket":
                raise ApiError(f"only root can {verb} '{option}' config for real devices")
            _demand(call, vmid, pool, "VM.Config.HWType")
        elif kind == "usb":
            _demand(call, vmid, pool, "VM.Config.HWType")
            if drives.parse(value, "host").get("host", "").lower() != "spice":
                _check_mapping(call, "usb", option, value)
        elif kind == "hostpci":
            _check_mapping(call, "pci", option, value)
            _demand(call, vmid, pool, "VM.Config.HWType")
            if "romfile" in drives.parse(value, "host"):
                raise bad_parameters({option: "only root@pam can set 'romfile' option"})
        elif kind in {"rng", "virtiofs"}:
            right = "VM.Config.HWType" if kind == "rng" else "VM.Config.Disk"
            _demand(call, vmid, pool, right)
            _check_source(call, kind, value)


def check_cpu_model(call: Call, config: Mapping[str, str], old: str = "") -> None:
    """Refuse a custom CPU model that is missing, or that the caller may not give to a VM.

    ``old`` is the present ``cpu`` of the VM. The privilege has changed in qemu-server 9.1.13.
    """
    model, before = (
        drives.parse(one, "cputype").get("cputype", "") for one in (config.get("cpu", ""), old)
    )
    if (name := model.removeprefix("custom-")) == model or model == before:
        return
    if name not in call.world.spec.cpu_models:
        raise bad_parameters({"cpu": f"invalid format - Custom cputype '{name}' not found\n"})
    if call.world.nodes[call.node].release >= (9, 2):
        call.demand(f"/mapping/cpu/{name}", "Mapping.Use")
    else:
        call.demand("/nodes", "Sys.Audit")


def check_restored_devices(call: Call, config: Mapping[str, str]) -> None:
    """Refuse the devices in the backup of a VM (``check_mapping_access``, ``PVE/QemuServer.pm``).

    Serial ports, ``args`` and hook scripts are not checked.
    """
    if call.who.is_root:
        return
    for option in sorted(config):
        kind, value = option.rstrip("0123456789"), config[option]
        if kind == "hostpci":
            _check_mapping(call, "pci", option, value)
        elif kind == "usb" and drives.parse(value, "host").get("host", "").lower() != "spice":
            _check_mapping(call, "usb", option, value)
        elif kind in {"rng", "virtiofs"}:
            _check_source(call, kind, value)


def _check_mapping(call: Call, kind: str, option: str, value: str) -> None:
    device = drives.parse(value, "host")
    if device.get("host"):
        what = "non-mapped" if kind == "pci" else "real"
        raise ApiError(f"only root can set '{option}' config for {what} devices")
    if not device.get("mapping"):
        raise ApiError("either 'host' or 'mapping' must be set.")
    call.demand(f"/mapping/{kind}/{device['mapping']}", "Mapping.Use")


def _check_source(call: Call, kind: str, value: str) -> None:
    if kind == "virtiofs":
        folder = drives.parse(value, "dirid").get("dirid")
        call.demand(f"/mapping/dir/{folder}", "Mapping.Use")
    elif drives.parse(value, "source").get("source") == HOST_RNG:
        call.demand("/mapping/hwrng", "Mapping.Use")


def _demand(call: Call, vmid: int, pool: str, privilege: str) -> None:
    """Demand a privilege on a guest or on the pool it is created in (``check_vm_perm``)."""
    if not (pool and call.may(f"/pool/{pool}", privilege)):
        call.demand(f"/vms/{vmid}", privilege)


def check_new_container(call: Call, config: Mapping[str, str]) -> None:
    """Refuse tags and bridges of a new container that the caller may not use."""
    if "tags" in config:
        tags.check(call, call.vmid, "", config["tags"])
    check_bridges(call, config)
