"""Decide when the turn of a guest ends: the guest is back, or has had its time to come back."""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.action.traits import RESTARTING_TASKS, TRAITS, Aim, traits_of
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import Update
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, health_of
from qlop.model.guest.works import BACK, CheckResult, Works
from qlop.model.history.turn import Turn
from qlop.model.plan import coming_back
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.preconditions.readiness import readiness_of

_SWITCHES = frozenset({Verb.SHUTDOWN, Verb.REBOOT, Verb.START})
"""These actions take minutes at most. A copy of disks or a playbook may take hours."""


def judged(builder: PlanBuilder, turn: Turn) -> tuple[Turn, str]:
    """Return a turn as it is now, and the reason if its guest has not come back."""
    inputs = builder.inputs
    want = inputs.desired.guests.get(turn.guest)
    guest = inputs.observed.guests.get(turn.vmid)
    back = replace(turn, ended_at=inputs.now, is_back=True)
    if want is None or want.power is not Power.RUNNING:
        is_off = guest is None or guest.power is Power.STOPPED
        return (turn if not is_off and _goes_on(builder, turn) else back), ""
    if _is_judged_bad(builder, turn):
        return replace(turn, ended_at=inputs.now), "its change has failed its trial"
    if _goes_on(builder, turn):
        return turn, ""
    why = _why_not_back(builder, want, turn)
    if not why:
        return back, ""
    return (turn, "") if _has_time(builder, turn) else (replace(turn, ended_at=inputs.now), why)


def result_of(
    builder: PlanBuilder, want: DesiredGuest, labels: frozenset[str], after: datetime | None = None
) -> CheckResult:
    """Return whether a guest works. Of the checks that only report, only ``labels`` matter."""
    vmid = builder.ownership.owned[want.replica].vmid
    health = builder.inputs.observed.whole_health(vmid)
    if health is not None and health.checks and not health.is_cut_off:
        states = [
            state for state in health.checks if not state.only_reports or state.label in labels
        ]
        if not states:
            return CheckResult(works=Works.UNCHECKED)
        health = health_of(tuple(states))
    return coming_back.result_for(builder.inputs, want, vmid, health, after=after)


def _goes_on(builder: PlanBuilder, turn: Turn) -> bool:
    """Return whether a step of the change is planned or runs, in qlop or in PVE."""
    for action in builder.working.values():
        step = action.intended
        if step.subject == turn.guest and TRAITS[step.verb].aim is Aim.MANIFEST:
            return step.verb not in _SWITCHES or _has_time(builder, turn)
    if not _has_time(builder, turn):
        return False
    aims = {traits_of(planned.action).aim for planned in builder.actions.get(turn.guest, ())}
    task = builder.tasks.get(turn.vmid)
    if Aim.MANIFEST in aims or (task is not None and task.verb in RESTARTING_TASKS):
        return True
    guest = builder.inputs.observed.guests.get(turn.vmid)
    if guest is None or not power_tasks.slow_shutdown(builder, guest, power_tasks.IGNORED_AFTER):
        return False
    builder.replan_at(builder.inputs.now)
    return True


def _why_not_back(builder: PlanBuilder, want: DesiredGuest, turn: Turn) -> str:
    """Return why a guest that should run is not back, empty if it is."""
    inputs = builder.inputs
    listed = inputs.observed.guests.get(turn.vmid)
    if listed is not None and not inputs.observed.is_online(listed.node):
        return f"its node {listed.node} is offline"
    if listed in builder.ownership.unread:
        return "qlop can't read it"
    condition, why = readiness_of(builder, want)
    if condition is not Condition.HEALTHY:
        return why or "its health is unknown"
    guest = builder.ownership.owned[want.replica]
    service = inputs.desired.services[want.service]
    before = inputs.history.checks_before.get(want.replica)
    is_restarted = builder.last_starts.get(want.name, turn.began_at) > turn.began_at
    after = turn.began_at if is_restarted else None
    result = result_of(builder, want, before.labels if before else frozenset(), after)
    if result.works not in BACK:
        return result.message or "its health checks have not passed yet"
    if turn.worked_before and guest.vmid in inputs.silent_agents:
        return "its guest agent does not answer"

    until = None
    if result.works is Works.UNCHECKED:
        until = coming_back.starting_until(inputs, guest, service.update.ready_after)
    elif not is_restarted:  # The checks keep their result until they have failed often enough.
        times_to_fail = [check.interval * check.failures for check in service.all_checks]
        until = turn.acted_at + max(times_to_fail, default=timedelta())
    if until is None or until <= inputs.now:
        return ""
    builder.replan_at(until)
    return "it may still be starting"


def _is_judged_bad(builder: PlanBuilder, turn: Turn) -> bool:
    """Return whether the change is undone. The guest may then work, but the next would break too."""
    bad = builder.inputs.history.bad.get(turn.service, ())
    return any(trial.subject == turn.guest and trial.at >= turn.began_at for trial in bad)


def _has_time(builder: PlanBuilder, turn: Turn) -> bool:
    inputs = builder.inputs
    want = inputs.desired.guests.get(turn.guest)
    update = inputs.desired.services[want.service].update if want else Update()
    until = turn.acted_at + max(update.progress_deadline, update.ready_after + agent_limits.BOOT)
    if want is not None and want.replica in builder.working:
        until += want.shutdown_timeout
    if inputs.history.runs:  # After qlop's own start, no check has a result yet.
        until = max(until, inputs.history.runs[-1].first.at + agent_limits.BOOT)
    if inputs.now >= until or inputs.is_future(turn.acted_at):
        return False
    builder.replan_at(until)
    return True
