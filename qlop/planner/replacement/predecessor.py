"""Check a new guest after a replacement, and shut down the old guest, its predecessor.

After that, the rules for removed guests apply to the predecessor (``removed_guest``).
"""

from dataclasses import replace

from qlop.model.desired.rollout import ReplacementOrder, RollbackMode
from qlop.model.desired.source_name import is_restored, source_text
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.verdict import Converged, Held, Hold
from qlop.model.text import sentence
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.builder.proposal import Proposal, precondition_of, replica_of
from qlop.planner.facets import power
from qlop.planner.ownership.ownership import config_of, mark_of
from qlop.planner.preconditions.readiness import readiness_of
from qlop.planner.replacement import blockers


def missing_disk_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return the hold of a guest that did not get a disk of its predecessor, else None."""
    predecessors = builder.ownership.predecessors.get(replica_of(want), ())
    return blockers.missing_disk_hold(want, guest, predecessors[-1]) if predecessors else None


def with_onboot(builder: PlanBuilder, want: DesiredGuest) -> DesiredGuest:
    """Return the desired state of a new guest, with the ``onBoot`` of its predecessor.

    This applies if the manifest does not declare ``onBoot``. During the replacement, the new guest
    does not start with its node, so that it does not run beside the old one.
    """
    predecessors = builder.ownership.predecessors.get(replica_of(want), ())
    if not predecessors or "onboot" in want.options or not mark_of(predecessors[-1]).boots:
        return want
    return replace(want, options={**want.options, "onboot": "1"})


def hold_unhealthy(builder: PlanBuilder) -> None:
    """Hold the guests that replaced another one, are not healthy, and are not healed."""
    for name, found in sorted(builder.verdicts.items()):
        want = builder.source.desired.guests.get(name)
        if want is None or not isinstance(found.verdict, Converged):
            continue
        predecessors = builder.ownership.predecessors.get(replica_of(want), ())
        if predecessors and want.power is Power.RUNNING:
            condition, why = readiness_of(builder, want)
            if condition is Condition.UNHEALTHY:
                builder.hold(name, _unhealthy_hold(builder, want, predecessors[-1], why))


def _unhealthy_hold(
    builder: PlanBuilder, want: DesiredGuest, old: ObservedGuest, why: str
) -> Held:
    state = "still runs" if old.power is Power.RUNNING else "is stopped and kept"
    moved_disks = ", ".join(mark_of(old).moved_disks)
    rest = f" Its disk {moved_disks} is now in this guest." if moved_disks else ""
    source = source_text(mark_of(old).build)
    mode = builder.source.desired.services[want.service].rollback.mode
    not_undone = " rollback: auto does not undo replacements." if mode is RollbackMode.AUTO else ""
    remedy = (
        f"Repair the guest. Or return to guest {old.vmid}: `qlop restore {want.name} --undo`."
        if is_restored(mark_of(old).next_build)
        else f"Repair the guest. Or restore the manifest: qlop then builds a new one from {source},"
        " with the persistent disks."
    )
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"The guest replaced {old.vmid} and is not healthy: {why}. Guest"
        f" {old.vmid} {state}.{rest}{not_undone}",
        remedy=remedy,
    )


def text(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return the guest that has replaced this one, such as ``replaced by guest 10001``."""
    mark = mark_of(guest)
    return f"replaced by guest {builder.ownership.owned[mark.service, mark.index].vmid}"


def shut_down(
    builder: PlanBuilder, name: GuestName, want: DesiredGuest, guest: ObservedGuest
) -> Proposal | None:
    """Return the shutdown of a running predecessor, or why it is kept.

    None if the rules for removed guests apply. With start-first, the old guest runs until the new
    one is healthy. With stop-first, a person must have started it, and both would use the same
    addresses.
    """
    condition, why = readiness_of(builder, want)
    order = builder.source.desired.services[want.service].update.order
    replaced = text(builder, guest)
    if guest.power is Power.STOPPED:
        held = blockers.missing_disk_hold(want, builder.ownership.owned[replica_of(want)], guest)
        if held is not None:
            return Proposal(held=held)
        if want.power is not Power.RUNNING or condition is Condition.HEALTHY:
            return None
        return _waiting(want, f"The guest was {replaced}. It is kept", why)
    if order is ReplacementOrder.START_FIRST and condition is not Condition.HEALTHY:
        return _waiting(want, f"The guest was {replaced}. It keeps running", why)
    step = ProposedAction(
        action=power.shutdown(name, guest, want.shutdown_timeout, force_stop=want.may_stop),
        reason=replaced,
        impact=Impact.DOWNTIME,
        precondition=precondition_of(config_of(guest), Power.RUNNING),
    )
    return Proposal(steps=(step,))


def _waiting(want: DesiredGuest, state: str, why: str) -> Proposal:
    message = sentence(f"{state} until its successor is healthy: {why}")
    remedy = f"For details: `qlop explain {want.name}`."
    return Proposal(held=Held(reason=Hold.REPLACEMENT, message=message, remedy=remedy))
