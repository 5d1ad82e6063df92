"""Compare what a guest needs with what a node has: cores, memory, bridges, storages, files.

PVE accepts missing bridges, and more memory than the node has. The guest then fails at its next
start, or the node runs out of memory. Unknown data never leads to a refusal.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from qlop.guests.builder.capacity import Capacity, storage_on
from qlop.guests.builder.missing_privilege import VNET
from qlop.guests.config import device_check, drives
from qlop.guests.config.config_diff import ConfigDiff
from qlop.model.desired.state import DesiredGuest, EmptySource, FileSource
from qlop.model.guest.guest import GuestKind, Power, Properties
from qlop.model.guest.hotplug import cores_of
from qlop.model.guest.option import merged
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.node_offers import Bridge, Site
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.plan.verdict import Held, Hold
from qlop.model.units import GIB

Problem = tuple[str, Hold, str]
"""An option that does not fit a node, the reason, and the message that follows the node's name."""

_ONLY_RAW = frozenset({"lvmthin", "zfspool", "zfs", "rbd"})
"""Storage types whose ``alloc_image`` refuses other formats. PVE converts an imported image."""


def problems(
    want: DesiredGuest, seen: ObservedNode, site: Site | None, *, memory_bytes: int
) -> Iterator[Problem]:
    """Yield the requirements of a guest that a node can't meet, independently of other guests.

    ``memory_bytes`` is the memory that the policy allows on the node, 0 if unknown.
    """
    cores = cores_of(want.options)
    if want.kind is GuestKind.VM and 0 < seen.cores < cores:
        yield "cores", Hold.NO_CAPACITY, f"has {seen.cores} processor cores, {cores} are required"
    if want.power is Power.RUNNING and 0 < memory_bytes < want.memory_bytes:
        have, wanted = memory_bytes / GIB, want.memory_bytes / GIB
        text = f"has {have:.1f}GiB of memory for guests, {wanted:.1f}GiB are wanted"
        yield "memory", Hold.NO_CAPACITY, text
    bridges = site.bridges.get(seen.name) if site is not None else None
    if bridges is None:
        return
    for nic in want.nics:
        text = bridge_problem(nic.properties, bridges)
        if text:
            yield nic.slot, Hold.NO_BRIDGE, text


def refusal(want: DesiredGuest, node: NodeName, capacity: Capacity) -> tuple[Hold, str] | None:
    """Return why a guest can't run on a node, None if it can.

    The free memory is checked elsewhere (``placement``).
    """
    if text := device_check.refusal(want, node, capacity):
        return Hold.NO_DEVICE, text
    found = next(problems(want, capacity.node(node), capacity.site(), memory_bytes=0), None)
    return found[1:] if found is not None else None


def file_refusal(
    want: DesiredGuest, node: NodeName, capacity: Capacity
) -> tuple[Hold, str] | None:
    """Return what a node lacks only for a new guest: a file, or the MTU of a bridge. Else None."""
    if isinstance(want.source, FileSource) and want.source.image is None:
        files = _files(want.source.volume, node, capacity)
        if files is not None and want.source.volume not in files:
            return Hold.NO_TEMPLATE, f"lacks the file {want.source.volume}"
    nics = {nic.slot: nic.properties for nic in want.nics}
    found = next(_new_value_problems(want, nics, node, capacity, {"cicustom", *nics}), None)
    return found[1:] if found is not None else None


def _files(volume: str, node: NodeName, capacity: Capacity) -> frozenset[str] | None:
    """Return the files that the token sees on the storage of a volume, None if unknown."""
    site = capacity.site(volume)
    storage = StorageId(volume.partition(":")[0])
    return site.files.get((storage, node)) if site is not None else None


def _new_value_problems(
    want: DesiredGuest,
    nics: Mapping[str, Properties],
    node: NodeName,
    capacity: Capacity,
    keys: Collection[str],
) -> Iterator[Problem]:
    """Yield the problems of the options in ``keys``, which no guest has tried on the node yet."""
    snippets = want.options.get("cicustom", "") if "cicustom" in keys else ""
    for volume in () if isinstance(snippets, str) else filter(None, snippets.values()):
        files, rights = _files(volume, node, capacity), capacity.token_rights()
        # PVE lists snippets only with this privilege (``check_volume_access``, PVE/Storage.pm).
        path = f"/storage/{volume.partition(':')[0]}"
        sees_all = rights is not None and not rights.lacks("Datastore.Allocate", path)
        if sees_all and files is not None and volume not in files:
            text = f"lacks the file {volume} (copy it there, or correct cloudInit)"
            yield "cicustom", Hold.NO_TEMPLATE, text
    for slot, nic in nics.items():
        site = capacity.site() if slot in keys else None
        bridges = site.bridges.get(node) if site is not None else None
        if bridges is not None and (text := bridge_problem(nic, bridges, is_new=True)):
            yield slot, Hold.NO_BRIDGE, text


def storage_refusal(want: DesiredGuest, storage: StorageId, seen: ObservedStorage | None) -> str:
    """Return why a storage can't have the disks of a guest, empty if it can."""
    content = "images" if want.kind is GuestKind.VM else "rootdir"
    if seen is None:
        return f"has no active storage {storage}"
    if content not in seen.content:
        return f"does not allow {content} on storage {storage}"
    for disk in want.disks if seen.plugin in _ONLY_RAW else ():
        is_allocated = disk.storage == storage and disk is not drives.image_disk(want)
        if is_allocated and disk.format not in {None, "raw"}:
            return f"has storage {storage} without the format {disk.format} (write format: raw)"
    is_unlimited = any(disk.storage == storage and disk.size_bytes == 0 for disk in want.disks)
    if is_unlimited and seen.plugin in {"lvm", "lvmthin", "rbd"}:
        return f"has storage {storage} without volumes of unlimited size (write a size)"
    return ""


def hold_back(
    diff: ConfigDiff,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    capacity: Capacity,
) -> None:
    """Hold the changes that the guest's node can't fulfil, and keep the others."""
    slots = {nic.slot for nic in want.nics}
    keys = diff.set.keys() & ({"cores", "sockets", "memory", "cicustom"} | slots)
    if not keys:
        return
    old = {slot: nic.properties for slot, nic in have.nics.items()}
    nics = {
        nic.slot: merged(want.kind, nic.slot, nic.properties, old.get(nic.slot, {}))
        for nic in want.nics
    }
    seen, usable = capacity.node(guest.node), capacity.memory_usable(guest.node)
    after = replace(want, options={**have.options, **want.options})  # Undeclared ones stay.
    for option, reason, text in (
        *problems(after, seen, None, memory_bytes=usable),
        *_new_value_problems(want, nics, guest.node, capacity, keys),
    ):
        refused = keys & ({"cores", "sockets"} if option == "cores" else {option})
        if not refused:
            continue  # The guest already has this value.
        diff.hold_back(
            refused,
            Held(
                reason=reason,
                message=f"{', '.join(sorted(refused))} not changed: node {guest.node} {text}.",
                remedy="Correct the manifest, or add what is missing on the node."
                + (f" {VNET}" if reason is Hold.NO_BRIDGE else ""),
            ),
        )


def hold_back_disks(
    diff: ConfigDiff,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    observed: Observed,
) -> None:
    """Hold new disks whose storage is not available on the guest's node.

    PVE accepts or refuses a write as a whole. Without this check, one missing storage would
    prevent all other changes of the guest.
    """
    for disk in want.disks:
        if disk.slot in have.disks or disk.slot not in diff.set or disk.storage is None:
            continue
        seen = storage_on(observed, disk.storage, guest.node)
        text = storage_refusal(
            replace(want, disks=(disk,), source=EmptySource()), disk.storage, seen
        )
        if text:
            held = Held(
                reason=Hold.NO_STORAGE,
                message=f"{disk.slot} can't be created: node {guest.node} {text}.",
                remedy=f"Make storage {disk.storage} available on {guest.node}, or choose"
                " another one.",
            )
            diff.hold_back({disk.slot}, held)


def pool_hold(want: DesiredGuest, capacity: Capacity) -> Held | None:
    """Return the hold of a guest whose pool does not exist, or that can't leave its pool."""
    rights = capacity.token_rights() if want.leaves_pool else None
    if want.leaves_pool and (rights is None or rights.lacks("VM.Audit", "/vms")):
        return Held(
            reason=Hold.NO_POOL,
            message="The guest stays in its pool, because qlop's token may not see it outside.",
            remedy="Give the token its role on /vms (docs/install.md), or name a pool in the manifest.",
        )
    if want.pool is None:
        return None
    site = capacity.site()
    if site is None or site.pools is None or want.pool in site.pools:
        return None
    if want.pool in capacity.declared_pools:
        return Held(
            reason=Hold.NO_POOL,
            message=f"Pool {want.pool} does not exist yet.",
            remedy="No action needed: qlop adds the pool first.",
        )
    return Held(
        reason=Hold.NO_POOL,
        message=f"Pool {want.pool} does not exist.",
        remedy=f"Declare it in the Cluster document (spec.pools), create it in PVE (`pvesh create"
        f" /pools --poolid {want.pool}`), or correct pool: in the manifest.",
    )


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
