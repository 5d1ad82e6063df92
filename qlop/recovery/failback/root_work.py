"""List the commands for root that make one guest as it was before its node failed."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice

from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.guest.means import Means
from qlop.model.guest.program import program_of
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.ha_objects import IGNORED, sid_of
from qlop.model.observed.replication import turned
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.failback import RootWork
from qlop.rules.changes import migration, replication_targets
from qlop.rules.dead_node import means
from qlop.rules.existence import interrupted_creation
from qlop.rules.failback.returning import Returning
from qlop.rules.new_vmid import replication_chores
from qlop.rules.ownership.marks import config_of
from qlop.rules.stops import memory


def rejoin(entry: Returning, guest: ObservedGuest) -> RootWork:
    """Return the way of a guest back to its own disks. qlop starts a managed one itself."""
    commands = [*_before_home(entry, guest), *_alone(entry, guest), command("home")]
    program = program_of(guest.kind)
    if _has_lost_onboot(entry):
        commands.append(command(program, "set", guest.vmid, "--onboot", 1))
    if entry.awaits_ha or guest.ha_state not in {"", IGNORED}:
        commands.append(_into_ha(entry, guest))
    elif was_kept_off(entry):
        commands.append(command(program, "start", guest.vmid))
    commands += _enabling(entry, guest)
    commands += _stray_drives(entry, guest)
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
    return entry.want is None and _has_lost_onboot(entry)


def _has_lost_onboot(entry: Returning) -> bool:
    moved = entry.relocation
    if moved is None:
        return False
    return moved.is_parked if moved.order.had_onboot is None else moved.order.had_onboot


def rescue(entry: Returning, old: ObservedGuest) -> RootWork:
    """Return the way of a replaced guest to its disks. It must not start at the next boot."""
    commands = [*_before_home(entry, old), command("home")]
    if config_of(old).options.get("onboot") == "1":
        commands.insert(0, command("configure", "--onboot", 0))
    return _if_unchanged(old, commands)


def removal(entry: Returning, old: ObservedGuest, guest: ObservedGuest) -> RootWork:
    """Return the end of a replaced guest. PVE frees its disks only on the node that has them."""
    program = program_of(old.kind)
    commands = [command("exists", guest.vmid, _identity(guest)), command("off")]
    if config_of(old).options.get("onboot") == "1":  # The block may end before the guest is gone.
        commands.append(command("configure", "--onboot", 0))
    if old.node != entry.node:
        commands.append(command("home"))
    if config_of(old).options.get("protection") == "1":
        commands.append(command(program, "set", old.vmid, "--protection", 0))
    commands.append(command(program, "destroy", old.vmid, "--purge"))
    # PVE purges the replication jobs, and keeps their copies.
    observed = entry.builder.inputs.observed
    for node in filter(observed.is_online, _replica_nodes(entry, old)):
        copies = entry.maybe_on(node, old.vmid, observed.local_among(entry.old_data))
        commands += [command("free", node, volume) for volume in copies]
    commands += _stray_drives(entry, old)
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
    commands += _enabling(entry, guest)
    if commands:
        commands += _stray_drives(entry, guest)
    return _if_same(guest, commands) if commands else None


def move(entry: Returning, guest: ObservedGuest) -> RootWork:
    """Return the migration home. PVE passes it on to PVE HA, if that manages the guest."""
    options: tuple[str, ...] = ()
    if migration.mode_of(guest) is MigrationMode.RESTART:
        options = ("--restart", "1")
    elif guest.kind is GuestKind.VM:
        options = ("--online", "1", "--with-local-disks", "1")
    commands = [command("migrate", *options), command("arrived")]
    if entry.needs_job_home:
        job_id = _spare_job_id(entry, guest)
        commands.insert(0, command("pvesr", "create-local-job", job_id, entry.node))
        commands.append(command("pvesr", "delete", job_id))
    return _if_same(guest, [*_alone(entry, guest), *commands])


def _spare_job_id(entry: Returning, guest: ObservedGuest) -> str:
    """Return an id that is still free after the chores have copied the jobs of the old guest."""
    observed = entry.builder.inputs.observed
    inherited = means.jobs_of(entry.old.vmid, observed) if entry.old else ()
    ids = replication_chores.free_ids(guest.vmid, means.jobs_of(guest.vmid, observed))
    return next(islice(ids, len(inherited), None))


def _alone(entry: Returning, guest: ObservedGuest) -> Iterator[Command]:
    """Yield the check that nobody has restored a stopped guest since the plan."""
    if guest.power is not Power.RUNNING and entry.old is None:
        yield entry.builder.twins.guard(guest)


def _before_home(entry: Returning, guest: ObservedGuest) -> Iterator[Command]:
    observed, have = entry.builder.inputs.observed, config_of(guest)
    for volume in observed.local_among(have.disk_volumes):
        yield command("needs", volume)
    yield command("off")
    if guest.ha_state not in {"", IGNORED}:
        yield command("ha", sid_of(guest), "disabled")
        # qlop would start an ignored guest that has all its disks. PVE HA also follows the move of
        # a disabled one (`next_state_stopped` in PVE/HA/Manager.pm).
        if observed.local_disks_of(have):
            yield command("ha", sid_of(guest), IGNORED)
        yield command("off")


def then_into_ha(work: RootWork | None, entry: Returning, guest: ObservedGuest) -> RootWork:
    """Return this work, and after it the return of the guest in use to PVE HA."""
    work = work or _if_same(guest, ())
    return replace(work, commands=(*work.commands, *_alone(entry, guest), _into_ha(entry, guest)))


def stays_off(entry: Returning, guest: ObservedGuest) -> bool:
    """Return whether a manifest or a person wants a guest to be off."""
    if entry.want is not None and entry.want.power is Power.STOPPED:
        return True
    if guest.ha_state in {"stopped", "request_stop"}:
        return True
    return memory.stop_by_hand(entry.builder, guest) is not None


def _into_ha(entry: Returning, guest: ObservedGuest) -> Command:
    state = "stopped" if stays_off(entry, guest) else "started"
    return command("ha-manager", "set", sid_of(guest), "--state", state)


def _enabling(entry: Returning, guest: ObservedGuest) -> list[Command]:
    """Return the commands for the jobs. The one to the node ends the relocation, so it is last."""
    # PVE can't change a target. A forced deletion keeps the copies and their snapshots.
    renewed = [job.id for job in entry.misdirected_jobs]
    commands = [command("pvesr", "delete", job_id, "--force") for job_id in renewed]
    node = entry.node if entry.lacks_disks else guest.node
    for job, target_at_home in entry.misdirected_jobs.items():
        target = turned(target_at_home, entry.node, node)
        commands.append(replication_chores.creation(entry.builder, job.id, target, job))

    jobs = replication_targets.jobs_of(guest, entry.builder.inputs.observed)
    last = jobs[entry.node].id if entry.node in jobs else ""
    ordered = sorted(entry.disabled_jobs, key=lambda job_id: job_id == last)
    commands += [command("pvesr", "enable", job_id) for job_id in ordered if job_id not in renewed]
    return commands


def _replicated(entry: Returning, guest: ObservedGuest) -> set[str]:
    """Return the old disks that a job brings up to date. That is faster than a new copy."""
    observed = entry.builder.inputs.observed
    if entry.relocation is None or entry.relocation.order.means is Means.BACKUP:
        return set()
    if entry.node not in replication_targets.jobs_of(guest, observed):
        return set()
    # A disk that came back empty has no snapshot in common with the old one.
    empty = entry.relocation.order.unsaved
    disks = [disk for slot, disk in config_of(guest).disks.items() if slot not in empty]
    return {disk.volume for disk in disks if replication_targets.is_in_jobs(disk, guest, observed)}


def _replica_nodes(entry: Returning, old: ObservedGuest) -> list[NodeName]:
    """Return the nodes to which the old guest was replicated, and the one on which it has run."""
    assert entry.relocation is not None, "an old guest has an order"
    jobs = means.jobs_of(old.vmid, entry.builder.inputs.observed)
    nodes = set(map(entry.relocation.target_at_home, jobs))
    if entry.relocation.has_run:
        nodes.add(old.node)
    return sorted(nodes)


def _stray_drives(entry: Returning, guest: ObservedGuest) -> Iterator[Command]:
    """Yield the removal of the cloud-init drives that failed starts by PVE HA have made."""
    # The chores take a replaced guest out of PVE HA.
    was_in_ha = entry.relocation is not None and entry.relocation.order.was_in_ha
    if not (guest.ha_state or was_in_ha):
        return
    observed = entry.builder.inputs.observed
    drives = filter(is_cloud_init_drive, config_of(guest).disks.values())
    in_use = {entry.node} if entry.old or entry.lacks_disks else {entry.node, guest.node}
    for volume in observed.local_among(drive.volume for drive in drives):
        for node in sorted(observed.nodes.keys() - in_use):
            storage = observed.storages.get((means.storage_of(volume), node))
            if storage and storage.active and entry.maybe_on(node, guest.vmid, [volume]):
                yield command("free", node, volume)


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
