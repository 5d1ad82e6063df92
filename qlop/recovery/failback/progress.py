"""Compare the cluster with the plan that a person has confirmed."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action.action import MigrateGuest, RemoveObject, ShutdownGuest, StartGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.works import BACK, time_to_pass
from qlop.model.messages.text import sentence
from qlop.model.observed import ha_objects
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan import coming_back
from qlop.model.plan.failback import Failback
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import MIGRATIONS
from qlop.model.subject import SURVIVE_KINDS
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.preconditions.signs_of_life import Life, sign_of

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

    @property
    def not_back(self) -> dict[str, str]:
        """Return why guests do not work, although all their steps are done."""
        reasons = _why_not_back(PlanBuilder(self.inputs), self.agreed)
        for guest in self.rest.ready:
            reasons.pop(guest.name, None)
        return reasons

    @property
    def time_to_pass(self) -> timedelta:
        """Return how long the checks of these guests may need after a start."""
        desired = self.inputs.desired
        wanted = (desired.guests[name] for name in desired.guests.keys() & self.not_back.keys())
        times = (time_to_pass(desired.services[want.service].all_checks) for want in wanted)
        return max(times, default=timedelta())

    def left(self) -> dict[str, str]:
        """Return why each guest is not as before."""
        reasons = dict.fromkeys(self.stopped, "It is not running. See `qlop status`.")
        reasons |= self.not_back
        for guest in self.rest.guests:
            reasons[guest.name] = guest.obstacle or f"Not done: {'; '.join(guest.steps)}."
            if guest.name in self.awaits_root:
                reasons[guest.name] += " Read the output of the block, and the tasks in PVE."
        return reasons


def started(inputs: PlanInput, agreed: Failback) -> dict[str, ObservedGuest]:
    """Return the running guests that the plan moves or starts."""
    guests = {}
    for row in agreed.ready:
        guest = inputs.observed.guests.get(row.vmid) if row.vmid else None
        if row.starts and guest is not None and guest.power is Power.RUNNING:
            guests[row.name] = guest
    return guests


def questions(inputs: PlanInput, agreed: Failback) -> Questions:
    """Return what must be read to tell whether these guests are back."""
    builder = PlanBuilder(inputs)
    _why_not_back(builder, agreed)
    return builder.questions


def _why_not_back(builder: PlanBuilder, agreed: Failback) -> dict[str, str]:
    """Return why these guests are not back: a failed check, a missing mount or a silent agent."""
    inputs = builder.inputs
    reasons = {}
    for name, guest in started(inputs, agreed).items():
        replica = builder.replicas.get(guest.vmid)
        want = builder.wanted.get(replica) if replica else None
        sign = sign_of(builder, guest, want)
        why = sign.text if sign.life is Life.DOWN else ""
        if sign.is_only_silent and guest.vmid not in (inputs.known_agents or ()):
            why = ""  # The agent may never have been installed.
        if want is not None:
            health = inputs.observed.whole_health(guest.vmid)
            result = coming_back.result_for(inputs, want, guest.vmid, health)
            if result.works not in BACK:
                why = sentence(f"It runs on {guest.node}, but it is not healthy: {result.message}")
        if why:
            reasons[name] = f"{why} See `qlop explain {name}`."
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
