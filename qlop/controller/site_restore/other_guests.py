"""Name the guests of a dead node that qlop does not bring back, each with the commands for root."""

from collections.abc import Iterator
from dataclasses import dataclass

from qlop.controller.site_restore import new_home
from qlop.controller.site_restore.node_plan import NodePlan
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.purpose import purpose_of
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.last_known import KnownGuest, KnownHardware
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.config_move import ConfigMove
from qlop.model.plan.questions import Questions
from qlop.model.plan.site_restore import Way
from qlop.model.reading import Known
from qlop.rules.changes import power
from qlop.rules.config import can_start
from qlop.rules.dead_node import means
from qlop.rules.existence import offline_guests
from qlop.rules.placement import choose_node


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherGuest:
    """A guest that stays on the node, unless root runs ``commands`` on ``target``."""

    vmid: VmId
    name: str
    note: str
    target: NodeName | None = None
    commands: tuple[Command, ...] = ()


def find(plan: NodePlan) -> Iterator[OtherGuest]:
    """Yield the unmanaged and the unknown guests. Old guests and test copies need nothing."""
    source, planned = plan.source, {one.guest.vmid for one in plan.stranded.values()}
    ways = {Way.RESTORE, Way.BUILD, Way.EMPTY}
    new = [source.desired.guests[row.name] for row in plan.guests if row.way in ways]
    for vmid, guest in sorted(source.observed.guests.items()):
        known = source.history.last_known.get(vmid)
        if guest.node != plan.node or vmid in planned or _is_unused(plan, known):
            continue
        name = (known.name if known is not None else guest.name) or "unknown"
        if power.is_ha_managed(guest):
            yield OtherGuest(vmid=vmid, name=name, note="PVE HA recovers it.")
            continue
        note, target, commands = _way(plan, guest, known)
        if any(offline_guests.may_be(plan.builder, want, guest) for want in new):
            note += " Restores wait for its move, because it may be a copy of their guests."
        yield OtherGuest(vmid=vmid, name=name, note=note, target=target, commands=commands)


def questions(plan: NodePlan) -> Questions:
    """Return what ``find`` has to know."""
    builder = plan.builder
    return builder.questions.joined(builder.capacity.questions()) if [*find(plan)] else Questions()


def _is_unused(plan: NodePlan, known: KnownGuest | None) -> bool:
    if known is None or known.is_template:
        return False
    return known.replica in plan.builder.wanted or bool(purpose_of(ServiceName(known.marked_as)))


def _way(
    plan: NodePlan, guest: ObservedGuest, known: KnownGuest | None
) -> tuple[str, NodeName | None, tuple[Command, ...]]:
    observed, hardware = plan.source.observed, known.hardware if known is not None else None
    if isinstance(guest.config, Known):
        hardware = means.hardware_of(guest)
    local = means.local_volumes(hardware, observed) if hardware else ()
    copies = new_home.copies(plan.builder, guest, plan.node, hardware).times if hardware else {}
    jobs = [job for job in means.jobs_of(guest.vmid, observed) if not job.is_being_removed]
    likely = [*copies, *(job.target for job in jobs if hardware is None)]
    target = next(iter(likely), None) or _roomiest(plan, hardware or KnownHardware())
    if target is None:
        return "No node is available for it.", None, ()
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    move = (
        *(command("pvesr", "disable", job.id) for job in jobs),
        ConfigMove(vmid=guest.vmid, kind=guest.kind, node=plan.node, target=target).command,
    )
    if hardware is None:
        note = "qlop does not know its disks. If qlop manages it, run this command again after the move."
        return note, target, move
    if guest.template or (known is not None and known.is_template):
        note = (
            f"This template needs {plan.node}." if local else "This template is on shared storage."
        )
        return note, target, () if local else move
    if local and not copies:
        note = (
            f"Its disks stay on {plan.node}. The commands keep it off. Then restore its backup in"
            " PVE, with a new VMID."
        )
        return note, target, (*move, command(tool, "set", guest.vmid, "--onboot", 0))
    note = (
        f"It loses the data since its last replication. When {plan.node} is back, and you no longer"
        " need that data, enable its replication again in PVE."
        if local
        else "It is on shared storage."
    )
    return note, target, (*move, command(tool, "start", guest.vmid))


def _roomiest(plan: NodePlan, hardware: KnownHardware) -> NodeName | None:
    """Return the node with the most free memory, if possible one on which the guest can start."""
    capacity, observed = plan.builder.capacity, plan.source.observed
    needs = new_home.needs_of(hardware, plan.node)
    return max(
        (
            one
            for one in sorted(observed.nodes)
            if not choose_node.unavailable(one, observed, capacity)
        ),
        key=lambda one: (not can_start.refusal(needs, one, capacity), capacity.memory_free(one)),
        default=None,
    )
