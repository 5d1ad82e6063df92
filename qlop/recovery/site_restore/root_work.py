"""Turn the plan for a dead node into the work that only root can do."""

from collections.abc import Iterator

from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.last_known import KnownDrive
from qlop.model.observed.replication import ReplicationJob
from qlop.model.plan import newer_data
from qlop.model.plan.config_move import ConfigMove
from qlop.model.plan.site_restore import Comeback, Way
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.changes import missing_cds, power
from qlop.rules.dead_node import means

_KIB = 1024


def pending(plan: NodePlan) -> list[ConfigMove]:
    """Return the work that root still has to do, one entry for each guest."""
    moves = []
    for row, stranded in plan.rows():
        if not leaves_node(row, stranded):
            continue
        move = _move(plan, row, stranded)
        if (
            move.node != move.target
            or move.jobs
            or move.leaves_ha
            or move.before
            or move.after
            or move.for_ha
        ):
            moves.append(move)
    return moves


def leaves_node(row: Comeback, stranded: Stranded) -> bool:
    """Return whether a configuration leaves the node. PVE HA also moves guests that should wait."""
    return not row.stays or stranded.has_left or stranded.guest.is_ha_managed


def is_moved_by_root(row: Comeback) -> bool:
    """Return whether the block moves a guest. For any other, it only protects the old disks."""
    return not row.stays and row.way is not Way.HA


def jobs_to_disable(plan: NodePlan, row: Comeback, stranded: Stranded) -> list[ReplicationJob]:
    """Return the replication jobs that could overwrite a newer copy.

    A job runs at once on the guest's new node. Each replica may be newer than qlop knows, because
    qlop reads the jobs only every few minutes.
    """
    guest = stranded.guest
    jobs = means.jobs_of(guest.vmid, plan.inputs.observed)
    jobs = tuple(job for job in jobs if not job.is_being_removed)
    if row.way is not Way.HA:
        return [*jobs]
    if power.is_in_own_ha(plan.builder, guest):
        return []  # With `survive`, its manifest has agreed to this loss.
    if guest.power is Power.RUNNING:
        # The other jobs have run already. PVE turns the one to the guest's own node round.
        return [job for job in jobs if job.target in {plan.node, guest.node}]
    return [*jobs]


def _move(plan: NodePlan, row: Comeback, stranded: Stranded) -> ConfigMove:
    guest = stranded.guest
    jobs = jobs_to_disable(plan, row, stranded)
    if stranded.has_left or not is_moved_by_root(row):
        jobs = [job for job in jobs if job.is_enabled]
    ids = tuple(job.id for job in jobs)
    if not is_moved_by_root(row):
        return ConfigMove(
            vmid=guest.vmid,
            kind=guest.kind,
            node=guest.node,
            target=guest.node,
            jobs=ids,
            for_ha=_for_ha(plan, stranded),
        )
    assert row.node is not None, "a guest that leaves has a node"
    empty = [*_empty_disks(plan, row, stranded)]
    return ConfigMove(
        vmid=guest.vmid,
        kind=guest.kind,
        node=guest.node,
        target=row.node,
        jobs=ids,
        leaves_ha=guest.is_ha_managed,
        before=tuple(_allocation(row.node, guest.vmid, disk) for disk in empty),
        new_subvolumes=tuple(disk.volume for disk in empty if "subvol-" in disk.volume),
        after=tuple(_after_move(plan, row, stranded)),
        parks=row.way is Way.OFF,
        guard=_guard(plan, row, stranded),
        starts=_is_started_by_root(plan, row, stranded),
    )


def _for_ha(plan: NodePlan, stranded: Stranded) -> tuple[Command, ...]:
    """Return the commands that keep PVE HA from moving a guest back onto its old disks."""
    if not stranded.local or power.is_in_own_ha(plan.builder, stranded.guest):
        return ()
    return tuple(newer_data.protection_from_ha(plan.inputs.observed, stranded.guest, {plan.node}))


def _guard(plan: NodePlan, row: Comeback, stranded: Stranded) -> Command | None:
    """Return the check for a guest that root, qlop or a boot may start after the block."""
    if row.way in {Way.OFF, Way.MOVE} or stranded.is_template:
        return None
    if stranded.want is not None and stranded.guest.node == row.node:
        return None  # qlop waits for no move, so the twin may be its own restore.
    return plan.builder.twins.guard(stranded.guest)


def _is_started_by_root(plan: NodePlan, row: Comeback, stranded: Stranded) -> bool:
    has_disks = row.way in {Way.SHARED, Way.REPLICA}
    return stranded.want is None and has_disks and plan.should_run(stranded)


def _empty_disks(plan: NodePlan, row: Comeback, stranded: Stranded) -> Iterator[KnownDrive]:
    """Yield the disks that a replica lacks."""
    if row.way is not Way.REPLICA or row.node is None:
        return
    vmid = stranded.guest.vmid
    for disk in stranded.hardware.disks:
        if disk.slot not in row.unsaved:
            continue
        if means.is_absent(plan.builder, vmid, disk.volume, row.node) is False:
            continue
        yield disk


def _allocation(node: NodeName, vmid: VmId, disk: KnownDrive) -> Command:
    """Return the command for an empty volume. The configuration keeps its name."""
    storage, _, path = disk.volume.partition(":")
    name = path.rpartition("/")[2]
    options = ["--vmid", str(vmid), "--filename", name, "--size", str(disk.size_bytes // _KIB)]
    if name.startswith("subvol-"):
        options += ["--format", "subvol"]
    return command("pvesh", "create", f"/nodes/{node}/storage/{storage}/content", *options)


def _has_lost_onboot(stranded: Stranded) -> bool:
    """Return whether an earlier block has turned off Start at boot."""
    had_onboot = stranded.earlier is not None and bool(stranded.earlier.had_onboot)
    return had_onboot and not stranded.hardware.starts_at_boot


def _after_move(plan: NodePlan, row: Comeback, stranded: Stranded) -> Iterator[Command]:
    """Yield what keeps a guest off, or starts an unmanaged one."""
    path = f"/nodes/{row.node}/{stranded.guest.kind.value}/{stranded.guest.vmid}"
    if row.way is Way.OFF:
        if stranded.hardware.starts_at_boot or not stranded.has_left:
            yield command("pvesh", "set", f"{path}/config", "--onboot", 0)
    elif row.way in {Way.SHARED, Way.REPLICA} and _has_lost_onboot(stranded):
        yield command("pvesh", "set", f"{path}/config", "--onboot", 1)
    if _is_started_by_root(plan, row, stranded):
        for slot in row.cds:
            yield command("pvesh", "set", f"{path}/config", f"--{slot}", missing_cds.EMPTY_DRIVE)
        yield command("pvesh", "create", f"{path}/status/start")
