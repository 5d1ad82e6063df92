"""Make desired states of any size, and simulated clusters that match them."""

import asyncio
from collections.abc import Iterator
from dataclasses import replace

from pvesim.cluster import Cluster
from pvesim.cluster_spec import (
    LOCAL,
    LOCAL_LVM,
    NAS,
    PBS,
    AclSpec,
    ClusterSpec,
    GuestSpec,
    NodeSpec,
    UserSpec,
    root,
)
from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.observer.observer import Observer
from qlop.cycle.planner import planner
from qlop.manifest.load import load
from qlop.model.action.action import CreateGuest
from qlop.model.cluster.privileges import READ_ONLY
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import History
from qlop.model.plan.plan import Plan, PlanInput
from qlop.reporting.telemetry.clock import SystemClock
from tests.simulated.api import InProcessApi

REPLICAS = 3
GUESTS_PER_NODE = 150
"""More than usual, so that 10,000 guests fit on 67 nodes."""
FIRST_VMID = 10_000
_VM = {
    "cores": "2",
    "memory": "2048",
    "ostype": "l26",
    "agent": "1",
    "scsihw": "virtio-scsi-single",
    "scsi0": "local-lvm:2",
    "net0": "virtio,bridge=vmbr0",
    "tags": "bench",
}


def node_count(guests: int) -> int:
    """Return the number of nodes for this many guests."""
    return max(3, -(-guests // GUESTS_PER_NODE))


def manifests(guests: int) -> SourceTree:
    """Return manifests that want ``guests`` guests, three to a service."""
    names = [f"pve{number + 1}" for number in range(node_count(guests))]
    files = [SourceFile(path="cluster.yaml", content=_cluster(names, guests), size_bytes=0)]
    files += [
        SourceFile(path=f"services/{number // 100}/s{number}.yaml", content=text, size_bytes=0)
        for number, text in enumerate(_services(guests))
    ]
    sized = tuple(
        SourceFile(path=one.path, content=one.content, size_bytes=len(one.content))
        for one in files
    )
    return SourceTree(root="bench", files=sized)


def desired(guests: int) -> Desired:
    """Return the desired state of ``manifests``."""
    found = load(manifests(guests))
    assert found.desired is not None, found.findings[:3]
    return found.desired


def converged_spec(guests: int) -> ClusterSpec:
    """Return a cluster that matches ``desired(guests)``, built from qlop's own plan."""
    wanted = desired(guests)
    plan = asyncio.run(_plan(wanted, guests))
    there = [
        GuestSpec(
            vmid=int(planned.action.vmid),
            node=planned.action.node,
            kind=planned.action.kind.value,
            running=True,
            config=dict(planned.action.params),
            used_gib=1.0,
        )
        for planned in plan.actions
        if isinstance(planned.action, CreateGuest)
    ]
    assert len(there) == guests, (len(there), next(iter(plan.verdicts.values())))
    assert all(one.kind == GuestKind.VM.value for one in there)
    return ClusterSpec(
        name="bench",
        nodes=_nodes(guests),
        storages=(LOCAL, LOCAL_LVM, NAS),
        guests=there,
        users=(root(),),
    )


def unmanaged_spec(guests: int) -> ClusterSpec:
    """Return a cluster with ``guests`` running VMs that qlop does not know yet."""
    nodes = _nodes(guests)
    there = [
        GuestSpec(
            vmid=FIRST_VMID + number,
            node=nodes[number % len(nodes)].name,
            running=True,
            config={"name": f"vm-{FIRST_VMID + number}", **_VM},
        )
        for number in range(guests)
    ]
    return ClusterSpec(
        name="bench", nodes=nodes, storages=(LOCAL, LOCAL_LVM, NAS), guests=there, users=(root(),)
    )


READER = "reader@pve!status"
READER_SECRET = "33333333-4444-5555-6666-777777777777"  # noqa: S105 - of a simulated cluster


def spec_with_reader(guests: int) -> ClusterSpec:
    """Return ``unmanaged_spec`` with a backup server, and a token as of ``setup --read-only``."""
    spec, (user, _, token) = unmanaged_spec(guests), READER.partition("!")
    return replace(
        spec,
        storages=(LOCAL, LOCAL_LVM, *(replace(one, total_gib=10**6) for one in (NAS, PBS))),
        users=(*spec.users, UserSpec(userid=user, tokens={token: READER_SECRET})),
        roles={"Reader": READ_ONLY.privileges},
        acl=(AclSpec(path="/", who=user, role="Reader"),),
    )


TAG, TAGGED = "night", 50


def spec_with_tag(guests: int) -> ClusterSpec:
    """Return ``spec_with_reader``, in which the last 50 guests have ``TAG`` and 20 GiB of data."""
    spec = spec_with_reader(guests)
    options = {"tags": f"bench;{TAG}", "scsi0": "local-lvm:20"}
    tagged = [
        replace(guest, config={**guest.config, **options}, used_gib=20)
        for guest in spec.guests[-TAGGED:]
    ]
    return replace(spec, guests=[*spec.guests[:-TAGGED], *tagged])


def in_force(wanted: Desired) -> ActiveManifests:
    """Return a desired state as the controller holds it."""
    return ActiveManifests(desired=wanted, findings=(), is_current=True)


CONFIRMED = History(is_gap_confirmed=True)
"""A new journal in which a person has confirmed that no guest is missing."""


async def _plan(wanted: Desired, guests: int) -> Plan:
    clock = SystemClock()
    empty = ClusterSpec(
        name="bench", nodes=_nodes(guests), storages=(LOCAL, LOCAL_LVM, NAS), users=(root(),)
    )
    start = clock.now().timestamp()
    cluster = Cluster(empty, now=start - 60)
    cluster.advance(start)
    observer = Observer(InProcessApi(cluster, clock), clock)
    reads = WantedReads(cluster=wanted.cluster.name, snapshots_of=frozenset())
    plan = planner.plan(
        PlanInput(
            desired=wanted,
            observed=await observer.observe(reads),
            history=CONFIRMED,
            now=clock.now(),
        )
    )
    # Free VMIDs are known only after the reads that the first plan asks for.
    observed = await observer.observe(replace(reads, questions=plan.questions))
    return planner.plan(
        PlanInput(desired=wanted, observed=observed, history=CONFIRMED, now=clock.now())
    )


def _nodes(guests: int) -> tuple[NodeSpec, ...]:
    return tuple(
        NodeSpec(name=f"pve{number + 1}", cores=64, memory_gib=1024)
        for number in range(node_count(guests))
    )


def _cluster(names: list[str], guests: int) -> bytes:
    return f"""\
apiVersion: qlop/v1
kind: Cluster
metadata: {{name: bench}}
spec:
  nodes: [{", ".join(names)}]
  storages: [local, local-lvm, nas]
  vmidRange: 10000-{10000 + guests + 1000}
  interval: 30s
""".encode()


def _services(guests: int) -> Iterator[bytes]:
    for number in range(-(-guests // REPLICAS)):
        replicas = min(REPLICAS, guests - number * REPLICAS)
        yield f"""\
apiVersion: qlop/v1
kind: Service
metadata: {{name: s{number}}}
spec:
  type: vm
  replicas: {replicas}
  source: {{empty: true}}
  cpu: {{cores: 2, type: x86-64-v2-AES}}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {{slot: scsi0, storage: local-lvm, size: 8GiB, discard: true, ssd: true}}
  networks:
    - {{bridge: vmbr0, model: virtio, firewall: true}}
  tags: [bench, s{number}]
  description: Service {number} of the benchmark
""".encode()
