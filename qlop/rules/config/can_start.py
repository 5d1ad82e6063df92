"""Answer whether a guest can start on a node. Each rule that chooses or promises a node asks here.

Free memory and space are left to the caller, because they depend on all guests of a plan.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum
from shlex import quote
from typing import NamedTuple

from qlop.model.action.action import ConfigureGuest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import hotplug, node_device, portability, start_needs
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.source_file import CD_NAME
from qlop.model.guest.start_needs import StartNeeds
from qlop.model.ids import GuestName, NodeName, ServiceName, StorageId
from qlop.model.observed.config_versions import as_running, as_written
from qlop.model.observed.node_offers import Bridge, Site
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Absent, Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import Capacity, promised_bytes, used_devices
from qlop.rules.builder.missing_privilege import VNET
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.volume_chains import NEW_MACHINE, Chains, why_text
from qlop.rules.config import combinations, device_check
from qlop.rules.ownership.marks import config_of

_READ = "Check that the node answers, and run `qlop doctor`."
_SDN = "Check the zone on {node}, and click Apply under Datacenter > SDN. See docs/privileges.md#vnets."
_CPU = (
    "Write a cpu.type that all nodes have, such as x86-64-v2, and check cpu.flags and hugepages."
)


class Weight(IntEnum):
    """How certain an obstacle is. A promise needs none at all; a change ignores ``UNKNOWN``."""

    UNKNOWN = 0
    PASSING = 1
    """It may end without a change of the node, so HA rules do not follow it."""
    IN_USE = 2
    LASTING = 3


class Obstacle(NamedTuple):
    """Why a guest may not start on a node. ``text`` follows the name of the node."""

    reason: Hold
    text: str
    remedy: str
    weight: Weight = Weight.LASTING
    fails: bool | None = None
    """Whether the start fails for certain, if this does not follow from the weight."""
    storage: StorageId | None = None
    """The storage that is not active."""
    needed: str = ""
    """The bridge, volume, device or storage that the guest needs."""

    @property
    def cause(self) -> str:
        """Return what tells this obstacle from the others of a guest, whatever its text is."""
        return f"{self.reason.value}/{self.storage or self.needed}".rstrip("/")


def is_fatal(found: Obstacle) -> bool:
    """Return whether a start on the guest's own node fails for certain."""
    least = Weight.PASSING if found.reason is Hold.NO_STORAGE else Weight.LASTING
    return found.weight >= least if found.fails is None else found.fails


def is_unread(found: Obstacle) -> bool:
    """Return whether the obstacle only says that a read is missing."""
    return found.remedy is _READ


def obstacle(
    needs: StartNeeds, node: NodeName, capacity: Capacity, rivals: Sequence[ObservedGuest] = ()
) -> Obstacle | None:
    """Return the worst obstacle, None if the guest can start. ``rivals`` arrive at the same time."""
    return max(obstacles(needs, node, capacity, rivals), key=lambda one: one.weight, default=None)


def refusal(needs: StartNeeds, node: NodeName, capacity: Capacity) -> Obstacle | None:
    """Return the worst obstacle that is known."""
    found = obstacle(needs, node, capacity)
    return found if found and found.weight is not Weight.UNKNOWN else None


def obstacles(
    needs: StartNeeds, node: NodeName, capacity: Capacity, rivals: Sequence[ObservedGuest] = ()
) -> Iterator[Obstacle]:
    """Yield all obstacles."""
    yield from _of_devices(needs, node, capacity, rivals)
    yield from _of_processor(needs, node, capacity)
    for storage in needs.storages:
        yield from _of_storage(storage, node, capacity)
    yield from of_contents(needs, node, capacity)
    yield from _of_bridges(needs, node, capacity)
    for volume in needs.volumes:
        for lack in _of_volume(volume, node, capacity, is_new=needs.home is None):
            yield lack._replace(needed=volume)
    if needs.home not in {None, node}:
        yield from _of_settings(needs, node, capacity)


def of_contents(needs: StartNeeds, node: NodeName, capacity: Capacity) -> Iterator[Obstacle]:
    """Yield the storages that no longer allow the guest's disks. A running guest notices nothing."""
    for storage in needs.storages:
        if found := _of_content(storage, needs.contents.get(storage, ""), node, capacity):
            yield found._replace(needed=storage)


def of_chains(guest: ObservedGuest, capacity: Capacity) -> Iterator[Obstacle]:
    """Yield the drives for which the machine version is too old. A running VM notices nothing."""
    have = config_of(guest)
    for disk in Chains(capacity, guest.node, have.options).against_start(have.disks.values()):
        text = f"refuses its settings ({why_text(disk.slot, disk.storage)})"
        remedy = (
            f"{NEW_MACHINE} or in PVE, or convert {disk.slot} to raw with Move Storage in PVE."
        )
        yield Obstacle(Hold.UNSUPPORTED_CHANGE, text, remedy, needed=disk.volume)


def of_config(guest: ObservedGuest, capacity: Capacity) -> Iterator[Obstacle]:
    """Yield the conflicts among values with which a VM does not run yet. No node can start it."""
    yield from of_chains(guest, capacity)
    have = config_of(guest)
    if guest.kind is GuestKind.VM and (have.pending or guest.power is Power.STOPPED):
        remedy = (
            "Correct the values in the manifest or in PVE, or revert the pending change in PVE."
        )
        for why in combinations.against_start(have):
            yield Obstacle(Hold.UNSUPPORTED_CHANGE, f"refuses its settings ({why})", remedy)


def of_pending_devices(guest: ObservedGuest, capacity: Capacity) -> Iterator[Obstacle]:
    """Yield the pending PCI devices with which other guests of the node run."""
    have = config_of(guest)
    for device in sorted(used_devices(guest) - node_device.exclusive(have.in_effect)):
        users = [
            vmid
            for vmid, one in sorted(capacity.observed.guests.items())
            if one.node == guest.node and one.power is Power.RUNNING and vmid != guest.vmid
            if isinstance(one.config, Known)
            for _ in range(node_device.exclusive(one.config.value.in_effect)[device])
        ]
        found = capacity.mapping(device) if device.is_mapped else None
        is_raw = not device.is_mapped
        supply = found.value.devices.get(guest.node, 0) if isinstance(found, Known) else is_raw
        if (
            device.kind == "pci"
            and users
            and 0 < supply < len(users) + used_devices(guest)[device]
        ):
            text = f"has the {device}, but it is taken by guest {users[0]}"
            yield Obstacle(Hold.NO_DEVICE, text, device_check.REMEDY)


def reboot_hold(
    guest: ObservedGuest, among: Iterable[Obstacle], lead: str = "Not rebooted, because the start"
) -> Held | None:
    """Return the hold for the first obstacle with which the start fails for certain."""
    for found in among:
        if is_fatal(found):
            text = f"{lead} would fail: node {guest.node} {found.text}."
            return Held(reason=found.reason, message=text, remedy=found.remedy)
    return None


def unless_emergency(
    builder: PlanBuilder,
    name: GuestName,
    service: ServiceName,
    guest: ObservedGuest,
    held: Held | None,
) -> Held | None:
    """Return the hold with the command that passes it, or None if an emergency covers the guest."""
    scopes = (order.scope for order in builder.orders.emergencies)
    if held is None or any(one.covers(name, service, (guest.node,)) for one in scopes):
        return None
    skip = f"To skip this check: `qlop approve {name} --emergency --for 1h -r REASON`."
    return replace(held, remedy=f"{held.remedy} {skip} The guest may then stay down.")


def prepared(guest: ObservedGuest, steps: Iterable[ProposedAction]) -> ObservedGuest:
    """Return a guest after the writes that come with its reboot. They may remove an obstacle."""
    have = config_of(guest)
    for write in (step.action for step in steps if step.prepares):
        if isinstance(write, ConfigureGuest) and write.vmid == guest.vmid:
            written = as_written(guest.kind, have, write.set, write.delete)
            have = replace(written, pending=have.pending | {*write.set, *write.delete})
    return replace(guest, config=Known(have))


def needs_of(guest: ObservedGuest, want: DesiredGuest | None = None) -> StartNeeds:
    """Return the needs of a guest with a known configuration.

    Device files, paths in ``lxc`` lines, and settings that qlop can't check count only if the
    manifest names no nodes.
    """
    have = config_of(guest)
    paths = {slot: (disk.volume, disk.properties) for slot, disk in have.disks.items()}
    ties = sorted(node_device.ties_of_options(have.options) | node_device.ties_of_disks(paths))
    is_placed = want is None or want.placement.allowed is not None
    settings = {**have.options, **{slot: one.properties for slot, one in have.disks.items()}}
    settings |= {slot: one.properties for slot, one in have.nics.items()}
    return replace(
        start_needs.of_hardware(guest.kind, have.options, [*have.disks.values()]),
        home=guest.node,
        is_cpu_tried=guest.power is Power.RUNNING and "cpu" not in have.pending,
        runs=bool(promised_bytes(guest, want)),
        ties=[
            *(key for key in ties if not (is_placed and key.startswith("dev"))),
            *(() if is_placed else node_device.mounted_paths(have.options)),
        ],
        doubts=() if is_placed else sorted(portability.doubts(settings)),
        nics=[
            nic.properties
            for nics in (have.nics, have.running_nics)
            for _, nic in sorted(nics.items())
        ],
        bridges_in_use=[
            nic.properties.get("bridge", "")
            for slot, nic in {**have.nics, **have.running_nics}.items()
            if guest.power is Power.RUNNING
            if slot in have.running_nics or slot not in have.pending
        ],
    )


def declared(
    want: DesiredGuest, guest: ObservedGuest | None = None, volumes: Sequence[str] = ()
) -> StartNeeds:
    """Return the needs of a manifest and of ``volumes``, without the storages of new disks.

    If the manifest has no ``kvm``, its ``guest`` keeps its own. No other default needs anything.
    """
    options = want.options
    if guest is not None and isinstance(guest.config, Known):
        options = {"kvm": guest.config.value.options.get("kvm", "1"), **options}
    needs = start_needs.of_hardware(want.kind, options, None)
    nics, runs = [nic.properties for nic in want.nics], want.power is Power.RUNNING
    return replace(needs, runs=runs, nics=nics, volumes=[*needs.volumes, *volumes])


def download_command(volume: str, node: NodeName) -> str:
    """Return root's command that puts a file on a storage."""
    storage, _, path = volume.partition(":")
    content, _, name = path.partition("/")
    return (
        f"pvesh create /nodes/{node}/storage/{storage}/download-url --content {content}"
        f" --filename {quote(name)} --url URL"
    )


def _of_devices(
    needs: StartNeeds, node: NodeName, capacity: Capacity, rivals: Sequence[ObservedGuest]
) -> Iterator[Obstacle]:
    if needs.ties and node != needs.home:
        text = f"lacks {needs.ties[0]} of {needs.home}"
        yield Obstacle(Hold.NO_DEVICE, text, needs.tie_remedy)
    for device in needs.mappings:
        found = capacity.mapping(device)
        if found is None:
            yield Obstacle(Hold.NO_DEVICE, f"may lack the {device}", _READ, Weight.UNKNOWN)
        elif text := device_check.lacks(device, node, capacity):
            # An existing guest may have a mapping that the token does not see.
            weight = Weight.UNKNOWN if needs.home else Weight.PASSING
            weight = Weight.LASTING if isinstance(found, Known) else weight
            is_absent = node == needs.home and isinstance(found, Absent)
            is_gone = is_absent and _may("Mapping.Use", device.path, capacity)
            remedy = device_check.REMEDY
            if is_absent and not is_gone:
                remedy = f"To see the mapping, the token needs Mapping.Use on {device.path}."
            yield Obstacle(
                Hold.NO_DEVICE, text, remedy, weight, is_gone or None, needed=device.path
            )
        elif (fault := device_check.fault(device, node, capacity)) is None:
            yield Obstacle(Hold.NO_DEVICE, f"has not checked the {device}", _READ, Weight.UNKNOWN)
        elif fault and needs.runs:
            remedy = f"Add the device or directory to {node}, or correct the mapping."
            yield Obstacle(Hold.NO_DEVICE, fault, remedy, needed=device.path)
    arrives = needs.runs and node != needs.home and (needs.mappings or needs.home is None)
    if arrives and (text := device_check.taken(needs.options, node, capacity, rivals)):
        yield Obstacle(Hold.NO_DEVICE, text, device_check.REMEDY, Weight.IN_USE)


def _may(privilege: str, path: str, capacity: Capacity) -> bool:
    rights = capacity.token_rights()
    return rights is not None and not rights.lacks(privilege, path)


def _of_settings(needs: StartNeeds, node: NodeName, capacity: Capacity) -> Iterator[Obstacle]:
    if needs.doubts:
        text = f"may not support the guest's {', '.join(needs.doubts)}"
        remedy = "qlop can't check this. Write the nodes on which the guest works in spec.placement.nodes."
        yield Obstacle(Hold.NO_NODE, text, remedy, Weight.UNKNOWN)
    if version := needs.machine_version:
        machines = capacity.observed.offers.machines
        if not any(version in found for found in machines.values()):
            version = version.partition("+")[0]  # PVE does not list each of its revisions.
        if not machines.get(node):
            yield Obstacle(Hold.NO_NODE, "has not reported its QEMU", _READ, Weight.UNKNOWN)
        elif version not in machines[node]:
            remedy = f"Upgrade {node}, or choose a machine version that all nodes have."
            yield Obstacle(Hold.NO_NODE, f"lacks the machine version {version}", remedy)


def _of_processor(needs: StartNeeds, node: NodeName, capacity: Capacity) -> Iterator[Obstacle]:
    if 0 < (cores := capacity.node(node).cores) < needs.cores:
        text = f"has {cores} processor cores, {needs.cores} are required"
        yield Obstacle(Hold.NO_CAPACITY, text, "Give the guest fewer cores.")
    if size := start_needs.missed_page_mib(needs.options):
        remedy = f"Write a memory that is a multiple of {size}MiB."
        yield Obstacle(Hold.NO_NODE, "can't divide the memory into huge pages", remedy)
    cpu = capacity.cpu(node, ask=needs.depends_on_cpu)
    if cpu is None or not cpu.flags:
        if needs.depends_on_cpu:
            yield Obstacle(Hold.NO_NODE, "has not reported its processor", _READ, Weight.UNKNOWN)
        return
    if needs.uses_kvm and not cpu.has_kvm:
        remedy = f"Enable it in the firmware of {node}."
        yield Obstacle(Hold.NO_NODE, "has no hardware virtualization", remedy)
    if lacking := sorted(needs.cpu_flags - cpu.flags):
        yield Obstacle(Hold.NO_NODE, f"has a processor without {', '.join(lacking[:3])}", _CPU)
    if needs.has_other_cpu_flags and not _is_tried(needs, node, capacity):
        text = "has a processor on which this CPU type has not run"
        yield Obstacle(Hold.NO_NODE, text, _CPU, Weight.UNKNOWN)
    pages = needs.options.get("hugepages")
    if pages == "1024" or (pages and hotplug.number(needs.options, "sockets") > cpu.sockets):
        remedy = (
            "PVE does not show them. Use pages of 2MiB, and no more sockets than the node has."
        )
        yield Obstacle(Hold.NO_NODE, "may lack free huge pages", remedy, Weight.UNKNOWN)


def _is_tried(needs: StartNeeds, node: NodeName, capacity: Capacity) -> bool:
    """Return whether the guest runs with its CPU type on a processor with no more flags."""
    if needs.home is None or not needs.is_cpu_tried:
        return False
    return _lost_flags(needs.home, node, capacity) == frozenset()


def lost_in_move(
    guest: ObservedGuest, source: NodeName, target: NodeName, capacity: Capacity
) -> set[str] | None:
    """Return the flags that a running VM can use on ``source`` only. None if they were not read."""
    if guest.power is Power.STOPPED:
        return set()
    needs = start_needs.of_hardware(guest.kind, as_running(config_of(guest)).options, ())
    if not (needs.has_node_cpu or needs.cpu_flags):
        return set()
    lost = _lost_flags(source, target, capacity)
    return None if lost is None else needs.usable(lost)


def _lost_flags(source: NodeName, target: NodeName, capacity: Capacity) -> frozenset[str] | None:
    """Return the processor flags that only ``source`` has, None if a node has not reported any."""
    own = capacity.cpu(source, ask=True)
    other = capacity.cpu(target, ask=True)
    if own is None or other is None or not other.flags:
        return None
    return own.flags - other.flags


def _of_storage(storage: StorageId, node: NodeName, capacity: Capacity) -> Iterator[Obstacle]:
    found = capacity.observed.storages.get((storage, node))
    if found is None or not found.active:
        remedy = f"Make the storage available on {node}, or choose another storage."
        weight = Weight.PASSING if found else Weight.LASTING
        yield Obstacle(
            Hold.NO_STORAGE, f"has no active storage {storage}", remedy, weight, storage=storage
        )


def _of_content(
    storage: StorageId, content: str, node: NodeName, capacity: Capacity
) -> Obstacle | None:
    found = capacity.observed.storages.get((storage, node))
    if not content or found is None or content in found.content:
        return None
    text = f"does not allow {content} on storage {storage}"
    remedy = f"Add this content type to {storage} (Datacenter, Storage)."
    return Obstacle(Hold.NO_STORAGE, text, remedy, Weight.PASSING)


def _of_bridges(needs: StartNeeds, node: NodeName, capacity: Capacity) -> Iterator[Obstacle]:
    site = capacity.site() if needs.nics else None
    for nic in needs.nics:
        if site is None or node not in site.bridges:
            yield Obstacle(Hold.NO_BRIDGE, "has not reported its bridges", _READ, Weight.UNKNOWN)
        elif text := bridge_problem(nic, site.bridges[node], is_new=needs.home is None):
            # A bridge that no node lists may be a VNet that the token can't see.
            is_seen = any(nic["bridge"] in found for found in site.bridges.values())
            remedy = f"Create or correct the bridge on {node}. {'' if is_seen else VNET}".strip()
            remedy = _SDN.format(node=node) if _sdn_fault(nic, node, site) else remedy
            # ``tap_plug`` (PVE/Network.pm) does not read the VLAN list of a Linux bridge. And a
            # node with old SDN settings may have the VNet.
            open_ = {
                name: replace(one, vlans=(), is_down=one.is_down and not one.is_vnet)
                for name, one in site.bridges[node].items()
            }
            fatal = bridge_problem(nic, open_) if node == needs.home else ""
            is_local = is_seen or nic["bridge"].startswith("vmbr")
            fails = bool(fatal) and (is_local or _may("SDN.Use", "/sdn/zones/*", capacity))
            # PVE does not list the bridges of /etc/network/interfaces.d, but a start finds them.
            fails &= is_seen or nic["bridge"] not in needs.bridges_in_use
            weight = Weight.LASTING if is_seen else Weight.PASSING
            yield Obstacle(
                Hold.NO_BRIDGE, fatal or text, remedy, weight, fails, needed=nic["bridge"]
            )
        elif why := _sdn_fault(nic, node, site):
            text, remedy = f"may lack VNet {nic['bridge']} ({why})", _SDN.format(node=node)
            yield Obstacle(Hold.NO_BRIDGE, text, remedy, Weight.UNKNOWN)
        elif bridge_problem(nic, site.bridges[node], is_new=True) and _differs(
            needs, nic, node, site
        ):
            text = f"may not carry the MTU or the VLAN of the guest on {nic['bridge']}"
            remedy = f"Give the bridge the same settings as on {needs.home}."
            yield Obstacle(Hold.NO_BRIDGE, text, remedy, Weight.UNKNOWN)
        elif (
            nic.get("bridge")
            and site.bridges[node][nic["bridge"]].is_down
            and _differs(needs, nic, node, site)
        ):
            remedy = f"Click Apply Configuration in the network settings of {node}."
            yield Obstacle(Hold.NO_BRIDGE, f"may lack {nic['bridge']}", remedy, Weight.UNKNOWN)


def _sdn_fault(nic: Mapping[str, str], node: NodeName, site: Site) -> str:
    found = site.bridges[node].get(nic.get("bridge", ""))
    return found.sdn_fault if found else ""


def _differs(needs: StartNeeds, nic: Mapping[str, str], node: NodeName, site: Site) -> bool:
    own = site.bridges.get(needs.home or node, {})
    return own.get(nic["bridge"]) != site.bridges[node][nic["bridge"]]


def _of_volume(
    volume: str, node: NodeName, capacity: Capacity, *, is_new: bool
) -> Iterator[Obstacle]:
    storage, is_snippet = StorageId(volume.partition(":")[0]), ":snippets/" in volume
    yield from _of_storage(storage, node, capacity)
    if not (is_snippet or ":iso/" in volume or node_device.owner_of(volume)):
        return  # PVE does not list a LUN for a token, because it has no VMID.
    site, rights = capacity.site(volume), capacity.token_rights() if is_snippet else None
    files = site.files.get((storage, node)) if site is not None else None
    if files is not None and start_needs.is_among(volume, files):
        return
    content = "snippets" if is_snippet else "iso" if ":iso/" in volume else ""
    if files is not None and (unlisted := _of_content(storage, content, node, capacity)):
        # PVE does not list such a file. It still uses a snippet, but no ISO file.
        yield unlisted._replace(weight=Weight.UNKNOWN) if is_snippet else unlisted
    elif files is None or (is_snippet and rights is None):
        yield Obstacle(Hold.NO_STORAGE, f"may lack {volume}", _READ, Weight.UNKNOWN)
    elif rights is not None and rights.lacks("Datastore.Allocate", f"/storage/{storage}"):
        # ``check_volume_access`` in PVE/Storage.pm
        remedy = f"To see snippets, the token needs Datastore.Allocate on /storage/{storage}: see docs/nodes.md#privileges."
        yield Obstacle(Hold.NO_TEMPLATE, f"may lack {volume}", remedy, Weight.UNKNOWN)
    elif is_snippet:
        remedy = f"Correct its name, or copy the file to each node. `pvesm path {quote(volume)}` prints its path. A hook script also needs chmod +x."
        yield Obstacle(Hold.NO_TEMPLATE, f"lacks the file {volume}", remedy)
    elif ":iso/qlop-" in volume and volume.endswith(CD_NAME):
        remedy = "qlop ejects this CD when the user data of the VM has succeeded."
        yield Obstacle(Hold.NO_STORAGE, f"lacks the volume {volume}", remedy)
    elif ":iso/" in volume:
        command = download_command(volume, node)
        remedy = (
            f"Correct or empty the CD drive, or download the file as root on {node}: `{command}`."
        )
        yield Obstacle(Hold.NO_STORAGE, f"lacks the volume {volume}", remedy)
    else:
        rights, owner = capacity.token_rights(), node_device.owner_of(volume) or 0
        sees = bool(rights and rights.sees_disks(owner, storage))
        found = _of_disk(volume, node, capacity, is_certain=sees)
        # An unlisted volume is not attached, because its name may be mistyped.
        least = Weight.PASSING if is_new and sees else Weight.UNKNOWN
        yield found._replace(weight=max(found.weight, least))


def of_shared_disks(
    guest: ObservedGuest, node: NodeName, capacity: Capacity
) -> Iterator[Obstacle]:
    """Yield the shared disks of an HA guest, and the copies of others, that a node does not list."""
    for _, disk in sorted(config_of(guest).disks.items()):
        exists = capacity.observed.offers.shared_disks.get((disk.volume, node), True)
        if exists or disk.storage is None:
            continue
        store = capacity.observed.storages.get((disk.storage, node))
        if exists is None or node == guest.node:
            yield _of_disk(disk.volume, node, capacity, is_certain=exists is False)
        elif store and store.shared:
            remedy = f"Connect {store.storage} on {node}, or move the disk. The option Shared does not share a local storage."
            yield Obstacle(Hold.NO_STORAGE, f"does not see the volume {disk.volume}", remedy)
        else:  # The next run of the job may bring it, as for a new disk.
            remedy = "Click Schedule now under Replication of the guest in PVE, and read the log."
            text = f"has no copy of {disk.volume}"
            yield Obstacle(Hold.NO_STORAGE, text, remedy, Weight.UNKNOWN)


def _of_disk(volume: str, node: NodeName, capacity: Capacity, *, is_certain: bool) -> Obstacle:
    storage, owner = StorageId(volume.partition(":")[0]), node_device.owner_of(volume) or 0
    if content := capacity.observed.unlisted_content(storage, node, owner):
        text = f"can't list {volume} without the content type {content}"
        remedy = f"Add this content type to {storage} (Datacenter, Storage)."
        return Obstacle(Hold.NO_STORAGE, text, remedy, Weight.UNKNOWN)
    if is_certain:
        remedy = "Correct the name of the disk, or put it back. If a guest still runs with it, copy its data first."
        return Obstacle(Hold.NO_STORAGE, f"lacks the volume {volume}", remedy)
    remedy = "Check that the storage answers, and that the token has VM.Config.Disk."
    return Obstacle(Hold.NO_STORAGE, f"may lack {volume}", remedy, Weight.UNKNOWN)


def bridge_problem(
    nic: Mapping[str, str], bridges: Mapping[str, Bridge], *, is_new: bool = False
) -> str:
    """Return why a node with these bridges can't connect a NIC, empty if it can.

    A bridge without an MTU of its own may have that of its port, which PVE does not show. So
    Linux's default counts only for a NIC that ``is_new`` or changed.
    """
    name, tag = nic.get("bridge", ""), nic.get("tag", "")
    bridge = bridges.get(name)
    if not name:
        return ""
    if bridge is None:
        return f"has no bridge {name} that qlop may use"
    if bridge.is_down and bridge.is_vnet:
        return f"has not applied VNet {name} ({bridge.sdn_fault})"
    if bridge.is_down and bridge.filters_vlans is not None:  # Open vSwitch may work while down.
        return f"has bridge {name}, which is not active (set Autostart, and Apply Configuration)"
    if nic.get("trunks") and bridge.filters_vlans is False:
        return f"has bridge {name}, which is not VLAN-aware, but trunks are configured"
    if tag.isdecimal() and not bridge.carries(int(tag)):
        return f"has bridge {name}, which does not carry VLAN {tag}"
    if tag and is_new and bridge.lacks_port and not bridge.filters_vlans:
        # ``activate_bridge_vlan`` (PVE/Network.pm) makes the VLAN on a physical port.
        return f"has bridge {name}, which has no port and is not VLAN-aware, but a VLAN is set"
    mtu, limit = nic.get("mtu", ""), bridge.mtu or (bridge.default_mtu if is_new else None)
    has_mtu = mtu.isdecimal() and nic.get("model", "virtio") == "virtio"
    if has_mtu and limit is not None and int(mtu) > limit:
        return f"has bridge {name} with MTU {limit} (raise it to {mtu}, or write mtu: none)"
    return ""
