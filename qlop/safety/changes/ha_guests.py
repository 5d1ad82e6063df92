"""Check that a plan never works against PVE HA.

This uses only the observation: the state of a guest in HA, and the comment of its resource.
"""

from collections.abc import Iterator

from qlop.model.action import action as act
from qlop.model.action import expect
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.renames import cluster_names
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.model.subject import Subject, SubjectKind
from qlop.safety.finding import refused

_RESTING = frozenset({"started", "stopped", "disabled"})

_THROUGH_HA = act.StartGuest | act.ShutdownGuest | act.MigrateGuest
_RESTARTS = act.RebootGuest | act.RestartGuest | act.ResetGuest | act.RestartUnit | act.ResumeGuest
_AGAINST_HA = act.RollbackSnapshot | act.ReassignDisk


def check_ha_guests(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that PVE HA would undo, or that disturb its work.

    Only the first action on a guest is sent, so the later ones are checked in a later plan.
    """
    first = {planned.action.subject: planned for planned in reversed(plan.on_guests)}
    for planned in first.values():
        guest = source.observed.guests.get(planned.action.vmid)
        if guest is None or guest.ha_state in {"", "ignored"}:
            continue
        if has_own_resource(source, guest):
            why = _objection(source, planned, guest)
        elif _needs_ownership(planned):
            why = "changes a guest whose HA resource qlop does not manage"
        else:
            why = ""
        if why:
            yield refused(planned, "ha-managed", why)


def has_own_resource(source: PlanInput, guest: ObservedGuest) -> bool:
    """Return whether the HA resource of a guest is known, and has the owner mark of this qlop."""
    listing = source.observed.objects.get(SubjectKind.HA_RESOURCE)
    if listing is None or not isinstance(listing.found, Known):
        return False
    name = f"{'vm' if guest.kind is GuestKind.VM else 'ct'}:{guest.vmid}"
    found = listing.found.value.get(Subject(SubjectKind.HA_RESOURCE, name).object_id)
    renames = in_force(source.orders, source.now).renames
    return found is not None and is_ours(
        found, {*cluster_names(renames, source.desired.cluster.name)}
    )


def _needs_ownership(planned: PlannedAction) -> bool:
    """Return whether an action changes the power of a guest for longer than a restart."""
    if isinstance(planned.action, act.StartGuest):
        return not expect.COMPLETION.is_in(planned)
    return isinstance(planned.action, act.ShutdownGuest | act.DestroyGuest | _AGAINST_HA)


def _objection(source: PlanInput, planned: PlannedAction, guest: ObservedGuest) -> str:
    action, state = planned.action, guest.ha_state
    if isinstance(action, _AGAINST_HA | act.DestroyGuest) or _ends_turn(planned, guest):
        return "relies on a stopped guest that PVE HA could start"
    if not isinstance(action, _THROUGH_HA | _RESTARTS) or (
        source.observed.ha_ignores_guests and not isinstance(action, act.MigrateGuest)
    ):
        return ""
    if state not in _RESTING or (state == "started" and guest.power is Power.STOPPED):
        return f"changes a guest on which PVE HA is working, or has failed (state: {state})"
    if isinstance(action, act.ShutdownGuest) and not action.force_stop:
        return "lets PVE HA stop a guest by force, which its manifest does not allow"
    if isinstance(action, act.MigrateGuest) and _lacks_copy(source, guest, action):
        return f"moves a guest of PVE HA to {action.target}, which has no copy of its disks"
    return ""


def _ends_turn(planned: PlannedAction, guest: ObservedGuest) -> bool:
    """Return whether an action writes that another guest takes over from this stopped one."""
    action, expected = planned.action, planned.precondition
    if not isinstance(action, act.ConfigureGuest) or not expected:
        return False
    mark = parse_mark(action.set.get("description", ""))
    has_ended = mark is not None and any(turn.vmid != guest.vmid for turn in mark.line[-1:])
    return has_ended and expected.power is Power.STOPPED


def _lacks_copy(source: PlanInput, guest: ObservedGuest, action: act.MigrateGuest) -> bool:
    found = source.observed.replication
    jobs = found.value.get(guest.vmid, ()) if isinstance(found, Known) else ()
    return bool(jobs) and not any(
        job.synced_at is not None
        and job.is_enabled
        and action.target == (job.source if job.target == guest.node else job.target)
        for job in jobs
    )
