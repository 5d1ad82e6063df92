"""Decide what ``qlop failback`` does for each guest, and which orders it gives."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from qlop.model.guest.guest import MigrationMode, Power
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.orders.orders import (
    CancelReturn,
    Head,
    Order,
    Relocate,
    ReturnHome,
    Revoke,
)
from qlop.model.plan import newer_data
from qlop.model.plan.failback import Failback, GuestReturn
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocations
from qlop.model.reading import Known
from qlop.model.units import rounded_size
from qlop.model.value_class import value_class
from qlop.recovery.failback import obstacles, root_work
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import migration, ways_to_move
from qlop.rules.dead_node import moved_guest
from qlop.rules.failback import home_orders, old_disks, returning
from qlop.rules.failback.returning import Returning
from qlop.rules.new_vmid import chores
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions.signs_of_life import Life, sign_of


@value_class
class Wishes:
    """What a person has asked for. The sets have names or VMIDs."""

    node: NodeName
    skip: frozenset[str] = frozenset()
    rescue: frozenset[str] = frozenset()
    not_replaced: frozenset[str] = frozenset()
    works: frozenset[str] = frozenset()
    stays: bool = False
    frees: bool = True
    restarts: bool = True


def plan(inputs: PlanInput, wishes: Wishes) -> Failback:
    """Return the steps for each guest of a node that is not as before."""
    return _plan(PlanBuilder(inputs), wishes)


def questions(inputs: PlanInput, wishes: Wishes) -> Questions:
    """Return what the plan has to know."""
    builder = PlanBuilder(inputs)
    moved_guest.watch(builder)
    _plan(builder, wishes)
    return builder.questions.joined(builder.capacity.questions()).joined(chores.QUESTIONS)


def guests_with_old_data(inputs: PlanInput, node: NodeName) -> set[VmId]:
    """Return the guests in use that must work before something is freed."""
    entries = _entries(PlanBuilder(inputs), node)
    return {entry.guest.vmid for entry in entries if entry.guest and (entry.old_data or entry.old)}


def refusal(inputs: PlanInput, wishes: Wishes) -> tuple[str, str] | None:
    """Return why nothing can be done for a node now, and the remedy."""
    node = wishes.node
    if node not in inputs.observed.nodes:
        return f"Node {node} not found.", f"known: {', '.join(sorted(inputs.observed.nodes))}"
    if not inputs.observed.is_online(node):
        return f"Node {node} is offline.", f"Boot it. If it is dead: `qlop restore --node {node}`"
    for moved in relocations(inputs):
        if moved.order.node != node or not moved.is_moved:
            continue
        if moved.has_node_booted is None:
            return (
                f"Node {node} has not reported yet whether it was off.",
                "Try again in a minute.",
            )
        if not moved.has_node_booted:
            return f"Guests of {node} may run twice.", moved_guest.reboot_remedy(moved)

    entries = _entries(PlanBuilder(inputs), node)
    known = {name for entry in entries for name in _names(entry)}
    if entries and (
        unknown := sorted(
            (wishes.skip | wishes.rescue | wishes.not_replaced | wishes.works) - known
        )
    ):
        names = ", ".join(entry.name for entry in entries)
        return f"Guest {unknown[0]} does not return to {node}.", f"These do: {names}"
    return None


def orders(inputs: PlanInput, wishes: Wishes, sign: Callable[[], Head]) -> list[Order]:
    """Return the orders that an earlier run has not given. A guest moves only after root's work."""
    given: list[Order] = []
    if wishes.stays:
        given.append(CancelReturn(**sign(), node=wishes.node))
    if wishes.rescue:
        return given
    for entry in _entries(PlanBuilder(inputs), wishes.node):
        row = _guest(entry, wishes)
        moves = row.migration is not None and row.move is None
        earlier = entry.order
        if earlier is None:
            is_new = row.migration is not None or bool(row.frees)
        else:
            is_new = returning.is_confirmed(inputs, earlier) != moves
            is_new |= bool(row.frees) and not earlier.frees
        if not is_new:
            continue
        if earlier is not None:
            given.append(Revoke(**sign(), order=earlier.id))
        order = home_orders.order_for(entry, {**sign(), "until": None}, is_confirmed=moves)
        given.append(replace(order, is_noticed=None, frees=bool(row.frees) or None))
    return given


def _entries(builder: PlanBuilder, node: NodeName) -> list[Returning]:
    return [entry for entry in returning.find(builder) if entry.node == node]


def _names(entry: Returning) -> set[str]:
    names = {entry.name}
    for guest in filter(None, (entry.guest, entry.old)):
        names |= {guest.name, str(guest.vmid)}
    if entry.want is not None:
        names.add(entry.want.service)
    return names


def _plan(builder: PlanBuilder, wishes: Wishes) -> Failback:
    entries = _entries(builder, wishes.node)
    if wishes.rescue:
        guests = [_rescue(entry) for entry in entries if _names(entry) & wishes.rescue]
    else:
        rows = [_guest(entry, wishes) for entry in entries]
        guests = [
            _with_ha_failback(row, entry, rows) for row, entry in zip(rows, entries, strict=True)
        ]
    guests = [guest for guest in guests if guest.steps or guest.obstacle]
    guests += _unreadable(builder.inputs, wishes.node)
    destroys = any(guest.destroys_guest for guest in guests)
    return Failback(
        node=wishes.node,
        guests=tuple(guests),
        chores=tuple(chores.commands(builder)) if destroys else (),
    )


def _with_ha_failback(row: GuestReturn, entry: Returning, rows: list[GuestReturn]) -> GuestReturn:
    """Let PVE HA move a guest home again, if that causes no move which the plan lacks."""
    inputs, guest = entry.builder.inputs, entry.guest
    if guest is None or row.obstacle or not entry.lacks_ha_failback:
        return row
    if entry.is_away and row.migration is None and entry.is_outranked:
        return row
    moving = {other.vmid for other in rows if other.migration is not None}
    freed = moving | {other.vmid for other in rows if other.frees}
    for member in (guest, *entry.ha_group, *newer_data.partners(inputs.observed, guest)):
        if member.vmid not in freed and newer_data.open_to_ha(inputs, member):
            return row
    for member in entry.ha_group:
        if member.vmid not in moving and newer_data.is_outranked(
            inputs.observed, member, member.node
        ):
            return row
    return replace(
        row,
        steps=(*row.steps, "turn the failback of PVE HA on again"),
        ha_failback=newer_data.ha_failback(inputs.observed, guest, is_on=True),
    )


def _unreadable(inputs: PlanInput, node: NodeName) -> Iterator[GuestReturn]:
    """Yield the guests that can't be planned, so that they are not reported as done."""
    given: dict[VmId, Relocate | ReturnHome] = {
        **inputs.orders.relocations,
        **inputs.orders.returns,
    }
    for vmid, order in sorted(given.items()):
        guest = inputs.observed.guests.get(vmid)
        if order.node == node and guest is not None and not isinstance(guest.config, Known):
            obstacle = f"Guest {vmid} can't be read. Check node {guest.node}."
            yield GuestReturn(name=order.name, vmid=vmid, obstacle=obstacle)


def _guest(entry: Returning, wishes: Wishes) -> GuestReturn:
    guest = entry.guest
    row = GuestReturn(name=entry.name, vmid=guest.vmid if guest else None)
    obstacle = _obstacle(entry, wishes) or _obstacle_of_partner(entry, wishes)
    if obstacle or guest is None:
        return replace(row, obstacle=obstacle)
    if entry.lacks_disks:
        return _rejoin(row, entry, guest)

    if entry.old is not None:
        row = replace(row, repair=root_work.removal(entry, entry.old, guest), destroys_guest=True)
    else:
        row = replace(row, repair=root_work.clean_up(entry, guest))
    row = replace(row, steps=tuple(_repair_steps(entry, guest)))
    if entry.old_data:
        row = replace(
            row,
            frees=entry.old_data,
            has_last_data=entry.has_last_data,
            saved_at=obstacles.saved_at(entry, guest),
            warnings=tuple(_warnings(entry, guest)),
        )
    if entry.goes_home and not wishes.stays:
        row = _with_move(row, entry, guest, wishes)
    if not entry.awaits_ha:
        return row
    if row.move is not None:  # Before the move, PVE HA could begin a migration of its own.
        return replace(row, move=root_work.then_into_ha(row.move, entry, guest))
    return replace(row, repair=root_work.then_into_ha(row.repair, entry, guest))


def _rejoin(row: GuestReturn, entry: Returning, guest: ObservedGuest) -> GuestReturn:
    steps = ["go back to its own disks, and lose nothing", *_repair_steps(entry, guest)]
    remnant = root_work.remnant(entry)
    if remnant is not None:
        steps.append(f"destroy the empty VM {remnant.vmid}, which its failed restore has left")
    should_run = entry.want is not None and entry.want.power is Power.RUNNING
    return replace(
        row,
        steps=tuple(steps),
        starts=(should_run and not root_work.stays_off(entry, guest))
        or root_work.was_kept_off(entry),
        repair=root_work.rejoin(entry, guest),
        remnant=remnant,
    )


def _obstacle(entry: Returning, wishes: Wishes) -> str:
    if _names(entry) & wishes.skip:
        return "You have skipped it."
    is_denied = bool(_names(entry) & wishes.not_replaced)
    if entry.guest and (
        obstacle := obstacles.against_start(entry, entry.guest, is_denied=is_denied)
    ):
        return obstacle
    if entry.guest is not None and entry.lacks_disks:
        return obstacles.against_rejoin(entry, entry.guest)
    moving = entry.guest if entry.goes_home and not wishes.stays else None
    if moving is not None and (obstacle := obstacles.against_move(entry, moving)):
        return obstacle
    if not (entry.old_data or entry.old):
        return ""
    if obstacle := obstacles.against_freeing(entry, works=bool(_names(entry) & wishes.works)):
        return obstacle
    return "" if wishes.frees else "Its old disks are kept, so it stays where it is."


def _obstacle_of_partner(entry: Returning, wishes: Wishes) -> str:
    """Return why a guest waits for another one, which PVE HA would take along."""
    inputs = entry.builder.inputs
    if entry.guest is None or not entry.goes_home or wishes.stays:
        return ""
    if entry.guest.ha_state:
        entry.builder.ask(Questions(ha_rules=True))
    for partner in newer_data.partners(inputs.observed, entry.guest):
        entries = _entries(entry.builder, entry.node)
        other = next((listed for listed in entries if listed.guest is partner), None)
        if other is None:
            is_held = entry.node in newer_data.nodes_of(inputs, partner)
        else:
            needs_restart = migration.mode_of(partner) is MigrationMode.RESTART
            is_held = bool(_obstacle(other, wishes)) or (needs_restart and not wishes.restarts)
            is_held |= bool(ways_to_move.why_not_live_to(entry.builder, partner, entry.node))
        if is_held:
            return f"An HA rule would take {partner.name} along, which is left for later."
    return ""


def _repair_steps(entry: Returning, guest: ObservedGuest) -> Iterator[str]:
    if entry.old is not None:
        successor = f"{guest.name} ({guest.vmid})"
        yield f"destroy the old guest {entry.old.vmid}, which {successor} has replaced"
    elif entry.old_data:
        yield "give up its old disks"
    if entry.old_drives:
        yield "free its old cloud-init drive, which has no data"
    if entry.disabled_jobs:
        yield f"enable replication ({', '.join(entry.disabled_jobs)})"
    if entry.awaits_ha:
        yield "give it back to PVE HA"


def _warnings(entry: Returning, guest: ObservedGuest) -> Iterator[str]:
    sign = sign_of(entry.builder, guest, entry.want)
    if sign.life is not Life.APPLICATION:
        yield f"{sign.text} Try the application first."
    if only_copy := old_disks.only_copies(entry):
        yield only_copy
    if entry.relocation and (nodes := entry.relocation.order.earlier_nodes):
        yield f"The data that {' and '.join(nodes)} has kept since an earlier failure is given up too."
    if entry.old and entry.relocation and entry.relocation.has_run:
        yield (
            f"Guest {entry.old.vmid} has also run on {entry.old.node}, until it was replaced."
            " Its data from that time is deleted too."
        )
    if unsaved := BackupContent(kind=guest.kind, config=config_of(guest)).left_out:
        yield f"The backups of guest {guest.vmid} leave out {', '.join(unsaved)}."
    if entry.old is not None and not isinstance(entry.builder.inputs.observed.permissions, Known):
        yield (
            f"PVE deletes the permissions on guest {entry.old.vmid}, and qlop can't read them."
            f" Give them to guest {guest.vmid} first."
        )
    if undo := old_disks.undo_remedy(entry):
        yield undo


def _with_move(
    row: GuestReturn, entry: Returning, guest: ObservedGuest, wishes: Wishes
) -> GuestReturn:
    not_live = ways_to_move.why_not_live_to(entry.builder, guest, entry.node)
    mode = MigrationMode.RESTART if not_live else migration.mode_of(guest)
    obstacle = ""
    if mode is MigrationMode.RESTART and not wishes.restarts:
        obstacle = "Its move needs a restart. To allow that, add `--allow-restarts`."
    if not_live and entry.is_moved_by_root:
        obstacle = (
            f"It can't move live, because {not_live}. Shut it down in PVE, and start it again when"
            " it has moved. To leave the guests where they are, add `--stay`."
        )
    if entry.node in entry.builder.capacity.drained:
        obstacle = f"Node {entry.node} is drained. End its maintenance first."
    if obstacle:
        return row if row.steps else replace(row, obstacle=obstacle)
    how = {
        MigrationMode.ONLINE: "live",
        MigrationMode.OFFLINE: "stopped",
        MigrationMode.RESTART: "WITH A RESTART, which interrupts its users",
    }[mode]
    if mode is MigrationMode.RESTART and config_of(guest).pending:
        how += f" and applies pending changes of {', '.join(sorted(config_of(guest).pending))}"
    if not_live:
        how += f" ({not_live})"
    if entry.needs_job_home:
        how += ", with a replication job only for this move"
    return replace(
        row,
        steps=(*row.steps, f"move from {guest.node} to {entry.node}, {how}"),
        warnings=(*row.warnings, *_space_warnings(entry, guest)),
        migration=mode,
        starts=guest.power is Power.RUNNING,
        move=root_work.move(entry, guest) if entry.is_moved_by_root else None,
    )


def _space_warnings(entry: Returning, guest: ObservedGuest) -> Iterator[str]:
    """Warn of a live move that can fill a thin pool. Unlike qlop, PVE does not refuse it."""
    if not entry.is_moved_by_root or migration.mode_of(guest) is not MigrationMode.ONLINE:
        return
    observed = entry.builder.inputs.observed
    copied = migration.bytes_copied(guest, config_of(guest), observed, entry.node)
    for name, size in sorted(copied.items()):
        storage = observed.storages.get((name, entry.node))
        if storage is not None and storage.plugin == "lvmthin" and size > storage.free_bytes:
            yield (
                f"After a live move, its disks may use {rounded_size(size)}, and {name} has"
                f" {rounded_size(storage.free_bytes)} free now. A full pool stops all its guests."
                f" To leave all guests where they are, add `--stay`. {migration.KEEP_THIN}"
            )


def _rescue(entry: Returning) -> GuestReturn:
    old = entry.old
    row = GuestReturn(name=entry.name, vmid=entry.guest.vmid if entry.guest else None)
    if old is None:
        return replace(row, obstacle=f"It has no old guest. See {old_disks.RESCUE}.")
    if old.node == entry.node:
        return row
    if obstacle := obstacles.against_change(old):
        return replace(row, obstacle=obstacle)
    return replace(
        row,
        steps=(f"join the old guest {old.vmid} with its disks; do not start it",),
        repair=root_work.rescue(entry, old),
    )
