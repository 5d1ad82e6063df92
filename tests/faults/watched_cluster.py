"""A small simulated cluster that records all changes.

It has the managed guest of a test, a running VM and a running container that qlop does not manage,
and a VM and a container with a copied owner mark.
"""

from dataclasses import dataclass, field, replace
from typing import override

from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec, GuestSpec, hospital
from pvesim.core.call import Call
from pvesim.core.state import Guest
from pvesim.messages import SimRequest, SimResponse
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import OwnerMark, derived_mac, derived_uuid, mark_text, parse_mark
from qlop.model.ids import ClusterName, ServiceName, VmId
from qlop.ports import Json, PveCall
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import BEGAN, VirtualClock

CLUSTER, SERVICE = ClusterName("hospital"), ServiceName("web")
VMID = VmId(10_000)
VMIDS = range(10_000, 10_010)
"""The VMIDs that the managed guest can get."""
UNMANAGED = (500, 501, 777, 778)
"""Guests of other people, and copies of guests whose service was removed."""
_OLD = ServiceName("old")
CONTAINER_TEMPLATE = 9100


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A call that changed something, or started a task."""

    at: float
    route: str
    path: str
    vmids: frozenset[int]
    notes: str
    upid: str


class WatchedCluster(Cluster):
    """A simulated cluster that records all changes."""

    def __init__(self, spec: ClusterSpec, *, seed: int, now: float) -> None:
        super().__init__(spec, seed=seed, now=now)
        self.changes: list[Change] = []
        self.overlaps: list[str] = []
        """Changes of a guest during a task of an earlier change."""

    @override
    def _run(self, call: Call, request: SimRequest) -> SimResponse:
        response = super()._run(call, request)
        if request.method != "GET":
            upid = response.data if isinstance(response.data, str) else ""
            vmids = _vmids(call)
            running = [one for one in self.changes if one.vmids & vmids and not self.exit_of(one)]
            self.overlaps += [f"{one.path} and {request.path}" for one in running]
            self.changes.append(
                Change(
                    at=self.now,
                    route=f"{request.method} {call.route.template}",
                    path=request.path,
                    vmids=vmids,
                    notes=str(call.params.get("description", "")),
                    upid=upid if upid.startswith("UPID:") else "",
                )
            )
        return response

    def exit_of(self, change: Change) -> str:
        """Return the result of a change: ``OK`` without a task, empty while the task runs."""
        if not change.upid:
            return "OK"
        return self.world.tasks[change.upid].exit or ""

    def is_done(self, change: Change) -> bool:
        """Return whether a change was successful."""
        end = self.exit_of(change)
        return end == "OK" or end.startswith("WARNINGS")

    def ours(self) -> list[Guest]:
        """Return the guests of our service."""
        return [guest for guest in self.world.guests.values() if self._is_ours(guest)]

    def _is_ours(self, guest: Guest) -> bool:
        mark = parse_mark(guest.config.get("description", ""))
        named = guest.config.get("name", guest.config.get("hostname", "")) == SERVICE
        return guest.vmid not in UNMANAGED and (named or mark is not None)

    def unmanaged(self) -> dict[int, str]:
        """Return the configuration files of guests that must not change."""
        return {vmid: self.world.guests[vmid].text() for vmid in UNMANAGED}


def _vmids(call: Call) -> frozenset[int]:
    """Return all guests that a call changes. A cloned template is not one of them."""
    words = [str(call.params.get(name, "")) for name in ("newid", "vms")]
    if not call.route.template.endswith("/clone"):
        words.append(str(call.params.get("vmid", "")))
    return frozenset(int(word) for text in words for word in text.split(",") if word)


def build_cluster(*, seed: int) -> WatchedCluster:
    """Return the cluster at the start."""
    base = hospital()
    spec = replace(
        base,
        guests=(*base.guests, *_unmanaged_guests(), _container_template()),
        pools=("ward",),
        storages=with_containers_on_nas(base).storages,
    )
    began = BEGAN.timestamp()
    cluster = WatchedCluster(spec, seed=seed, now=began - 60)
    cluster.advance(began)
    return cluster


def with_containers_on_nas(spec: ClusterSpec) -> ClusterSpec:
    """Return the cluster with a second storage for the volumes of containers."""
    storages = (
        replace(one, content=(*one.content, "rootdir")) if one.name == "nas" else one
        for one in spec.storages
    )
    return replace(spec, storages=tuple(storages))


def our_mark(kind: GuestKind, service: ServiceName = SERVICE) -> str:
    """Return the owner mark of a managed guest."""
    place = (CLUSTER, service, 1, VMID)
    hardware_id = (
        f"uuid:{derived_uuid(*place)}"
        if kind is GuestKind.VM
        else f"mac:{derived_mac(*place, 'net0').lower()}"
    )
    return mark_text(
        OwnerMark(cluster=CLUSTER, service=service, index=1, vmid=VMID, hardware_id=hardware_id)
    )


def _unmanaged_guests() -> tuple[GuestSpec, ...]:
    return (
        GuestSpec(vmid=500, node="pve1", running=True, config=_vm("billing", "")),
        GuestSpec(vmid=501, node="pve1", kind="lxc", running=True, config=_ct("dns", "")),
        GuestSpec(vmid=777, node="pve1", config=_vm("old", our_mark(GuestKind.VM, _OLD))),
        GuestSpec(
            vmid=778,
            node="pve1",
            kind="lxc",
            config=_ct("old", our_mark(GuestKind.CONTAINER, _OLD)),
        ),
    )


def _vm(name: str, description: str) -> dict[str, str]:
    config = {"name": name, "memory": "512", "scsi0": "nas:1,format=qcow2", "onboot": "1"}
    return config | ({"description": description} if description else {})


def _ct(name: str, description: str) -> dict[str, str]:
    config = {
        "hostname": name,
        "memory": "256",
        "ostype": "debian",
        "unprivileged": "1",
        "rootfs": "local-lvm:1",
        "net0": "name=eth0,bridge=vmbr0,ip=dhcp",
        "onboot": "1",
    }
    return config | ({"description": description} if description else {})


def _container_template() -> GuestSpec:
    config = _ct("debian-12-ct", "") | {"template": "1", "onboot": "0"}
    return GuestSpec(vmid=CONTAINER_TEMPLATE, node="pve1", kind="lxc", config=config)


@dataclass(slots=True)
class WatchedApi:
    """An API that records changes without a quorum."""

    cluster: WatchedCluster
    inner: InProcessApi = field(init=False)
    prober: SimProber = field(init=False)
    seen_quorate: bool = True
    sent_without_quorum: list[str] = field(default_factory=list)
    """Changes that were sent after an observation without quorum."""

    def __post_init__(self) -> None:
        self.inner = InProcessApi(self.cluster, VirtualClock())
        self.prober = SimProber(self.cluster, VirtualClock())

    async def call(self, call: PveCall) -> Json:
        if call.is_mutation and not self.seen_quorate:
            self.sent_without_quorum.append(f"{call.method.value} {call.path}")
        answer = await self.inner.call(call)
        if call.route == "/cluster/status" and isinstance(answer, list):
            rows = [row for row in answer if isinstance(row, dict)]
            self.seen_quorate = any(row.get("quorate") == 1 for row in rows)
        return answer
