"""Return from a restored guest to the one that it replaced, because a person ordered it.

The restored guest is marked as replaced, and stopped. Then the previous guest gets the next
generation, which makes it the active one. The restored guest is kept like every replaced guest.
"""

from dataclasses import replace

from qlop.model.action.action import ConfigureGuest, MarkForReplacement
from qlop.model.desired.source_name import guest_name
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import EXPECTS_DIGEST
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders import UndoRestore
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.verdict import Held, Hold
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.builder.proposal import Proposal, precondition_of, replica_of, unchanged_guest
from qlop.planner.config.config_diff import OWNER_MARK, change_of
from qlop.planner.facets import power
from qlop.planner.ownership.ownership import config_of, mark_of
from qlop.planner.preconditions import availability
from qlop.planner.replacement.replace_guest import notes_with_mark


def plan_undo(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal | None:
    """Return the next action that returns to the previous guest, None if nobody ordered it."""
    order = builder.orders.restores.get(replica_of(want))
    if not isinstance(order, UndoRestore):
        return None
    if (order.vmid, order.generation) != (guest.vmid, mark_of(guest).generation):
        return None
    older = builder.ownership.predecessors.get(replica_of(want), ())
    previous = next((one for one in older if one.vmid == order.previous), None)
    if previous is None or config_of(previous).hardware_id != order.hardware_id:
        return Proposal(
            held=Held(
                reason=Hold.REPLACEMENT,
                message=f"{order.by} ordered to return to guest {order.previous}, which no longer"
                f" exists. Guest {guest.vmid} stays in use.",
                remedy=f"`qlop revoke {order.id}`",
            )
        )
    held = availability.hold(builder, want.name, previous)
    if held is not None:
        return Proposal(held=held)
    reason = f"{order.by} ordered to return to guest {previous.vmid}"
    build = guest_name(previous.vmid)
    if mark_of(guest).next_build != build:
        return Proposal(steps=(_marking(want, guest, have, build, reason),))
    if guest.power is not Power.STOPPED:
        stopped = replace(want, power=Power.STOPPED)
        shutdown = power.plan_power(stopped, guest, have)
        steps = tuple(replace(step, reason=reason) for step in shutdown.steps)
        return replace(shutdown, steps=steps)
    return Proposal(steps=(_return(want, guest, previous, reason),))


def _marking(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, build: str, reason: str
) -> ProposedAction:
    boots = have.options.get("onboot") == "1"
    mark = replace(mark_of(guest), next_build=build, moved_disks=(), boots=boots)
    action = MarkForReplacement(
        subject=want.name,
        vmid=guest.vmid,
        kind=guest.kind,
        node=guest.node,
        digest=have.digest,
        build=build,
        moved_disks=(),
        writes=notes_with_mark(have, mark) | ({"onboot": "0"} if boots else {}),
    )
    return ProposedAction(
        action=action,
        reason=reason,
        impact=Impact.DATA_LOSS,
        precondition=precondition_of(have),
        expects={EXPECTS_DIGEST: have.digest},
    )


def _return(
    want: DesiredGuest, guest: ObservedGuest, previous: ObservedGuest, reason: str
) -> ProposedAction:
    """Return the write that makes the previous guest the active one."""
    have, old = config_of(previous), mark_of(previous)
    mark = replace(
        old, generation=mark_of(guest).generation + 1, next_build="", moved_disks=(), boots=False
    )
    action = ConfigureGuest(
        subject=want.name,
        vmid=previous.vmid,
        kind=previous.kind,
        node=previous.node,
        digest=have.digest,
        set=notes_with_mark(have, mark) | ({"onboot": "1"} if old.boots else {}),
    )
    precondition = precondition_of(have, Power.STOPPED)
    return ProposedAction(
        action=action,
        reason=reason,
        impact=Impact.NONE,
        precondition=replace(precondition, other_guest=unchanged_guest(guest)),
        expects={EXPECTS_DIGEST: have.digest},
        changes=(change_of(OWNER_MARK, "replaced", "active", Impact.NONE),),
    )
