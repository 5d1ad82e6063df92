"""Decide whether the reboot of a container may stop it by force, whichever rule has planned it.

Normally it may not: qlop shuts the container down, and starts it. PVE's own reboot kills the
container after the timeout, so it needs ``shutdown.thenStop`` or an approval. Nothing else is
possible in an HA resource of somebody else, because a shutdown would change that resource.
"""

from dataclasses import replace

from qlop.model.action.action import RebootGuest, RestartGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.purpose import purpose_of
from qlop.model.plan.plan import PlannedAction
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power

_WHY = "to reboot the container, by force if necessary, because PVE HA allows no other reboot"


def hold_unapproved(builder: PlanBuilder) -> None:
    """Ask before each reboot that needs force, unless the manifest allows it."""
    for subject, chain in [*builder.actions.items()]:
        for planned in chain:
            if not _is_reboot(planned) or _manifest_allows(builder, planned):
                continue
            if not _needs_force(builder, planned):
                continue
            if held := approvals.approval_hold(builder, planned, _WHY):
                builder.hold_from(subject, planned.id, held)
                break


def allow_force(builder: PlanBuilder) -> None:
    """Mark these reboots in the plan and in the requests. Their ids stay the same."""
    for subject, chain in [*builder.actions.items()]:
        builder.annotate(subject, [_with_force(builder, planned) for planned in chain])
    for request in [*builder.awaiting_approval.values()]:
        if isinstance(request, PlannedAction) and _is_reboot(request):
            builder.request(_with_force(builder, request))


def _with_force(builder: PlanBuilder, planned: PlannedAction) -> PlannedAction:
    if not _is_reboot(planned):
        return planned
    assert isinstance(planned.action, RebootGuest | RestartGuest)
    may_force = _manifest_allows(builder, planned) or _needs_force(builder, planned)
    return replace(planned, action=replace(planned.action, force_stop=may_force))


def _is_reboot(planned: PlannedAction) -> bool:
    action = planned.action
    return isinstance(action, RebootGuest | RestartGuest) and action.kind is GuestKind.CONTAINER


def _manifest_allows(builder: PlanBuilder, planned: PlannedAction) -> bool:
    if purpose_of(planned.service) is not None:
        return True  # A temporary copy has no data to lose.
    want = builder.inputs.desired.guests.get(planned.action.subject)
    return want is not None and want.may_stop


def _needs_force(builder: PlanBuilder, planned: PlannedAction) -> bool:
    guest = builder.inputs.observed.guests.get(planned.action.vmid)
    return guest is not None and power.is_in_unmanaged_ha(builder, guest)
