"""Hold each step that stops a guest for a start that would fail, whichever rule has planned it.

A running guest does not notice that its ISO file, a disk or a bridge is gone. Actions before the
stop still run, because they may correct this. An emergency passes.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.guests.builder.capacity import Capacity
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.config import can_start
from qlop.guests.ownership.marks import config_of
from qlop.model.action import action as act
from qlop.model.guest import hotplug, start_needs
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.ids import GuestName, ServiceName
from qlop.model.observed.config_versions import as_written
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlannedAction, ProposedAction
from qlop.model.reading import Known
from qlop.model.units import MIB
from qlop.model.verdict import Held, Hold


def hold_reboots(builder: PlanBuilder) -> None:
    """Hold the reboots, restarts, replacements and moves with a restart that have an obstacle."""
    for subject, chain in [*builder.actions.items()]:
        for position, planned in enumerate(chain):
            if held := _why_start_fails(builder, subject, planned, chain, position):
                builder.hold_from(subject, planned.id, held)
                break


def obstacles(guest: ObservedGuest, capacity: Capacity) -> Iterator[can_start.Obstacle]:
    """Yield the obstacles of the next start of a guest on its node."""
    have, needs = config_of(guest), can_start.needs_of(guest)
    needs = replace(
        needs,
        nics=[nic.properties for _, nic in sorted(have.nics.items())],
        volumes=[*needs.volumes, *start_needs.own_disks(have.disks.values())],
    )
    yield from can_start.of_config(guest)
    yield from can_start.obstacles(needs, guest.node, capacity)
    yield from can_start.of_pending_devices(guest, capacity)
    is_resized = guest.kind is GuestKind.VM and "memory" in have.pending
    size = hotplug.number(have.options, "memory") * MIB if is_resized else 0
    if 0 < capacity.node(guest.node).memory_bytes < size:
        remedy = "Revert the pending memory in PVE."
        yield can_start.Obstacle(Hold.NO_CAPACITY, "has less memory than is pending", remedy)


def start_hold(
    builder: PlanBuilder, name: GuestName, service: ServiceName, guest: ObservedGuest, lead: str
) -> Held | None:
    """Return why a guest could not start on its node. The message begins with ``lead``."""
    held = can_start.reboot_hold(guest, obstacles(guest, builder.capacity), lead)
    return can_start.unless_emergency(builder, name, service, guest, held)


def move_hold(
    builder: PlanBuilder, name: GuestName, service: ServiceName, guest: ObservedGuest
) -> Held | None:
    """Return why a guest could not start after a move. The choice of the target checks the rest."""
    needs = start_needs.StartNeeds(volumes=start_needs.own_disks(config_of(guest).disks.values()))
    found = (
        *can_start.of_config(guest),
        *can_start.obstacles(needs, guest.node, builder.capacity),
    )
    lasting = (one for one in found if one.weight is can_start.Weight.LASTING)
    held = can_start.reboot_hold(guest, lasting, "Not moved, because the start")
    return can_start.unless_emergency(builder, name, service, guest, held)


def _why_start_fails(
    builder: PlanBuilder,
    name: GuestName,
    planned: PlannedAction,
    chain: Sequence[PlannedAction],
    position: int,
) -> Held | None:
    action, lead = planned.action, "Not rebooted, because the start"
    is_move = isinstance(action, act.MigrateGuest) and action.mode is MigrationMode.RESTART
    if isinstance(action, act.ShutdownGuest):
        starts = (one.action for one in chain[position:] if isinstance(one.action, act.StartGuest))
        action = next((one for one in starts if one.vmid != planned.action.vmid), action)
        lead = f"Not shut down, because the start of the new guest {action.vmid}"
        if action is planned.action:
            return None
    elif not (is_move or isinstance(action, act.RebootGuest | act.RestartGuest)):
        return None
    guest = builder.source.observed.guests.get(action.vmid)
    if guest is None or not isinstance(guest.config, Known):
        return None
    if is_move:
        return move_hold(builder, name, planned.service, guest)
    return start_hold(builder, name, planned.service, prepared(guest, chain[:position]), lead)


def prepared(guest: ObservedGuest, steps: Iterable[ProposedAction]) -> ObservedGuest:
    """Return a guest after the writes that come with its reboot. They may remove an obstacle."""
    have = config_of(guest)
    for write in (step.action for step in steps if step.prepares):
        if isinstance(write, act.ConfigureGuest) and write.vmid == guest.vmid:
            written = as_written(guest.kind, have, write.set, write.delete)
            have = replace(written, pending=have.pending | {*write.set, *write.delete})
    return replace(guest, config=Known(have))
