"""Keep the disks that a dead node has of relocated guests, and name them when it returns."""

from collections.abc import Iterable, Iterator
from typing import Final

from qlop.model.desired.source_name import may_return_to
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.finding import (
    MOVE_BACK,
    NEVER_OFF,
    OLD_DISKS,
    OVERWRITES,
    REPLICATION_OFF,
    Finding,
    titled_warning,
)
from qlop.model.messages.remedy import Command, Remedy, command
from qlop.model.observed.replication import ReplicationJob
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.relocation import Relocation, relocation_of, relocations
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node import moved_guest
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import mark_of

_RESCUE: Final = "docs/emergencies.md#when-the-node-returns"


def kept_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest out of use that has the newest data, whatever the policy says."""
    found = relocation_of(builder.source, guest.vmid)
    if found is None or found.has_run or not found.local_volumes:
        return None
    if not (found.is_moved or found.is_replaced):
        return None
    node, disks = found.order.node, ", ".join(found.local_volumes)
    remedy = f"Leave it until {node} is back. qlop then shows how to rescue or to free the disks."
    message = f"The guest stays off, and is kept for its old disks on {node}: {disks}."
    message += _only_copy(found)
    if found.has_lost_disks:  # PVE can't destroy a container whose volume is missing.
        message = f"The guest stays off. Its disks were on {node}, and are gone."
        remove = command("rm", found.way_back(guest).file)
        remedy = Remedy("To remove it, run as root on a node: ", remove, ".")
    elif found.is_node_back:
        remedy = _choices(builder, found, guest)
    return Held(reason=Hold.ORPHANED, message=message, remedy=remedy, is_intended=True)


def replication_hold(builder: PlanBuilder, vmid: VmId) -> Held | None:
    """Return why qlop changes no replication job of a guest: it could overwrite or delete data."""
    found = relocation_of(builder.source, vmid)
    if found is None:
        return _unordered_hold(builder, vmid)
    if not found.order.volumes:
        return None
    if not (found.is_moved or found.is_replaced or found.is_confirmed):
        return None
    node = found.order.node
    return Held(
        reason=Hold.NODE_RETURNED if found.is_node_back else Hold.NODE_OFFLINE,
        message=f"The replication of guest {vmid} stays as it is, because {node} has data that no"
        " other node has.",
        remedy=f"While {node} is online, `qlop status` shows how to rescue or to give up that data.",
        is_intended=True,
    )


def _stolen_jobs(builder: PlanBuilder, vmid: VmId) -> list[ReplicationJob]:
    """Return the jobs that look as root leaves them: disabled, and never run on the guest's node.

    They show a move whose order is lost, or was given to another qlop.
    """
    found = builder.source.observed.replication
    jobs = found.value.get(vmid, ()) if isinstance(found, Known) else ()
    return [
        job
        for job in jobs
        if not (job.is_enabled or job.is_being_removed or job.synced_at or job.tried_at)
        and vmid in builder.source.observed.guests
        and job.target in builder.source.observed.nodes
    ]


def _unordered_hold(builder: PlanBuilder, vmid: VmId) -> Held | None:
    if not (jobs := _stolen_jobs(builder, vmid)):
        return None
    enable = _listed(command("pvesr", "enable", one.id) for one in jobs)
    return Held(
        reason=Hold.NODE_RETURNED,
        message=f"The replication of guest {vmid} is disabled, and qlop sees no run on its present"
        " node. If the guest was taken from a dead node, that node has data that no other has.",
        remedy=Remedy(
            "To overwrite the copies, and to replicate again, run on a node: ", enable, "."
        ),
    )


def move_refusal(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> str:
    """Return why a guest must not migrate to its old node, as a text after the node's name."""
    found = relocation_of(builder.source, guest.vmid)
    if found is None and any(node == job.target for job in _stolen_jobs(builder, guest.vmid)):
        return "may have newer data of the guest, because the replication to it is disabled"
    if found is None or not found.is_moved or node != found.order.node:
        return ""
    return "has an old copy of the guest, which the move would overwrite (see `qlop status`)"


def findings(builder: PlanBuilder) -> tuple[Finding, ...]:
    """Return what a person has to decide after the return of a node."""
    back = [one for one in relocations(builder.source) if one.is_node_back]
    twins = [one for one in back if one.is_moved and one.has_node_booted is False]
    others = (one for one in back if not (one.is_moved and one.has_node_booted is False))
    old = filter(None, (_finding(builder, one) for one in others))
    return (*_at_risk(builder), *_never_off(twins), *_without_disks(back), *old)


def _at_risk(builder: PlanBuilder) -> Iterator[Finding]:
    for one in relocations(builder.source):
        if one.harmful_jobs and not one.is_node_back:
            disable = _listed(map(_defuse, one.harmful_jobs))
            yield titled_warning(
                OVERWRITES,
                subject=one.order.name,
                cause=one.order.node,
                title=f"The return of {one.order.node} would destroy data of {one.order.name}",
                detail="its replication job is enabled or being removed, and only that node has its last data.",
                hint=Remedy("Before the node boots, run on another one: ", disable, "."),
            )


def _defuse(job: ReplicationJob) -> Command:
    """Return what keeps a job from its target. A forced deletion removes only its entry."""
    words = ("delete", job.id, "--force") if job.is_being_removed else ("disable", job.id)
    return command("pvesr", *words)


def _without_disks(back: list[Relocation]) -> Iterator[Finding]:
    """Yield that guests stay down after the return. Their outage was reported with another remedy."""
    waiting = [
        one for one in back if one.awaits_start and one.has_node_booted and one.local_volumes
    ]
    for node in sorted({one.order.node for one in waiting}):
        names = ", ".join(one.order.name for one in waiting if one.order.node == node)
        yield titled_warning(
            MOVE_BACK,
            subject=node,
            cause=node,
            title=f"Node {node} is back, but some of its guests wait for you",
            detail=f"{names}.",
            hint="`qlop status --all` has the command for each of them.",
        )


def _never_off(twins: list[Relocation]) -> Iterator[Finding]:
    for node in sorted({one.order.node for one in twins}):
        own = [one for one in twins if one.order.node == node]
        yield titled_warning(
            NEVER_OFF,
            subject=node,
            cause=node,
            title=f"Guests of {node} may run twice",
            detail="the node was not off when its guests were moved. It"
            f" may still run {', '.join(one.order.name for one in own)}.",
            hint=f"{moved_guest.reboot_remedy(own[0])} Then check the data of these guests.",
        )


def _finding(builder: PlanBuilder, found: Relocation) -> Finding | None:
    order, guest = found.order, found.guest
    enable = _listed(command("pvesr", "enable", one) for one in found.disabled_jobs)
    is_in_use = found.has_run or not found.is_replaced
    if enable and is_in_use and (found.has_lost_disks or not found.is_moved):
        return titled_warning(
            REPLICATION_OFF,
            subject=order.name,
            cause=order.node,
            title=f"The replication of {order.name} is still disabled",
            detail=f"{order.node} is back, and the job would overwrite no newer data.",
            hint=Remedy("Run on a node: ", enable, "."),
        )
    disks = found.old_volumes
    if not disks or (is_in_use and not found.has_run):
        return None
    if guest is None or (is_in_use and not enable):
        free = _listed(command("pvesm", "free", one) for one in disks)
        hint = Remedy(f"To free them, run on {order.node}: ", free, ". ", _keep(found))
    elif is_in_use:
        hint = Remedy(
            f"Until then, do not migrate the guest to {order.node}. To overwrite the disks, and to"
            " replicate again, run on a node: ",
            enable,
            ".",
        )
    else:
        hint = Remedy(
            _choices(builder, found, guest), *(() if found.is_moved else (" ", _keep(found)))
        )
        # Its disks on a shared storage are newer than the backup too, and go with the guest.
        disks = guest.config.value.disk_volumes if isinstance(guest.config, Known) else disks
    return titled_warning(
        OLD_DISKS,
        subject=order.name,
        cause=f"{order.vmid}/{order.node}",
        title=f"Node {order.node} has the old disks of {order.name} ({order.vmid})",
        detail=f"{', '.join(disks)}, with the last data from before the node failed.{_only_copy(found)}",
        hint=Remedy(f"To rescue this data, see {_RESCUE}. ", hint),
    )


def _only_copy(found: Relocation) -> str:
    have = found.guest.config if found.guest is not None else None
    unsaved = found.order.unsaved
    slots = ", ".join(
        one for one in unsaved if not isinstance(have, Known) or one in have.value.disks
    )
    return slots and f" They are the ONLY COPY of {slots}, which the new guest did not get."


def _choices(builder: PlanBuilder, found: Relocation, guest: ObservedGuest) -> Remedy:
    """Return what a person can do with a replaced guest. It needs its disks for each choice."""
    order, replica = found.order, builder.replicas.get(guest.vmid)
    first = Remedy("First run as root on a node: ", found.way_back(guest).command, ". ")
    undo = command("qlop", "restore", order.name, "--undo")
    back = Remedy(" To use them again, and give up the data since the restore: ", undo, ".")
    is_last = replica is not None and ownership.previous(builder.ownership, replica) is guest
    return Remedy(
        first if found.is_moved else "",
        f"To free the disks, run on {order.node}: ",
        _free(guest),
        ".",
        back if is_last and may_return_to(mark_of(guest)) else "",
    )


def _free(guest: ObservedGuest) -> Remedy:
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    options = guest.config.value.options if isinstance(guest.config, Known) else {}
    allow = [command(tool, "set", guest.vmid, "--protection", 0)]
    destroy = command(tool, "destroy", guest.vmid, "--purge")
    return _listed([*(allow if options.get("protection") == "1" else ()), destroy])


def _keep(found: Relocation) -> Remedy:
    how = "leave the guest to policy.prune" if found.guest and found.is_replaced else "forget them"
    return Remedy(f"To {how}: ", command("qlop", "revoke", found.order.id), ".")


def _listed(commands: Iterable[Command]) -> Remedy:
    parts: list[str | Command] = []
    for one in commands:
        parts += (" and ", one)
    return Remedy(*parts[1:])
