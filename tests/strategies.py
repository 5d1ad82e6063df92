"""Generate desired states and clusters for property tests."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import time, timedelta
from functools import cache
from typing import Any, TypeVar

from hypothesis import strategies as st

from qlop.model.active_orders import fold as fold_orders
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.maintenance_window import CalendarWindow
from qlop.model.desired.schedule import parse_schedule
from qlop.model.desired.site_policy import BackupNeed, Fuse, Policy, Prune, Pruning
from qlop.model.desired.state import (
    ArchiveSource,
    CloneSource,
    Desired,
    DesiredDisk,
    DesiredGuest,
    DesiredNic,
    EmptySource,
    ImageSource,
    IsoSource,
    Placement,
    Snapshots,
    Source,
)
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import Disk, GuestKind, Nic, OptionValue, Power
from qlop.model.guest.owner_mark import OwnerMark, derived_mac, derived_uuid
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import Dispatched, Finished, Intended, JournalRecord, Outcome
from qlop.model.ids import ClusterName, GuestName, NodeName, ServiceName, StorageId, Upid, VmId
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.reading import Known, Reading, Unknown
from qlop.model.observed.state import (
    GuestConfig,
    Observed,
    ObservedBackup,
    ObservedGuest,
    ObservedSnapshot,
    ObservedTask,
)
from qlop.model.observed.verification import Verification
from qlop.model.orders import Order
from qlop.model.plan.plan import PlanInput
from qlop.model.units import GIB, MIB
from tests import builders as b
from tests.executor.planned import GUEST_VERBS

T = TypeVar("T")
VM, CT = GuestKind.VM, GuestKind.CONTAINER
THICK = StorageId("lvm")
CT_TEMPLATE = VmId(9100)
SERVICES = ("app", "db", "mq", "web")
NAMES = st.sampled_from(SERVICES)
HOURLY = parse_schedule("hourly")


@dataclass(frozen=True, slots=True, kw_only=True)
class World:
    """A desired state, an observation of the cluster, the journal, and the orders."""

    desired: Desired
    observed: Observed
    records: tuple[JournalRecord, ...] = ()
    orders: tuple[Order, ...] = ()

    @property
    def source(self) -> PlanInput:
        """Return the input of the planner."""
        return PlanInput(
            desired=self.desired,
            observed=self.observed,
            history=replace(fold(self.records), is_gap_confirmed=True),
            now=b.NOW,
            orders=fold_orders(self.orders),
        )


def choose(draw: st.DrawFn, values: Sequence[T]) -> T:
    """Return one of ``values``.

    ``st.sampled_from`` in a composite strategy creates a new strategy for each example. That took
    a third of the time of all laws.
    """
    return values[draw(_below(len(values)))]


@cache
def _below(count: int) -> st.SearchStrategy[int]:
    return st.integers(0, count - 1)


@cache
def _lists(values: tuple[T, ...], most: int) -> st.SearchStrategy[list[T]]:
    return st.lists(st.sampled_from(values), max_size=most)


@cache
def subsets(items: tuple[str, ...]) -> st.SearchStrategy[frozenset[str]]:
    return (
        st.frozensets(st.sampled_from(list(items)), min_size=1) if items else st.just(frozenset())
    )


@cache
@st.composite
def placements(draw: st.DrawFn, service: str) -> Placement:
    others = [ServiceName(one) for one in SERVICES if one != service]
    pick = draw(st.integers(0, 5))
    return Placement(
        allowed=frozenset(NodeName(one) for one in draw(subsets(b.NODES))) if pick == 1 else None,
        preferred=tuple(draw(st.permutations(b.NODES)))[:2] if pick == 2 else (),
        spread=draw(st.booleans()),
        apart_from=frozenset([choose(draw, others)]) if pick == 3 else frozenset(),
        together_with=frozenset([choose(draw, others)]) if pick == 4 else frozenset(),
    )


VM_OPTIONS: Mapping[str, Sequence[OptionValue]] = {
    "cores": ("1", "2", "4"),
    "onboot": ("0", "1"),
    "tags": ("qlop", "a;qlop"),
    "description": ("", "The web."),
    "agent": ({"enabled": "1"}, {"enabled": "0"}),
    "cpulimit": ("0", "1.5"),
    "ciuser": ("admin", "root"),
    "searchdomain": ("", "example.org"),
}
CT_OPTIONS: Mapping[str, Sequence[OptionValue]] = {
    "cores": ("1", "2"),
    "onboot": ("0", "1"),
    "description": ("", "The web."),
    "features": ({"nesting": "1"}, {"nesting": "0", "fuse": "1"}),
    "unprivileged": ("1",),
    "nameserver": ("9.9.9.9", "9.9.9.9 1.1.1.1"),
}


@cache
@st.composite
def options(draw: st.DrawFn, kind: GuestKind) -> dict[str, OptionValue]:
    known = VM_OPTIONS if kind is VM else CT_OPTIONS
    keys = draw(st.lists(st.sampled_from(sorted(known)), unique=True, max_size=4))
    memory = choose(draw, [512, 1024, 4096, 12288])
    return {key: choose(draw, known[key]) for key in keys} | {"memory": str(memory)}


SIZES = st.sampled_from([3 * GIB, 8 * GIB, 40 * GIB])
STORES = st.sampled_from([b.LOCAL, b.NAS, THICK])
VM_SOURCES: st.SearchStrategy[Source] = st.sampled_from(
    [
        CloneSource(template=b.TEMPLATE),
        CloneSource(template="debian-12-cloud"),
        CloneSource(template=b.TEMPLATE, storage=b.LOCAL),
        CloneSource(template=b.TEMPLATE, storage=THICK),
        CloneSource(template=b.TEMPLATE, full=False),
        CloneSource(template="nowhere"),
        ImageSource(volume="nas:import/debian.qcow2"),
        IsoSource(volume="nas:iso/debian.iso"),
        EmptySource(),
    ]
)
CT_SOURCES: st.SearchStrategy[Source] = st.sampled_from(
    [ArchiveSource(volume="nas:vztmpl/debian.tar.zst"), CloneSource(template=CT_TEMPLATE)]
)


@st.composite
def disks(draw: st.DrawFn, kind: GuestKind, source: Source) -> tuple[DesiredDisk, ...]:
    first = "scsi0" if kind is VM else "rootfs"
    found: list[DesiredDisk] = []
    if not isinstance(source, CloneSource):
        found.append(DesiredDisk(slot=first, size_bytes=draw(SIZES), storage=draw(STORES)))
    elif draw(st.booleans()):
        found.append(DesiredDisk(slot=first, size_bytes=draw(SIZES)))
    if draw(st.booleans()):
        slot, more = ("scsi1", {"backup": "0"}) if kind is VM else ("mp0", {"mp": "/srv"})
        found.append(
            DesiredDisk(slot=slot, size_bytes=draw(SIZES), storage=draw(STORES), properties=more)
        )
    if kind is VM and draw(st.booleans()):
        found.append(
            DesiredDisk(slot="ide2", size_bytes=None, storage=b.NAS, volume=CLOUD_INIT_VOLUME)
        )
    return tuple(found)


@cache
@st.composite
def nics(draw: st.DrawFn, kind: GuestKind) -> tuple[DesiredNic, ...]:
    found = []
    for number in range(draw(st.integers(0, 2))):
        name = {"model": "virtio"} if kind is VM else {"name": f"eth{number}"}
        bridge = choose(draw, ["vmbr0", "vmbr1"])
        mac = choose(draw, [None, None, f"BC:24:11:00:AA:0{number}"])
        found.append(
            DesiredNic(slot=f"net{number}", mac=mac, properties={**name, "bridge": bridge})
        )
    return tuple(found)


_MODES = st.sampled_from(
    [ChangeMode.DO, ChangeMode.DO, ChangeMode.WINDOW, ChangeMode.ASK, ChangeMode.WARN]
)
_FIELDS = st.sampled_from(
    [
        "memory",
        "cores",
        "tags",
        "net0",
        "net0.bridge",
        "scsi0",
        "scsi0.size",
        "mp0.backup",
        "description",
        "power",
        "placement",
        "rootfs.size",
    ]
)
CHANGE_POLICIES = st.one_of(
    st.builds(
        ChangePolicy,
        reboot=st.sampled_from([ChangeMode.DO, ChangeMode.ASK]),
        downtime=st.sampled_from([ChangeMode.DO, ChangeMode.ASK]),
    ),
    st.builds(
        ChangePolicy,
        none=_MODES,
        hot=_MODES,
        reboot=_MODES,
        downtime=_MODES,
        fields=st.dictionaries(_FIELDS, st.sampled_from(ChangeMode), max_size=3),
    ),
)
"""Most of them are simple, as in most manifests."""
NIGHT = CalendarWindow(
    name="night", weekdays=frozenset(range(7)), start=time(1), end=time(5), zone="UTC"
)
WHOLE_DAY = CalendarWindow(
    name="always", weekdays=frozenset(range(7)), start=time(0), end=time(0), zone="UTC"
)
WINDOWS = st.sampled_from([(), (NIGHT,), (WHOLE_DAY,), (NIGHT, WHOLE_DAY)])


@cache
@st.composite
def services(draw: st.DrawFn, name: str) -> tuple[DesiredGuest, ...]:
    """Return the guests of one service. They differ only in index, name and VMID."""
    kind = choose(draw, [VM, VM, CT])
    source = draw(VM_SOURCES if kind is VM else CT_SOURCES)
    chosen = draw(options(kind))
    keep = choose(draw, [(), (), ("before",), ("a1", "b2")])
    replicas = draw(st.integers(1, 3))
    interfaces = draw(nics(kind))
    first = DesiredGuest(
        name=GuestName(name),
        service=ServiceName(name),
        index=1,
        kind=kind,
        source=source,
        vmid=None,
        vmid_range=choose(draw, [b.RANGE, b.RANGE, (10000, 10001)]),
        options=chosen,
        disks=draw(disks(kind, source)),
        nics=interfaces,
        networks_declared=bool(interfaces),
        pool=None,
        power=choose(draw, [Power.RUNNING, Power.RUNNING, Power.STOPPED]),
        placement=draw(placements(name)),
        snapshots=Snapshots(
            keep=keep,
            prune=draw(st.booleans()),
            memory=draw(st.booleans()),
            schedule=choose(draw, [None, None, None, HOURLY]),
        ),
        shutdown_timeout=timedelta(seconds=60),
        may_stop=draw(st.booleans()),
        change_policy=draw(CHANGE_POLICIES),
        windows=draw(WINDOWS),
        memory_bytes=int(str(chosen["memory"])) * MIB,
        origin=b.ORIGIN,
    )
    if replicas == 1:
        return (first,)
    vmid = choose(draw, [None, None, 10500 + 10 * SERVICES.index(name)])
    return tuple(
        replace(
            first,
            name=GuestName(f"{name}-{index}"),
            index=index,
            vmid=VmId(vmid + index) if vmid is not None else None,
            nics=tuple(replace(nic, mac=None) for nic in interfaces),
        )
        for index in range(1, replicas + 1)
    )


PRUNINGS = st.builds(
    Pruning,
    mode=st.sampled_from([*Prune, Prune.DESTROY]),
    grace=st.sampled_from([timedelta(), timedelta(days=2), timedelta(days=7)]),
    backup=st.sampled_from(BackupNeed),
)
POLICIES = st.builds(
    Policy,
    prune=PRUNINGS,
    fuse=st.sampled_from([Fuse(), Fuse(guests=20), Fuse(guests=0, share=0.5)]),
)


@cache
@st.composite
def desired_states(draw: st.DrawFn) -> Desired:
    names = draw(st.lists(NAMES, unique=True, max_size=3))
    guests = [guest for name in names for guest in draw(services(name))]
    return b.desired(*guests, policy=draw(POLICIES), max_unavailable=draw(st.integers(0, 2)))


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


Mutation = Callable[[ObservedGuest], ObservedGuest]


def _with_config(change: Callable[[GuestConfig], GuestConfig]) -> Mutation:
    def mutate(guest: ObservedGuest) -> ObservedGuest:
        if not isinstance(guest.config, Known):
            return guest
        return replace(guest, config=Known(change(guest.config.value)))

    return mutate


def _with_options(**values: OptionValue) -> Mutation:
    return _with_config(lambda config: replace(config, options={**config.options, **values}))


def _without_option(key: str) -> Mutation:
    return _with_config(
        lambda config: replace(
            config, options={name: value for name, value in config.options.items() if name != key}
        )
    )


def _resized(size_bytes: int) -> Mutation:
    def change(config: GuestConfig) -> GuestConfig:
        grown = {
            slot: disk if disk.is_cdrom else replace(disk, size_bytes=size_bytes)
            for slot, disk in config.disks.items()
        }
        return replace(config, disks=grown)

    return _with_config(change)


def _with_detached_disk(config: GuestConfig) -> GuestConfig:
    left = {slot: disk for slot, disk in config.disks.items() if slot not in {"scsi1", "mp0"}}
    gone = [disk.volume for slot, disk in config.disks.items() if slot not in left]
    return replace(config, disks=left, unused={f"unused{n}": one for n, one in enumerate(gone)})


def _with_other_bridge(config: GuestConfig) -> GuestConfig:
    changed = {
        slot: replace(nic, properties={**nic.properties, "bridge": "vmbr9"})
        for slot, nic in config.nics.items()
    }
    return replace(config, nics=changed)


def _field(**values: object) -> Mutation:
    return lambda guest: replace(guest, **values)  # type: ignore[arg-type]  # fields


DRIFTS: Sequence[Mutation] = (
    lambda guest: guest,
    _field(power=Power.STOPPED),
    _field(power=Power.RUNNING),
    _field(power=Power.PAUSED),
    _field(node=b.PVE2),
    _field(node=b.PVE3),
    _with_options(cores="7", onboot="0"),
    _with_options(description="somebody rewrote it", protection="1"),
    _without_option("cores"),
    _without_option("memory"),
    _resized(3 * GIB),
    _resized(100 * GIB),
    _with_config(_with_detached_disk),
    _with_config(_with_other_bridge),
    _with_config(lambda config: replace(config, nics={})),
    _with_config(lambda config: replace(config, pending=frozenset({"cores", "memory"}))),
    _field(snapshots=Known(())),
)
OBSTACLES: Sequence[Mutation] = (
    _field(lock="backup"),
    _field(lock="suspended", power=Power.SUSPENDED),
    _field(ha_state="started"),
    _field(ha_state="error", power=Power.STOPPED),
    _field(power=Power.UNKNOWN),
    _field(template=True),
    _field(kind=CT),
    _field(config=Unknown("no answer")),
    _field(snapshots=Unknown("no answer")),
    _field(node=NodeName("pve9")),
    _field(memory_bytes=0, name=""),
    _field(memory_bytes=60 * GIB),
    _with_config(lambda config: replace(config, hardware_id="uuid:of-somebody-else")),
    _with_config(lambda config: replace(config, mark=None)),
    _with_config(
        lambda config: (
            config
            if config.mark is None
            else replace(config, mark=replace(config.mark, cluster=ClusterName("elsewhere")))
        )
    ),
    _with_config(lambda config: replace(config, disks={})),
    _with_config(lambda config: replace(config, options={})),
)


@st.composite
def _existing(
    draw: st.DrawFn, desired: Desired, mutations: Sequence[Mutation]
) -> list[ObservedGuest]:
    """Return some of the desired guests, with random differences and their own VMIDs."""
    found: list[ObservedGuest] = []
    for number, want in enumerate(sorted(desired.guests.values(), key=lambda one: one.name)):
        if draw(st.integers(0, 2)) == 0:
            continue
        vmid = want.vmid if want.vmid is not None else 10100 + number
        guest = converged_guest(want, vmid, choose(draw, b.NODES))
        for mutate in draw(_lists(mutations, 2)):
            guest = mutate(guest)
        found.append(guest)
    return found


@st.composite
def _others(draw: st.DrawFn, guests: Sequence[ObservedGuest]) -> list[ObservedGuest]:
    """Return orphaned, unmanaged and copied guests."""
    found: list[ObservedGuest] = []
    for number in range(draw(st.integers(0, 5))):
        orphan = converged_guest(b.desired_guest("old", number + 1), 10200 + number)
        mutations = (*DRIFTS, *OBSTACLES)
        for mutate in draw(_lists(mutations, 1)):
            orphan = mutate(orphan)
        found.append(orphan)
    if draw(st.booleans()):
        found.append(b.guest(10000, name="stranger", config=b.config(hardware_id="uuid:s")))
    copies = draw(st.booleans())
    if guests and copies:
        copied: ObservedGuest = choose(draw, guests)
        copy = _with_config(lambda config: replace(config, hardware_id="uuid:copy"))(copied)
        found.append(replace(copy, vmid=VmId(10300)))
    return found


@cache
@st.composite
def nodes(draw: st.DrawFn) -> list[ObservedNode]:
    memory = st.sampled_from([8 * GIB, 32 * GIB, 256 * GIB])
    changes: st.SearchStrategy[dict[str, Any]] = st.sampled_from(
        [{}, {}, {}, {}, {"online": False}, {"maintenance": True}, {"memory_bytes": 0}]
    )
    return [
        replace(b.node(name, memory_bytes=draw(memory)), **draw(changes))
        for name in b.NODES
        if draw(st.integers(0, 9)) != 0
    ]


VERBS = st.sampled_from(GUEST_VERBS)
UPID = Upid("UPID:pve1:1:1:1:x:1:root@pam:")


@st.composite
def _action_records(
    draw: st.DrawFn, number: int, want: DesiredGuest, vmid: VmId
) -> list[JournalRecord]:
    """Return the records of an action. It may not have ended yet."""
    verb = draw(VERBS)
    record: Intended = replace(
        b.intended(verb, attempt=number, expects={"seal": "x"} if draw(st.booleans()) else {}),
        subject=want.name,
        service=want.service,
        index=want.index,
        vmid=vmid,
        target=choose(draw, b.NODES),
        hardware_id=f"uuid:{derived_uuid(b.CLUSTER, want.service, want.index, vmid)}",
    )
    records: list[JournalRecord] = [record]
    if draw(st.booleans()):
        records.append(Dispatched(at=b.NOW, action=record.action, attempt=number, upid=UPID))
    if draw(st.integers(0, 3)):
        ending = choose(draw, [*Outcome])
        records.append(
            Finished(at=b.NOW, action=record.action, attempt=number, ending=ending, error="x")
        )
    return records


@st.composite
def journals(
    draw: st.DrawFn, desired: Desired, guests: Sequence[ObservedGuest]
) -> tuple[JournalRecord, ...]:
    vmids = {
        (mark.service, mark.index): guest.vmid
        for guest in guests
        if isinstance(guest.config, Known)
        and (mark := guest.config.value.mark) is not None
        and mark.vmid == guest.vmid
    }
    records: list[JournalRecord] = []
    for number, name in enumerate(sorted(desired.guests)):
        if draw(st.integers(0, 3)) == 0:
            want = desired.guests[name]
            vmid = vmids.get((want.service, want.index), VmId(10400 + number))
            records += draw(_action_records(number, want, vmid))
    return tuple(records)


AGES = st.sampled_from(
    [timedelta(), timedelta(days=1), timedelta(days=2), timedelta(days=7), timedelta(days=90)]
)


@st.composite
def tombstones(draw: st.DrawFn, guests: Sequence[ObservedGuest]) -> tuple[JournalRecord, ...]:
    """Return tombstones of existing guests. Most still match, some are outdated."""
    records: list[JournalRecord] = []
    for guest in guests:
        config = guest.config.value if isinstance(guest.config, Known) else None
        if config is None or config.mark is None or draw(st.integers(0, 2)) == 0:
            continue
        stone = b.tombstone(
            guest.vmid,
            service=config.mark.service,
            index=config.mark.index,
            at=b.NOW - draw(AGES),
            hardware_id=config.hardware_id,
            digest=choose(draw, [config.digest, config.digest, config.digest, "d0"]),
        )
        records.append(stone)
        if draw(st.integers(0, 5)) == 0:
            records.append(b.tombstone_cleared(guest.vmid))
    return tuple(records)


@st.composite
def backups(
    draw: st.DrawFn, guests: Sequence[ObservedGuest]
) -> dict[int, Reading[tuple[ObservedBackup, ...]]]:
    """Return the backups of some guests, or that they are unknown."""
    found: dict[int, Reading[tuple[ObservedBackup, ...]]] = {}
    for guest in guests:
        seen = choose(draw, ["many", "many", "none", "unknown", "unasked"])
        if seen == "unknown":
            found[guest.vmid] = Unknown("no answer")
        elif seen != "unasked":
            count = draw(st.integers(1, 2)) if seen == "many" else 0
            made = [
                b.backup(
                    guest.vmid,
                    taken_at=b.NOW - draw(AGES) + timedelta(minutes=draw(st.integers(-1, 9))),
                    kind=choose(draw, [guest.kind, guest.kind, CT]),
                    verification=choose(draw, [*Verification]),
                )
                for _ in range(count)
            ]
            found[guest.vmid] = Known(tuple(made))
    return found


@st.composite
def undelete_orders(draw: st.DrawFn, guests: Sequence[ObservedGuest]) -> tuple[Order, ...]:
    """Return orders to keep some guests. A few of them have ended."""
    orders: list[Order] = []
    for guest in guests:
        config = guest.config.value if isinstance(guest.config, Known) else None
        if config is None or config.mark is None or draw(st.integers(0, 6)):
            continue
        until = b.NOW + choose(draw, [timedelta(days=1), timedelta()])
        orders.append(b.undelete(config.mark.service, config.mark.index, until=until))
    return tuple(orders)


@st.composite
def _tasks(draw: st.DrawFn, guests: Sequence[ObservedGuest]) -> tuple[ObservedTask, ...]:
    if not guests or draw(st.integers(0, 3)):
        return ()
    vmid = choose(draw, guests).vmid
    return (
        ObservedTask(
            upid=UPID,
            node=b.PVE1,
            verb=choose(draw, ["vzdump", "vncproxy", "qmclone"]),
            vmid=vmid,
            user="root@pam",
            started_at=b.NOW,
            exit_status=choose(draw, ["", "OK"]),
        ),
    )


@cache
@st.composite
def worlds(draw: st.DrawFn) -> World:
    """Return any cluster that can be observed, with all kinds of problems."""
    desired = draw(desired_states())
    ours = draw(_existing(desired, (*DRIFTS, *OBSTACLES)))
    guests = [*ours, *draw(_others(ours)), b.template(), ct_template()]
    observed = b.observed(
        *{guest.vmid: guest for guest in guests}.values(),
        nodes=draw(nodes()),
        with_template=False,
        stores=[one for one in stores() if draw(st.integers(0, 12)) != 0],
        tasks=draw(_tasks(guests)),
        backups=draw(backups(guests)),
    )
    return World(
        desired=desired,
        observed=observed,
        records=(*draw(journals(desired, guests)), *draw(tombstones(guests))),
        orders=draw(undelete_orders(guests)),
    )


@cache
@st.composite
def healthy_worlds(draw: st.DrawFn) -> World:
    """Return a healthy cluster in which some guests are missing or differ."""
    desired = draw(desired_states())
    ours = draw(_existing(desired, DRIFTS))
    observed = b.observed(*ours, b.template(), ct_template(), with_template=False, stores=stores())
    return World(desired=desired, observed=observed)


@st.composite
def converged_worlds(draw: st.DrawFn) -> World:
    """Return a cluster in which every guest matches its manifest."""
    desired = draw(desired_states())
    apart = any(guest.placement.apart_from for guest in desired.guests.values())
    guests = []
    for number, name in enumerate(sorted(desired.guests)):
        want = desired.guests[name]
        allowed = sorted(want.placement.allowed or b.NODES)
        node = (
            b.NODES[sorted(desired.services).index(want.service)]
            if apart
            else choose(draw, allowed)
        )
        if apart:
            want = replace(want, placement=replace(want.placement, allowed=None))
            desired = _replaced(desired, want)
        vmid = want.vmid if want.vmid is not None else 10100 + number
        guests.append(converged_guest(want, vmid, NodeName(node)))
    observed = b.observed(
        *guests, b.template(), ct_template(), with_template=False, stores=stores()
    )
    return World(desired=desired, observed=observed)


def _replaced(desired: Desired, want: DesiredGuest) -> Desired:
    return replace(desired, guests={**desired.guests, want.name: want})
