"""Check that a plan never works against PVE HA.

This uses only the observation: the state of a guest in HA, and the comment of its resource.
"""

from collections.abc import Iterator

from qlop.cycle.safety.finding import refused
from qlop.model.action import action as act
from qlop.model.action import expect
from qlop.model.action.traits import shuts_container_down, shuts_down_without_force
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.ids import NodeName
from qlop.model.messages.finding import Finding
from qlop.model.observed.replication import ReplicationJob
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.renames import cluster_names
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.model.subject import Subject, SubjectKind

_RESTING = frozenset({"started", "stopped", "disabled"})

_THROUGH_HA = act.StartGuest | act.ShutdownGuest | act.MigrateGuest
_RESTARTS = act.RebootGuest | act.RestartGuest | act.ResetGuest | act.RestartUnit | act.ResumeGuest
_NEEDS_STOPPED_GUEST = act.RollbackSnapshot | act.ReassignDisk | act.DestroyGuest


def check_ha_guests(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that PVE HA would undo, or that disturb its work.

    Only the first action on a guest is sent, so the later ones are checked in a later plan.
    """
    # Read backwards, each action replaces the later ones of its guest.
    first_actions = {planned.action.subject: planned for planned in reversed(plan.on_guests)}
    for planned in first_actions.values():
        guest = inputs.observed.guests.get(planned.action.vmid)
        if guest is None or guest.ha_state in {"", "ignored"}:
            continue
        if has_own_resource(inputs, guest):
            why = _objection(inputs, planned, guest)
        elif _needs_ownership(planned):
            why = "changes a guest whose HA resource qlop does not manage"
        else:
            why = ""
        if why:
            yield refused(planned, "ha-managed", why)


def has_own_resource(inputs: PlanInput, guest: ObservedGuest) -> bool:
    """Return whether the HA resource of a guest is known, and has the owner mark of this qlop."""
    listing = inputs.observed.objects.get(SubjectKind.HA_RESOURCE)
    if listing is None or not isinstance(listing.found, Known):
        return False
    prefix = "vm" if guest.kind is GuestKind.VM else "ct"
    subject = Subject(SubjectKind.HA_RESOURCE, f"{prefix}:{guest.vmid}")
    resource = listing.found.value.get(subject.object_id)
    if resource is None:
        return False
    renames = in_force(inputs.orders, inputs.now).renames
    names = set(cluster_names(renames, inputs.desired.cluster.name))
    return is_ours(resource, names)


def _needs_ownership(planned: PlannedAction) -> bool:
    """Return whether an action changes the power of a guest for longer than a restart.

    qlop may do that to a guest in PVE HA only if it also manages the HA resource.
    """
    if isinstance(planned.action, act.StartGuest):
        completes_replacement = expect.COMPLETION.is_in(planned)
        return not completes_replacement
    if shuts_down_without_force(planned.action):
        return True
    return isinstance(planned.action, act.ShutdownGuest | _NEEDS_STOPPED_GUEST)


def _objection(inputs: PlanInput, planned: PlannedAction, guest: ObservedGuest) -> str:
    """Return why an action on a guest with an HA resource of qlop is unsafe, empty if it is safe."""
    action = planned.action
    if isinstance(action, _NEEDS_STOPPED_GUEST) or _ends_turn(planned, guest):
        return "relies on a stopped guest that PVE HA could start"
    if not isinstance(action, _THROUGH_HA | _RESTARTS):
        return ""  # The action neither starts, stops, restarts nor moves the guest.
    if inputs.observed.ha_ignores_guests and not isinstance(action, act.MigrateGuest):
        return ""  # At present, PVE HA leaves starts and stops to PVE.

    state = guest.ha_state
    is_about_to_start = state == "started" and guest.power is Power.STOPPED
    if state not in _RESTING or is_about_to_start:
        return f"changes a guest on which PVE HA is working, or has failed (state: {state})"
    if shuts_container_down(action):
        return "leaves the shutdown of a container to PVE HA, which fails if that takes long"
    if shuts_down_without_force(action):
        return "lets PVE HA stop a guest by force, which its manifest does not allow"
    if isinstance(action, act.MigrateGuest) and _lacks_copy(inputs, guest, action):
        return f"moves a guest of PVE HA to {action.target}, which has no copy of its disks"
    return ""


def _ends_turn(planned: PlannedAction, guest: ObservedGuest) -> bool:
    """Return whether an action writes that another guest takes over from this stopped one."""
    if not isinstance(planned.action, act.ConfigureGuest):
        return False
    if planned.precondition is None or planned.precondition.power is not Power.STOPPED:
        return False
    new_mark = parse_mark(planned.action.set.get("description", ""))
    if new_mark is None or not new_mark.line:
        return False
    # The last entry of the line names the guest in use.
    return new_mark.line[-1].vmid != guest.vmid


def _lacks_copy(inputs: PlanInput, guest: ObservedGuest, action: act.MigrateGuest) -> bool:
    """Return whether a guest is known to be replicated, but not to the target of its migration."""
    replication = inputs.observed.replication
    if not isinstance(replication, Known):
        return False
    jobs = replication.value.get(guest.vmid, ())
    if not jobs:
        return False
    for job in jobs:
        has_copied = job.is_enabled and job.synced_at is not None
        if has_copied and node_of_copy(job, guest) == action.target:
            return False
    return True


def node_of_copy(job: ReplicationJob, guest: ObservedGuest) -> NodeName | None:
    """Return the node to which a job copies the disks of a guest."""
    # After a failover, the guest is on the target of its job, until PVE turns the job around.
    if job.target == guest.node:
        return job.source
    return job.target
