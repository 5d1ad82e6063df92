"""Capacity: no part of a plan uses more memory or space than a node or storage has."""

from collections import Counter
from collections.abc import Iterator

from qlop.model.action.action import CloneGuest, CreateGuest, GuestAction, MigrateGuest
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.units import GIB
from tests.laws.support.owners import is_ours
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.desired import THICK
from tests.strategies.worlds import World, worlds


def promised(guest: ObservedGuest, world: World) -> int:
    """Return the memory that a guest uses now, or will use in its desired state."""
    if guest.template:
        return 0
    want_bytes = 0
    if isinstance(guest.config, Known) and is_ours(guest, world):
        mark = guest.config.value.mark
        assert mark is not None
        for want in world.desired.guests.values():
            if (want.service, want.index) == (mark.service, mark.index):
                if want.power is not Power.RUNNING:
                    break
                want_bytes = want.memory_bytes
                return max(guest.memory_bytes, want_bytes)
    return 0 if guest.power is Power.STOPPED else guest.memory_bytes


def arrivals(world: PlannedWorld) -> Iterator[tuple[GuestAction, NodeName, int]]:
    """Yield the memory that each action of the plan needs on its target node."""
    for planned in world.plan.on_guests:
        action = planned.action
        want = world.desired.guests.get(action.subject)
        match action:
            case CreateGuest(node=node) | CloneGuest(target=node):
                assert want is not None
                running = want.power is Power.RUNNING
                yield action, node, want.memory_bytes if running else 0
            case MigrateGuest(target=node, vmid=vmid):
                yield action, node, promised(world.observed.guests[vmid], world)
            case _:
                pass


@for_all(worlds())
def test_no_prefix_of_plan_uses_more_memory_than_a_node_has(world: PlannedWorld) -> None:
    """A migrated guest also counts on its old node: the migration may take long, or fail."""
    policy = world.desired.cluster.policy
    booked: Counter[NodeName] = Counter()
    for guest in world.observed.guests.values():
        booked[guest.node] += promised(guest, world)
    for in_flight in world.source.history.inflight.values():
        want = world.desired.guests.get(in_flight.intended.subject)
        vmid = in_flight.intended.vmid
        if want is not None and vmid not in world.observed.guests and want.power is Power.RUNNING:
            booked[in_flight.intended.target] += want.memory_bytes

    for action, node, memory in arrivals(world):
        booked[node] += memory
        have = world.observed.nodes[node].memory_bytes
        usable = have * (1 - policy.memory_reserve_share) * policy.memory_overcommit
        assert memory == 0 or booked[node] <= usable, action


def written(action: GuestAction, world: World) -> dict[StorageId, int]:
    """Return the space that an action needs on thick storages, or for copies."""
    sizes: Counter[StorageId] = Counter()
    want = world.desired.guests.get(action.subject)
    match action:
        case CreateGuest():
            assert want is not None
            for disk in want.disks:
                if disk.storage == THICK:
                    sizes[THICK] += disk.size_bytes or 0
        case CloneGuest(full=True, storage=storage, source=source):
            sizes[storage or _storage_of(world, source)] += 3 * GIB
        case MigrateGuest(vmid=vmid, node=node):
            config = world.observed.guests[vmid].config
            assert isinstance(config, Known)
            for stored in config.value.disks.values():
                store = world.observed.storages.get((stored.storage or StorageId(""), node))
                if store is not None and not store.shared and not stored.is_cdrom:
                    sizes[store.storage] += stored.size_bytes or 0
        case _:
            pass
    return sizes


def _storage_of(world: World, template: VmId) -> StorageId:
    config = world.observed.guests[template].config
    assert isinstance(config, Known)
    (disk,) = config.value.disks.values()
    assert disk.storage is not None
    return disk.storage


def _room(store: ObservedStorage, world: World) -> float:
    reserve = world.desired.cluster.policy.storage_reserve_share * store.total_bytes
    return store.free_bytes - reserve


@for_all(worlds())
def test_no_prefix_of_plan_uses_more_space_than_a_storage_has(world: PlannedWorld) -> None:
    taken: Counter[tuple[StorageId, NodeName | None]] = Counter()
    for action, node, _ in arrivals(world):
        for storage, size in written(action, world).items():
            store = world.observed.storages[storage, node]
            place = (storage, None if store.shared else node)
            taken[place] += size
            assert taken[place] <= _room(store, world), action
