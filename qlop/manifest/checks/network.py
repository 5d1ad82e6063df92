"""Check the network interfaces of a service."""

from collections.abc import Iterator

from qlop.manifest.convert import devices
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.guest.hardware import Network
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import pve_limits
from qlop.manifest.yaml.positions import Path
from qlop.model.messages.finding import Finding
from qlop.model.units import counted

_VM_MTU_MIN = 576
"""From ``print_netdevice_full`` (qemu-server, PVE/QemuServer.pm)."""


def check_networks(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in the network interfaces of a service."""
    slots: dict[str, int] = {}
    names: dict[str, int] = {}
    for position, network in enumerate(spec.networks or ()):
        path: Path = ("networks", position)
        used = [(slots, devices.nic_slot(network, position))]
        if spec.type == "container":
            used.append((names, network.name or f"eth{position}"))
        for first, name in used:
            if first.setdefault(name, position) != position:
                message = f"{name} is already used by networks[{first[name]}]"
                yield origins.error(path, "slot-collision", message, "use another one")
        yield from _check_mtu(origins, spec, network, path)
        yield from _check_lists(origins, spec, network, path)
        if spec.type == "container" and any(isinstance(one, str) for one in network.trunks or ()):
            message = "PVE accepts no ranges in the trunks of a container"
            yield origins.error((*path, "trunks"), "malformed", message, "list each VLAN")
        if devices.states_address(spec, network) and origins.complete:
            yield from _check_cloud_init(origins, spec, network, path)


def _check_mtu(
    origins: ValueOrigins, spec: ServiceSpec, network: Network, path: Path
) -> Iterator[Finding]:
    low, high = 1, pve_limits.VM_MTU_MAX
    if spec.type == "container":
        low, high = pve_limits.CONTAINER_MTU_MIN, pve_limits.CONTAINER_MTU_MAX
    if network.mtu is not None and not low <= network.mtu <= high:
        message = f"the MTU of a {spec.type} interface must be between {low} and {high}"
        yield origins.error((*path, "mtu"), "out-of-range", message)
    elif spec.type == "vm" and network.mtu is not None and network.mtu > 1:
        if network.model not in {None, "virtio"}:
            message = "mtu has no effect without model: virtio"
            yield origins.warning((*path, "mtu"), "no-effect", message, "remove it")
        elif network.mtu < _VM_MTU_MIN:
            message = f"PVE can't start a VM with an MTU below {_VM_MTU_MIN}"
            hint = "write mtu: 1 for the MTU of the bridge"
            yield origins.error((*path, "mtu"), "out-of-range", message, hint)


def _check_lists(
    origins: ValueOrigins, spec: ServiceSpec, network: Network, path: Path
) -> Iterator[Finding]:
    guests = spec.replicas or 1
    for key, values in (
        ("mac", network.mac),
        ("address", network.address),
        ("address6", network.address6),
    ):
        if values is not None and len(values) not in {1, guests}:
            message = f"{key} has {len(values)} entries for {counted(guests, 'guest')}"
            hint = "write one value for all guests (with {index} in it), or one for each"
            yield origins.error((*path, key), "wrong-length", message, hint)


def _check_cloud_init(
    origins: ValueOrigins, spec: ServiceSpec, network: Network, path: Path
) -> Iterator[Finding]:
    """Yield the addresses that a new VM would lack, because only cloud-init can set them."""
    source = spec.source
    if source is None or (source.clone is None and source.image is None):
        return  # A person installs the system, or has done so.
    for key, values in (("address", network.address), ("address6", network.address6)):
        if values:
            message = f"a new VM gets its {key} only from cloudInit"
            hint = (
                "add cloudInit: {}; or, if the VM exists and has this address already,"
                " write source: {existing: true}"
            )
            yield origins.error((*path, key), "no-cloud-init", message, hint)
