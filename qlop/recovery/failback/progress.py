"""Compare the cluster with the plan that a person has confirmed."""

from dataclasses import replace

from qlop.model.action.action import MigrateGuest, RemoveObject, ShutdownGuest, StartGuest
from qlop.model.guest.guest import Power
from qlop.model.observed import ha_objects
from qlop.model.plan.failback import Failback
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.plan.relocation import MIGRATIONS
from qlop.model.subject import SURVIVE_KINDS
from qlop.model.value_class import value_class

_TASKS = MIGRATIONS | {"qmdestroy", "vzdestroy", "imgdel"}


@value_class
class Progress:
    """The ``agreed`` plan, and the ``rest`` that a new plan has for ``inputs``."""

    agreed: Failback
    rest: Failback
    inputs: PlanInput

    @property
    def awaits_root(self) -> dict[str, tuple[str, ...]]:
        """Return the open steps of each guest for which the block has not done its work."""
        agreed = {guest.name for guest in self.agreed.guests if guest.needs_root}
        waiting = (guest for guest in self.rest.guests if guest.needs_root)
        return {guest.name: guest.steps for guest in waiting if guest.name in agreed}

    @property
    def is_busy(self) -> bool:
        """Return whether a task of the block is running. Its lock looks like an obstacle."""
        vmids = set()
        for guest in self.agreed.guests:
            vmids |= {work.vmid for work in (guest.repair, guest.move) if work is not None}
        running = (task for task in self.inputs.observed.tasks if not task.exit_status)
        return any(task.verb in _TASKS and task.vmid in vmids for task in running)

    @property
    def stopped(self) -> list[str]:
        """Return the guests that should run afterwards, and do not."""
        names = []
        for row in self.agreed.ready:
            guest = self.inputs.observed.guests.get(row.vmid) if row.vmid else None
            if row.starts and (guest is None or guest.power is not Power.RUNNING):
                names.append(row.name)
        return names

    @property
    def is_done(self) -> bool:
        """Return whether nothing of the agreed plan is left to wait for."""
        agreed = {guest.name for guest in self.agreed.ready}
        return not self.stopped and agreed.isdisjoint(guest.name for guest in self.rest.ready)

    def left(self) -> dict[str, str]:
        """Return why each guest is not as before."""
        reasons = dict.fromkeys(self.stopped, "It is not running. See `qlop status`.")
        for guest in self.rest.guests:
            reasons[guest.name] = guest.obstacle or f"Not done: {'; '.join(guest.steps)}."
            if guest.name in self.awaits_root:
                reasons[guest.name] += " Read the output of the block, and the tasks in PVE."
        return reasons


def shown_part(agreed: Failback, plan: Plan) -> Plan:
    """Return a plan with only the actions that the person has seen, for a run without a daemon."""
    others = {step.action.subject for step in plan.actions if not _is_shown(agreed, plan, step)}
    shown = (step for step in plan.actions if step.action.subject not in others)
    return replace(plan, actions=tuple(shown))


def _is_shown(agreed: Failback, plan: Plan, step: Planned) -> bool:
    vmids = {guest.vmid for guest in agreed.ready}
    if not isinstance(step, PlannedAction):
        about = step.action.about
        if about.kind not in SURVIVE_KINDS or isinstance(step.action, RemoveObject):
            return False
        return ha_objects.vmid_of(about.name) in vmids
    action = step.action
    if action.vmid not in vmids:
        return False
    if isinstance(action, MigrateGuest):
        return action.target == agreed.node
    if isinstance(action, ShutdownGuest):
        return any(move.vmid == action.vmid for drain in plan.drains for move in drain.guests)
    return isinstance(action, StartGuest) or step.disruption is None
