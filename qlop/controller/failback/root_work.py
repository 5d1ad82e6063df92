"""List the commands for root that make one guest as it was before its node failed."""

from collections.abc import Iterable, Iterator

from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.guest.means import Means
from qlop.model.guest.program import program_of
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.ha_objects import IGNORED, sid_of
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.failback import RootWork
from qlop.rules.changes import migration, replication_targets
from qlop.rules.dead_node import means
from qlop.rules.dead_node.returning import Returning
from qlop.rules.existence import interrupted_creation
from qlop.rules.new_vmid import replication_chores
from qlop.rules.ownership.marks import config_of


def rejoin(entry: Returning, guest: ObservedGuest) -> RootWork:
    """Return the way of a guest back to its own disks. qlop starts a managed one itself."""
    commands = [*_to_its_disks(entry, guest)]
    program = program_of(guest.kind)
    if was_kept_off(entry):
        commands.append(command(program, "set", guest.vmid, "--onboot", 1))
    if entry.awaits_ha or guest.ha_state not in {"", IGNORED}:
        commands.append(_into_ha(entry, guest))
    elif was_kept_off(entry):
        commands.append(command(program, "start", guest.vmid))
    commands += _enabling(entry, guest)
    return _if_unchanged(guest, commands)


def remnant(entry: Returning) -> RootWork | None:
    """Return the removal of the empty VM that a failed restore of the guest has left."""
    if entry.want is None:
        return None
    leftover = interrupted_creation.find(entry.builder, entry.want.replica)
    if leftover is None or not leftover.creation.is_certain or leftover.guest.lock:
        return None
    if not interrupted_creation.is_empty_vm(leftover.guest):
        return None
    return _if_unchanged(leftover.guest, [command("discard")])


def was_kept_off(entry: Returning) -> bool:
    """Return whether the first block has turned off ``onboot`` of an unmanaged guest."""
    if entry.relocation is None:
        return False
    order = entry.relocation.order
    return (
        bool(order.is_unmanaged) and order.means is Means.BACKUP and order.had_onboot is not False
    )


def rescue(entry: Returning, old: ObservedGuest) -> RootWork:
    """Return the way of a replaced guest to its disks. It must not start at the next boot."""
    commands = [*_to_its_disks(entry, old)]
    if config_of(old).options.get("onboot") == "1":
        commands.insert(0, command("configure", "--onboot", 0))
    return _if_unchanged(old, commands)


def removal(entry: Returning, old: ObservedGuest, guest: ObservedGuest) -> RootWork:
    """Return the end of a replaced guest. PVE frees its disks only on the node that has them."""
    program = program_of(old.kind)
    commands = [command("exists", guest.vmid, _identity(guest)), command("off")]
    if entry.want is None:
        commands += _inheritance(entry, old, guest)
    if config_of(old).options.get("onboot") == "1":  # The block may end before the guest is gone.
        commands.append(command("configure", "--onboot", 0))
    if old.node != entry.node:
        commands.append(command("home"))
    if config_of(old).options.get("protection") == "1":
        commands.append(command(program, "set", old.vmid, "--protection", 0))
    commands.append(command(program, "destroy", old.vmid, "--purge"))
    # PVE purges the replication jobs, and keeps their copies.
    observed = entry.builder.source.observed
    for node in _replica_nodes(entry, old):
        for volume in observed.local_among(entry.old_data):
            if observed.is_online(node) and entry.has(node, old.vmid, volume) is not False:
                commands.append(command("free", node, volume))
    return _if_unchanged(old, commands)


def clean_up(entry: Returning, guest: ObservedGuest) -> RootWork | None:
    """Return what frees the leftovers of a guest in use, and protects the guest again."""
    moved = entry.relocation
    if moved is not None and moved.guest is None:
        freeing = tuple(command("free", entry.node, volume) for volume in moved.old_volumes)
        return RootWork(
            vmid=moved.order.vmid, kind=guest.kind, node=None, proof="", commands=freeing
        )
    others = {*entry.unused.values(), *_replicated(entry, guest)}
    loose = [volume for volume in entry.old_data if volume not in others]
    loose += entry.old_drives  # No job copies a cloud-init drive.
    commands = [command("free", entry.node, volume) for volume in loose]
    commands += [command("unused", slot, volume) for slot, volume in entry.unused.items()]
    if entry.awaits_ha:
        commands.append(_into_ha(entry, guest))
    commands += _enabling(entry, guest)
    return _if_same(guest, commands) if commands else None


def move(guest: ObservedGuest) -> RootWork:
    """Return the migration home. PVE passes it on to PVE HA, if that manages the guest."""
    options: tuple[str, ...] = ()
    if migration.mode_of(guest) is MigrationMode.RESTART:
        options = ("--restart", "1")
    elif guest.kind is GuestKind.VM:
        options = ("--online", "1", "--with-local-disks", "1")
    return _if_same(guest, [command("migrate", *options)])


def _to_its_disks(entry: Returning, guest: ObservedGuest) -> Iterator[Command]:
    for volume in entry.builder.source.observed.local_among(config_of(guest).disk_volumes):
        yield command("needs", volume)
    yield command("off")
    if guest.ha_state not in {"", IGNORED}:
        yield command("release", sid_of(guest))
    yield command("home")


def _into_ha(entry: Returning, guest: ObservedGuest) -> Command:
    stays_off = entry.want is not None and entry.want.power is Power.STOPPED
    if stays_off or guest.ha_state == "stopped":
        return command("ha-manager", "set", sid_of(guest), "--state", "stopped")
    return command("ha-manager", "set", sid_of(guest), "--state", "started")


def _enabling(entry: Returning, guest: ObservedGuest) -> list[Command]:
    """Return the commands for the jobs. The one to the node ends the relocation, so it is last."""
    jobs = replication_targets.jobs_of(guest, entry.builder.source.observed)
    last = jobs[entry.node].id if entry.node in jobs else ""
    ordered = sorted(entry.disabled_jobs, key=lambda job: job == last)
    return [command("pvesr", "enable", job) for job in ordered]


def _replicated(entry: Returning, guest: ObservedGuest) -> set[str]:
    """Return the old disks that a job brings up to date. That is faster than a new copy."""
    observed = entry.builder.source.observed
    if entry.relocation is None or entry.relocation.order.means is Means.BACKUP:
        return set()
    if entry.node not in replication_targets.jobs_of(guest, observed):
        return set()
    # A disk that came back empty has no snapshot in common with the old one.
    empty = entry.relocation.order.unsaved
    disks = [disk for slot, disk in config_of(guest).disks.items() if slot not in empty]
    return {disk.volume for disk in disks if replication_targets.is_in_jobs(disk, guest, observed)}


def _replica_nodes(entry: Returning, old: ObservedGuest) -> dict[NodeName, str]:
    """Return the schedule of each node to which the old guest was replicated."""
    schedules = {}
    for job in means.jobs_of(old.vmid, entry.builder.source.observed):
        # PVE turns a job round when its guest is moved to the target.
        node = old.node if job.target == entry.node else job.target
        schedules[node] = job.schedule
    return schedules


def _inheritance(entry: Returning, old: ObservedGuest, guest: ObservedGuest) -> Iterator[Command]:
    """Yield what gives an unmanaged successor the replication and the PVE HA of the old guest."""
    observed = entry.builder.source.observed
    jobs = replication_targets.jobs_of(guest, observed)
    ids = replication_chores.free_ids(guest.vmid, [*jobs.values()])
    disks = config_of(guest).disks.values()
    can_replicate = any(replication_targets.is_in_jobs(disk, guest, observed) for disk in disks)
    for node, schedule in _replica_nodes(entry, old).items():
        target = entry.node if node == guest.node else node
        if can_replicate and target not in jobs:
            yield command("pvesr", "create-local-job", next(ids), target, "--schedule", schedule)
    if old.ha_state and not guest.ha_state:
        yield command("ha-manager", "add", sid_of(guest), "--state", "started")


def _identity(guest: ObservedGuest) -> str:
    """Return the UUID or the MAC address in the configuration of a guest, or else its name."""
    return config_of(guest).hardware_id.partition(":")[2] or f"name: {guest.name}"


def _if_same(guest: ObservedGuest, commands: Iterable[Command]) -> RootWork:
    return _work(guest, _identity(guest), commands)


def _if_unchanged(guest: ObservedGuest, commands: Iterable[Command]) -> RootWork:
    """Bind commands to the whole configuration. After an undo, the old guest is in use again."""
    return _work(guest, config_of(guest).digest, commands)


def _work(guest: ObservedGuest, proof: str, commands: Iterable[Command]) -> RootWork:
    return RootWork(
        vmid=guest.vmid, kind=guest.kind, node=guest.node, proof=proof, commands=tuple(commands)
    )
