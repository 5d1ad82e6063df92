"""Generate desired states."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import time, timedelta
from functools import cache

from hypothesis import strategies as st

from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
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
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.ids import GuestName, NodeName, ServiceName, StorageId, VmId
from qlop.model.times.schedule import parse_schedule
from qlop.model.times.windows import CalendarWindow
from qlop.model.units import GIB, MIB
from tests import builders as b
from tests.strategies.choices import choose, subsets

VM, CT = GuestKind.VM, GuestKind.CONTAINER
THICK = StorageId("lvm")
CT_TEMPLATE = VmId(9100)
SERVICES = ("app", "db", "mq", "web")
NAMES = st.sampled_from(SERVICES)
HOURLY = parse_schedule("hourly")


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
