"""Return the free memory of nodes and the free space of storages, after the planned actions."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from copy import copy
from dataclasses import replace
from functools import cached_property

from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.guest import node_device
from qlop.model.guest.guest import Power
from qlop.model.guest.start_needs import StartNeeds
from qlop.model.history.records import History
from qlop.model.ids import NodeName, PoolId, ServiceName, StorageId, VmId
from qlop.model.observed.account import TokenRights
from qlop.model.observed.move_facts import StorageOption
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.node_offers import Cpu, ResourceMapping, Site
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Absent, Known, Reading
from qlop.model.subject import SubjectKind
from qlop.rules.ownership.ownership import Ownership


class Capacity:
    """The memory and space that the guests of one plan use."""

    def __init__(
        self,
        desired: Desired,
        observed: Observed,
        ownership: Ownership,
        arriving: Mapping[VmId, NodeName] | None = None,
    ) -> None:
        self.arriving = dict(arriving or {})
        """The nodes to which new clones still move. They count as guests of these nodes."""
        self._desired = desired
        self.observed = observed
        self._memory: Counter[NodeName] = Counter()
        self._space: Counter[str] = Counter()
        self.suspended: frozenset[NodeName] = frozenset()
        """Suspended nodes, which get no guests."""
        self.drained: frozenset[NodeName] = frozenset()
        """Nodes that must have no guests."""
        self.emptied_nodes: frozenset[NodeName] = frozenset()
        """Nodes from which PVE is moving the guests away."""
        self.declared_pools = frozenset(
            PoolId(want.subject.name)
            for want in desired.cluster.objects
            if want.subject.kind is SubjectKind.POOL
        )
        """Pools that qlop adds if they do not exist."""
        self.for_failover: Mapping[NodeName, int] = {}
        """The memory that must stay free for the guests of a failed node."""
        self.was_used = False
        """Whether the plan depends on free memory or space."""
        self._needs_site = False
        self._needs_rights = False
        self._needs_cpus = False
        self._needs_options = False
        self._files = frozenset[str]()
        self._mapping_kinds = frozenset[str]()
        self.start_needs: dict[VmId, StartNeeds] = {}
        """The needs of the guests that a move has asked about."""
        self.manifests: dict[VmId, DesiredGuest] = {}
        """The manifests of the guests in use and of their successors."""
        self._services: defaultdict[NodeName, Counter[ServiceName]] = defaultdict(Counter)
        self._apart = _apart(desired)
        wanted = {want.replica: want for want in desired.guests.values()}
        managed = [*ownership.owned.items(), *ownership.successors.items()]
        replicas = {guest.vmid: replica for replica, guest in managed}
        for guest in observed.guests.values():
            if guest.template:
                continue
            replica = replicas.get(guest.vmid)
            want = wanted.get(replica) if replica is not None else None
            if want is not None:
                self.manifests[guest.vmid] = want
            self._memory[self.node_of(guest)] += promised_bytes(guest, want)
            if replica is not None:
                self._services[self.node_of(guest)][replica[0]] += 1

    def node_of(self, guest: ObservedGuest) -> NodeName:
        """Return the node on which a guest is counted."""
        return self.arriving.get(guest.vmid, guest.node)

    @cached_property
    def for_failures(self) -> Capacity:
        """Return the same guests with the rarely read offers of the nodes. It asks for nothing."""
        view = copy(self)
        view.observed = self.observed.with_offers()
        return view

    def node(self, name: NodeName) -> ObservedNode:
        """Return a node as observed. A missing node counts as offline."""
        return self.observed.nodes.get(name) or ObservedNode(name=name, online=False)

    def site(self, file: str = "") -> Site | None:
        """Return the bridges, pools and files of the nodes, None if they were not read yet.

        They are then read before the plan is carried out, together with ``file``.
        """
        self._needs_site = True
        site, sought = self.observed.site, self.observed.sought_files
        if file:
            self._files |= {file}
            if site is not None and sought is not None and file not in sought:
                return replace(site, files={})
        return site

    def cpu(self, node: NodeName, *, ask: bool) -> Cpu | None:
        """Return the processors of a node, None if they were not read. With ``ask`` they are."""
        self._needs_cpus |= ask
        site = self.site() if ask else self.observed.site
        return (site and site.cpus.get(node)) or self.observed.offers.site.cpus.get(node)

    def token_rights(self) -> TokenRights | None:
        """Return the privileges of the token, None if they were not read. They are then read."""
        self._needs_rights = True
        return self.observed.token_rights

    def storage_options(self, storage: StorageId) -> frozenset[StorageOption] | None:
        """Return the enabled settings of a storage, None if they were not read. They are then read."""
        found = self.observed.storage_options.get(storage)
        self._needs_options |= found is None
        return found

    def read_storage_options(self) -> None:
        """Have the settings of the storages read again before the plan is carried out."""
        self._needs_options = True

    def needs_pool(self, pool: str | None) -> bool:
        """Return whether the token can create a guest only by naming its pool."""
        rights = self.token_rights() if pool is not None else None
        return rights is not None and rights.only_in(pool)

    def permitted(self, params: Mapping[str, str], pool: str | None) -> Mapping[str, str]:
        """Return the parameters of a creation or restore as the token may send them.

        For tags, PVE ignores the pool of a new guest (``assert_tag_permissions``).
        """
        if pool is None or not self.needs_pool(pool):
            return params
        return {key: value for key, value in params.items() if key != "tags"} | {"pool": pool}

    def mapping(self, device: node_device.Device) -> Reading[ResourceMapping] | None:
        """Return a resource mapping, None if it was not read. It is then read."""
        self._mapping_kinds |= {device.kind}
        found = self.observed.mappings.get(device.kind)
        if not isinstance(found, Known):
            return found
        return Known(found.value[device.name]) if device.name in found.value else Absent()

    def device_users(self, node: NodeName, device: node_device.Device) -> list[str]:
        """Return the guests that run with a device on a node, or will. One name for each use."""
        users: list[str] = []
        for name, count in sorted(self._services[node].items()):
            service = self._desired.services.get(name)
            want = self._desired.guests.get(service.guests[0]) if service else None
            users += [f"service {name}"] * count * promised_devices(want)[device]
        for vmid, guest in sorted(self.observed.guests.items()):
            if guest.node == node and guest.power is not Power.STOPPED:
                more = used_devices(guest) - promised_devices(self.manifests.get(vmid))
                users += [f"guest {vmid}"] * more[device]
        return users

    def questions(self) -> Questions:
        """Return what must be read before the plan is carried out."""
        return Questions(
            site=self._needs_site,
            files=self._files,
            token_rights=self._needs_rights,
            mappings=self._mapping_kinds,
            cpus=self._needs_cpus,
            storage_options=self._needs_options,
        )

    def add_guest(self, node: NodeName, service: ServiceName, memory_bytes: int) -> None:
        """Reserve the memory of a guest that will be on ``node``."""
        self._memory[node] += memory_bytes
        self._services[node][service] += 1

    def reserve_memory(self, node: NodeName, memory_bytes: int) -> None:
        """Reserve memory on a node. A negative size releases it."""
        self._memory[node] += memory_bytes

    def move_guest_away(self, node: NodeName, service: ServiceName) -> None:
        """Count a guest as no longer on ``node``.

        Its memory stays reserved, because the migration may take an hour or fail.
        """
        self._services[node][service] -= 1

    def remove_guest(self, node: NodeName, service: ServiceName, memory_bytes: int) -> None:
        """Release the memory of a guest that stops before its successor starts."""
        self.move_guest_away(node, service)
        self._memory[node] -= memory_bytes

    def reserve_space(self, storage: ObservedStorage, size_bytes: int) -> None:
        """Reserve space on a storage."""
        self._space[queue_of(storage)] += size_bytes

    def memory_free(self, node: NodeName) -> int:
        """Return the memory that new guests may still use on a node."""
        self.was_used = True
        return self.memory_usable(node) - self._memory[node] - self.for_failover.get(node, 0)

    def memory_usable(self, node: NodeName) -> int:
        """Return the memory that all guests together may use on a node, 0 if it is unknown."""
        policy, total = self._desired.cluster.policy, self.node(node).memory_bytes
        return int(total * (1 - policy.memory_reserve_share) * policy.memory_overcommit)

    def memory_reserved(self, node: NodeName) -> int:
        """Return the memory that is reserved on a node so far."""
        return self._memory[node]

    def storage_free(self, storage: ObservedStorage) -> int:
        """Return the space that new disks may still use on a storage."""
        self.was_used = True
        reserve = self._desired.cluster.policy.storage_reserve_share * storage.total_bytes
        return int(storage.free_bytes - reserve) - self._space[queue_of(storage)]

    def storage_unused(self, storage: ObservedStorage) -> int:
        """Return the space that PVE would give to an existing disk. It includes the reserve."""
        self.was_used = True
        return storage.free_bytes

    def apart_from(self, service: ServiceName) -> frozenset[ServiceName]:
        """Return the services that must not share a node with ``service``."""
        return self._apart.get(service, frozenset())

    def services(self, node: NodeName) -> Mapping[ServiceName, int]:
        """Return how many guests of each service are or will be on a node."""
        return self._services[node]


def _apart(desired: Desired) -> Mapping[ServiceName, frozenset[ServiceName]]:
    """Return for each service the services that must not share a node with it.

    One of the two manifests is enough to keep both apart.
    """
    apart: dict[ServiceName, frozenset[ServiceName]] = defaultdict(frozenset)
    for want in desired.guests.values():
        for other in want.placement.apart_from:
            apart[want.service] |= {other}
            apart[other] |= {want.service}
    return apart


def arriving_clones(observed: Observed, history: History) -> Mapping[VmId, NodeName]:
    """Return the chosen nodes of the clones that have never run, and are still where they began."""
    found: dict[VmId, NodeName] = {}
    for reserved in history.reservations.values():
        guest = observed.guests.get(reserved.vmid)
        if reserved.moves_to is None or guest is None or guest.node != reserved.node:
            continue
        has_run = reserved.ran or not history.never_ran(guest.vmid)
        if reserved.made and guest.power is Power.STOPPED and not has_run:
            found[guest.vmid] = reserved.moves_to
    return found


def promised_bytes(guest: ObservedGuest, want: DesiredGuest | None) -> int:
    """Return the memory that a guest uses, or will use when it matches its manifest."""
    if want is not None and want.power is Power.RUNNING:
        return max(guest.memory_bytes, want.memory_bytes)
    return 0 if guest.power is Power.STOPPED else guest.memory_bytes


def promised_devices(want: DesiredGuest | None) -> Counter[node_device.Device]:
    """Return the devices that a guest has for itself when it matches its manifest."""
    will_run = want is not None and want.power is Power.RUNNING
    return node_device.exclusive(want.options if want and will_run else {})


def used_devices(guest: ObservedGuest) -> Counter[node_device.Device]:
    """Return the devices that a guest has for itself while it runs."""
    config = guest.config
    return node_device.exclusive(config.value.options if isinstance(config, Known) else {})


def queue_of(storage: ObservedStorage) -> str:
    """Return the queue for actions that create disks on a storage.

    PVE has one lock for a shared storage, and one lock for each node of a local storage
    (``PVE::Storage::Plugin::cluster_lock_storage``).
    """
    return f"storage:{storage.storage}" + ("" if storage.shared else f"@{storage.node}")


def storage_on(observed: Observed, storage: StorageId, node: NodeName) -> ObservedStorage | None:
    """Return the state of a storage on a node, None if it is not active there."""
    found = observed.storages.get((storage, node))
    return found if found is not None and found.active else None
