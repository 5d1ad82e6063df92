"""Build guests and storages that match a desired state."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.model.desired.state import (
    CloneSource,
    DesiredGuest,
    DesiredNic,
)
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import Disk, Nic, OptionValue
from qlop.model.guest.owner_mark import OwnerMark, derived_mac, derived_uuid
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import (
    ObservedGuest,
    ObservedSnapshot,
)
from qlop.model.reading import Known
from qlop.model.units import GIB
from tests import builders as b
from tests.strategies.desired import CT, CT_TEMPLATE, THICK, VM


def converged_guest(want: DesiredGuest, vmid: int, node: NodeName = b.PVE1) -> ObservedGuest:
    """Return a guest that matches its manifest. This does not use the planner."""
    number = VmId(vmid)
    place = (b.CLUSTER, want.service, want.index, number)
    interfaces = [_nic(want, nic, number) for nic in want.nics]
    stored = _stored(want, number)
    if want.kind is VM:
        uuid = derived_uuid(*place)
        hardware_id, identity = f"uuid:{uuid}", {"smbios1": {"uuid": uuid}}
    else:
        identity = {}
        first = min(interfaces, key=lambda nic: nic.slot, default=None)
        rootfs = next(disk for disk in stored if disk.slot == "rootfs")
        hardware_id = f"volume:{rootfs.volume}" if first is None else f"mac:{first.mac.lower()}"
    mark = OwnerMark(
        cluster=b.CLUSTER,
        service=want.service,
        index=want.index,
        vmid=number,
        hardware_id=hardware_id,
    )
    have: dict[str, OptionValue] = {"name": want.name, **want.options, **identity}
    scheduled = ["qlop-auto-20261124-0800"] if want.snapshots.schedule is not None else []
    kept = tuple(
        ObservedSnapshot(name=name, taken_at=b.NOW, ours=True, with_memory=False)
        for name in (*want.snapshots.keep, *scheduled)
    )
    return ObservedGuest(
        vmid=number,
        kind=want.kind,
        node=node,
        name=want.name,
        power=want.power,
        template=False,
        lock="",
        tags="",
        pool=want.pool,
        ha_state="",
        memory_bytes=want.memory_bytes,
        config=Known(b.config(mark, options=have, disks=stored, nics=interfaces)),
        snapshots=Known(kept),
    )


def _nic(want: DesiredGuest, nic: DesiredNic, vmid: VmId) -> Nic:
    mac = nic.mac or derived_mac(b.CLUSTER, want.service, want.index, vmid, nic.slot)
    return Nic(slot=nic.slot, mac=mac, properties=nic.properties)


def _stored(want: DesiredGuest, vmid: VmId) -> list[Disk]:
    found: dict[str, Disk] = {}
    first = "scsi0" if want.kind is VM else "rootfs"
    if isinstance(want.source, CloneSource):
        storage = want.source.storage or b.NAS
        found[first] = _disk(first, f"{storage}:vm-{vmid}-disk-0", storage, 3 * GIB, {})
    for number, disk in enumerate(want.disks):
        storage = disk.storage or b.NAS
        if disk.volume == CLOUD_INIT_VOLUME:
            volume = f"{storage}:vm-{vmid}-cloudinit"
            found[disk.slot] = _disk(disk.slot, volume, storage, None, {"media": "cdrom"})
            continue
        if disk.slot in found:
            storage = found[disk.slot].storage or storage
        volume = f"{storage}:vm-{vmid}-disk-{number}"
        found[disk.slot] = _disk(disk.slot, volume, storage, disk.size_bytes, disk.properties)
    return list(found.values())


def _disk(
    slot: str, volume: str, storage: StorageId, size: int | None, properties: Mapping[str, str]
) -> Disk:
    return Disk(slot=slot, volume=volume, storage=storage, size_bytes=size, properties=properties)


def ct_template() -> ObservedGuest:
    rootfs = Disk(slot="rootfs", volume="nas:base-9100-disk-0", storage=b.NAS, size_bytes=3 * GIB)
    nic = Nic(slot="net0", mac="BC:24:11:FF:FF:FF", properties={"name": "eth0"})
    return replace(
        b.template(CT_TEMPLATE, name="debian-12-ct"),
        kind=CT,
        config=Known(b.config(disks=[rootfs], nics=[nic], hardware_id="mac:bc:24:11:ff:ff:ff")),
    )


def stores(nodes: Sequence[NodeName] = b.NODES) -> list[ObservedStorage]:
    thick = [
        ObservedStorage(
            storage=THICK,
            node=node,
            shared=False,
            active=True,
            content=frozenset({"images", "rootdir"}),
            plugin="lvm",
            total_bytes=100 * GIB,
            used_bytes=10 * GIB,
        )
        for node in nodes
    ]
    return [*b.storages(nodes), *thick]
