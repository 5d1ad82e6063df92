"""Check that a node has the devices of a guest, and that no other guest needs them.

PVE accepts a missing mapping, and the same device in several guests. The start then fails, or a
guest takes a USB device away from another one.
"""

from collections.abc import Iterable, Iterator, Sequence

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import node_device
from qlop.model.guest.device import is_local_path
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.node_device import Device, Options
from qlop.model.ids import NodeName
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import Capacity, promised_devices, used_devices
from qlop.rules.config.config_diff import ConfigDiff

REMEDY = (
    "Add a free device to the mapping (Datacenter > Resource Mappings or Directory Mappings), or"
    " stop the guest that uses the device. If the guest does not need the device, remove it from"
    " the manifest. `qlop doctor` checks that the token may use the mapping."
)


def lacks(device: Device, node: NodeName, capacity: Capacity) -> str:
    """Return why a node has no mapped device, as a text after its name. Empty if it has."""
    found = capacity.mapping(device)
    if isinstance(found, Unknown):
        return f"may lack the {device} ({found.reason})"
    if isinstance(found, Absent):
        return f"has no {device} that qlop may use"
    return (
        ""
        if found is None or found.value.devices.get(node)
        else (f"has no device in the {device}")
    )


def fault(device: Device, node: NodeName, capacity: Capacity) -> str | None:
    """Return why a node of a mapping can't use it. Empty if it can, None if this is unknown."""
    found = capacity.mapping(device)
    error = found.value.checks.get(node) if isinstance(found, Known) else None
    return error and f"can't use the {device} ({error})"


def taken(
    options: Options, node: NodeName, capacity: Capacity, rivals: Sequence[ObservedGuest] = ()
) -> str:
    """Return which device a running guest would not get if it came to a node. Empty if none."""
    # A mediated device needs one card that no guest has for itself.
    cards = {one: 1 for one in node_device.mappings(options) if one.kind == "pci"}
    for device, needed in sorted({**cards, **node_device.exclusive(options)}.items()):
        users = capacity.device_users(node, device)
        users += [f"guest {one.vmid}" for one in rivals for _ in range(used_devices(one)[device])]
        if text := _shortage(device, needed, users, _supply(device, node, capacity)):
            return text
    return ""


def hold_back(
    diff: ConfigDiff,
    want: DesiredGuest,
    guest: ObservedGuest,
    observed: Observed,
    capacity: Capacity,
) -> None:
    """Hold the new devices that the guest's node can't give it, and keep the other changes."""
    for key in sorted(diff.set.keys() & want.options.keys()):
        if text := _problem({key: want.options[key]}, want, guest, observed, capacity):
            message = f"{key} not changed: node {guest.node} {text}."
            held = Held(reason=Hold.NO_DEVICE, message=message, remedy=REMEDY, setting=key)
            diff.hold_back({key}, held)


def start_hold(
    want: DesiredGuest, guest: ObservedGuest, observed: Observed, capacity: Capacity
) -> Held | None:
    """Return the hold of a stopped guest that has a device which another guest needs."""
    if guest.power is not Power.STOPPED or not promised_devices(want):
        return None
    text = _rivals_text(used_devices(guest), want, guest, observed, capacity)
    message = f"Not started: node {guest.node} {text}."
    return Held(reason=Hold.NO_DEVICE, message=message, remedy=REMEDY) if text else None


def tie_hold(want: DesiredGuest | None, guest: ObservedGuest, have: GuestConfig) -> Held | None:
    """Return the hold of a guest that can't leave its node, because it has a raw device.

    PVE moves a container with device files or with paths in ``lxc`` lines. qlop does so if the
    manifest names the nodes for it.
    """
    keys = [key for key, value in have.options.items() if node_device.is_raw(key, value)]
    remedy = "Remove them from the guest, or use resource mappings that other nodes have too."
    if not keys and want is not None and want.placement.allowed is None:
        keys = [key for key, one in want.options.items() if node_device.is_special_file(key, one)]
        keys += node_device.mounted_paths(have.options)
        remedy = "Remove them, or write the nodes that have them in spec.placement.nodes."
    message = f"The guest uses devices of {guest.node}: {', '.join(sorted(keys))}."
    return Held(reason=Hold.NO_DEVICE, message=message, remedy=remedy) if keys else None


def live_hold(guest: ObservedGuest, have: GuestConfig, capacity: Capacity) -> Held | None:
    """Return the hold of a running VM that PVE can't migrate with its present devices."""
    if guest.power is Power.STOPPED:
        return None
    if leaving := _pending_ties(guest, have):
        return Held(
            reason=Hold.NO_DEVICE,
            message=f"The running VM still uses {', '.join(leaving)}, so it can't move live.",
            remedy="qlop moves the VM after its next reboot.",
        )
    for device in node_device.mappings(have.options):
        found = capacity.mapping(device)
        if isinstance(found, Known) and not found.value.moves_live:
            return Held(
                reason=Hold.NO_DEVICE,
                message=f"The guest can't move live, because it uses the {device}.",
                remedy="Shut it down in PVE. qlop then moves it, and starts it.",
            )
    return None


def _pending_ties(guest: ObservedGuest, have: GuestConfig) -> list[str]:
    """Return the devices of the node that a VM keeps until its reboot. A container restarts."""
    if guest.kind is GuestKind.CONTAINER or have.running is None:
        return []
    keys = []
    for key, value in have.running.options.items():
        if node_device.is_raw(key, value) or node_device.mappings({key: value}):
            keys.append(key)
    keys += [slot for slot, disk in have.running.disks.items() if is_local_path(disk)]
    return sorted(keys)


def _problem(
    option: Options,
    want: DesiredGuest,
    guest: ObservedGuest,
    observed: Observed,
    capacity: Capacity,
) -> str:
    missing = (
        lacks(device, guest.node, capacity) or fault(device, guest.node, capacity)
        for device in node_device.mappings(option)
    )
    return next(filter(None, missing), "") or _rivals_text(
        node_device.exclusive(option), want, guest, observed, capacity
    )


def _rivals_text(
    devices: Iterable[Device],
    want: DesiredGuest,
    guest: ObservedGuest,
    observed: Observed,
    capacity: Capacity,
) -> str:
    promised = promised_devices(want)
    for device in sorted(promised.keys() & {*devices}):
        users = [*_rivals(device, want, guest, observed, capacity)]
        supply = _supply(device, guest.node, capacity)
        if text := _shortage(device, promised[device], users, supply):
            return text
    return ""


def _rivals(
    device: Device,
    want: DesiredGuest,
    guest: ObservedGuest,
    observed: Observed,
    capacity: Capacity,
) -> Iterator[str]:
    """Yield the guests of the node that get a device before this one, once for each use.

    First come those that run with it, then those that have it, then those with a lower VMID.
    """
    rank = not used_devices(guest)[device], guest.vmid
    for vmid, other in sorted(observed.guests.items()):
        theirs = capacity.manifests.get(vmid)
        is_same = vmid == guest.vmid or (theirs is not None and theirs.replica == want.replica)
        if other.node != guest.node or is_same:
            continue
        used = used_devices(other)[device]
        running = used if other.power is not Power.STOPPED else 0
        waiting = promised_devices(theirs)[device] if (not used, vmid) < rank else 0
        yield from [theirs.name if theirs else f"guest {vmid}"] * max(running, waiting)


def _supply(device: Device, node: NodeName, capacity: Capacity) -> int | None:
    """Return how many guests a device can serve on a node, None if this is unknown."""
    if not device.is_mapped:
        return 1
    found = capacity.mapping(device)
    return found.value.devices.get(node) if isinstance(found, Known) else None


def _shortage(device: Device, needed: int, users: list[str], supply: int | None) -> str:
    if supply is None or needed + len(users) <= supply:
        return ""
    if not users:
        return f"has the {device} for {supply} of {needed} slots"
    return f"has the {device}, but it is taken by {', '.join(dict.fromkeys(users))}"
