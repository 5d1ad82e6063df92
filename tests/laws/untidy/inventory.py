"""Describe a site by what pvesim holds, in terms that do not change with a VMID."""

from collections.abc import Iterator

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.replication import copies
from tests.laws.untidy.witness import mac_of, name_of

Inventory = dict[str, dict[str, object]]


def take(world: World) -> Inventory:
    """Return the facts about each guest, by its name."""
    return {name_of(guest): _facts(world, guest) for guest in world.guests.values()}


def differences(before: Inventory, world: World) -> Iterator[str]:
    """Yield each way in which the site is not as before."""
    for name, facts in before.items():
        guests = [guest for guest in world.guests.values() if name_of(guest) == name]
        if len(guests) != 1:
            yield f"{name} has the VMIDs {[guest.vmid for guest in guests]}"
            continue
        for fact, value in _facts(world, guests[0]).items():
            if value != facts[fact]:
                yield f"{fact} of {name}: {value}, and was {facts[fact]}"
    for guest in world.guests.values():
        if name_of(guest) not in before:
            yield f"guest {guest.vmid} is left over"
    for job in world.replications.values():
        if job.vmid not in world.guests or job.error:
            yield f"replication {job.id} does not work: {job.error or 'its guest is gone'}"
    yield from _leftover_disks(world)
    yield from _leftover_references(world)


def _facts(world: World, guest: Guest) -> dict[str, object]:
    service = world.ha.of(guest.vmid)
    replication = [
        (job.target, job.options.get("schedule", "*/15"), job.options.get("disable", "0"))
        for job in copies.of_guest(world, guest.vmid)
    ]
    rules = [rule for rule in world.ha.rules.values() if guest.vmid in _ruled(rule)]
    acl = [entry for entry in world.access.acl if entry.path == f"/vms/{guest.vmid}"]
    return {
        "node": guest.node,
        "MAC": mac_of(guest),
        "memory": guest.config["memory"],
        "onboot": guest.config.get("onboot", "0"),
        "protection": guest.config.get("protection", "0"),
        "lock": guest.lock,
        "HA state": service.request if service else None,
        "HA rules": sorted(sorted(rule["nodes"].split(",")) for rule in rules),
        "replication": sorted(replication),
        "backup jobs": [name for name, job in world.jobs.items() if guest.vmid in _saved(job)],
        "permissions": sorted((entry.who, entry.role) for entry in acl),
        "pool": world.access.vm_pool.get(guest.vmid),
    }


def _ruled(rule: dict[str, str]) -> list[int]:
    return [int(resource.partition(":")[2]) for resource in rule["resources"].split(",")]


def _saved(job: dict[str, str]) -> list[int]:
    return [int(vmid) for vmid in job.get("vmid", "").split(",") if vmid]


def _leftover_disks(world: World) -> Iterator[str]:
    for volume in world.volumes.values():
        if volume.content not in {"images", "rootdir"}:
            continue
        guest = world.guests.get(volume.vmid)
        places = []
        if guest is not None and volume.volid in guest.text():
            places = ["", guest.node, *(job.target for job in copies.of_guest(world, guest.vmid))]
        if volume.node not in places:
            yield f"{volume.volid} is left over on {volume.node or 'the shared storage'}"


def _leftover_references(world: World) -> Iterator[str]:
    """Yield what the next guest with a free VMID would inherit."""
    for vmid in sorted(world.former_vmids - world.guests.keys()):
        if any(vmid in _saved(job) for job in world.jobs.values()):
            yield f"a backup job still has {vmid}"
        if world.ha.of(vmid) or any(vmid in _ruled(rule) for rule in world.ha.rules.values()):
            yield f"PVE HA still has {vmid}"
        if any(entry.path == f"/vms/{vmid}" for entry in world.access.acl):
            yield f"a permission still has {vmid}"
