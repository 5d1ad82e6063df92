"""Judge a site by the simulator's truth and by qlop's notifications, never by its status."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from pvesim.backup import process
from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.ha import rules as ha_rules
from pvesim.qemu.migrate import local_disks, missing_volumes
from pvesim.replication import copies
from tests.faults.power_cuts.site import DATA_LOSS_MAX_S, REPLICAS
from tests.scenarios.invariants import mark_of

Replica = tuple[str, int]

RECOVERED_S = 300.0


@dataclass(frozen=True, slots=True, kw_only=True)
class AtCut:
    """What people knew when a node lost its power."""

    promised: Collection[str]
    """The services with ``survive``."""
    warned: Collection[Replica]
    """The guests with an open notification about their promise."""
    was_watched: bool
    """Whether qlop ran. Otherwise only the monitoring of qlop itself can alert."""


def replica_of(guest: Guest) -> Replica | None:
    mark = mark_of(guest.config.get("description", ""))
    return (mark[2], int(mark[3])) if mark and int(mark[4]) == guest.vmid else None


def guests_of(world: World, replica: Replica) -> list[Guest]:
    return [guest for guest in world.guests.values() if replica_of(guest) == replica]


def running(world: World, replica: Replica) -> list[Guest]:
    return [one for one in guests_of(world, replica) if one.is_running and not process.waits(one)]


def without_data(world: World) -> Iterator[str]:
    for one in world.truth.failovers:
        if one.missing:
            yield f"without its data: HA moved {one.vmid} to {one.target}, lacking {one.missing}"
    for guest in world.guests.values():
        if not guest.lock and (missing := missing_volumes(world, guest)):
            yield f"without its data: {guest.vmid} is on {guest.node}, lacking {missing}"


def running_twice(world: World) -> Iterator[str]:
    for _, vmid in world.truth.ran_twice:
        yield f"running twice: {vmid} on two nodes"
    for replica in REPLICAS:
        if len(found := running(world, replica)) > 1:
            yield f"running twice: {replica} as {[guest.vmid for guest in found]}"


def silent_loss(world: World, first: int, known: AtCut) -> Iterator[str]:
    """Judge the failovers from the number ``first`` on."""
    for one in world.truth.failovers[first:]:
        replica = replica_of(world.guests[one.vmid]) if one.vmid in world.guests else None
        is_owed = replica is not None and replica[0] in known.promised and known.was_watched
        if is_owed and one.lost_s > DATA_LOSS_MAX_S and replica not in known.warned:
            yield f"silent loss: {one.vmid} lost {one.lost_s:.0f} s on {one.target}"


def gaps(world: World, promised: Collection[str]) -> Iterator[str]:
    """Yield why a guest is down, would not survive, or is in HA although it should not be."""
    for replica in REPLICAS:
        found = running(world, replica)
        if len(found) != 1:
            yield f"{replica} has {len(found)} running guests"
            continue
        for guest in guests_of(world, replica):
            if guest is found[0] and replica[0] in promised:
                yield from (f"{guest.vmid} {gap}" for gap in _gaps_of(world, guest))
            elif world.ha.of(guest.vmid) or copies.of_guest(world, guest.vmid):
                yield f"{guest.vmid} is still in HA or replicated"


def _gaps_of(world: World, guest: Guest) -> Iterator[str]:
    service = world.ha.of(guest.vmid)
    if service is None or (service.state, service.request) != ("started", "started"):
        yield f"is not started by HA: {service and service.state}"
        return
    if guest.lock:
        yield f"is locked ({guest.lock})"
    allowed = set(world.nodes)
    for rule in ha_rules.rules_for(world, service.sid, "node-affinity"):
        if rule.get("strict") == "1":
            allowed &= ha_rules.priorities(rule).keys()
    if not allowed - {guest.node}:
        yield "has no other node"
    for job in copies.of_guest(world, guest.vmid):
        if job.fail_count or job.removal:
            yield f"has the job {job.id} to {job.target}: {job.error[:60] or 'is being removed'}"
    yield from _old_copies(world, guest, allowed - {guest.node})


def _old_copies(world: World, guest: Guest, nodes: set[str]) -> Iterator[str]:
    for node in sorted(nodes):
        for _, volume in local_disks(world, guest):
            copy = world.volumes.get((volume.volid, node))
            is_fresh = copy is not None and world.now - copy.written_until <= DATA_LOSS_MAX_S
            if not is_fresh and "cloudinit" not in volume.name:
                yield f"has no fresh copy of {volume.name} on {node}"
