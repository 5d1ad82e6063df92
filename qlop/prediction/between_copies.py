"""Plan guests as if PVE were not copying them. The plan of a locked guest only says that it waits."""

from dataclasses import replace
from typing import Final

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import checked
from qlop.model.status.cycle_result import CycleResult, problem_of

_LOCKS: Final = frozenset({"backup", "snapshot", "snapshot-delete", "migrate"})
"""The tasks with these locks can take hours, and leave the configuration as it is."""


def planned(result: CycleResult) -> CycleResult:
    """Return the plan for the time after backups, migrations, and tasks without a lock."""
    inputs = result.inputs
    if inputs is None or problem_of(result):
        return result
    observed = inputs.observed
    history = inputs.history
    busy = {task.vmid for task in observed.tasks if not task.exit_status}
    unlocked = {}
    for vmid, guest in observed.guests.items():
        if guest.lock in _LOCKS or (vmid in busy and not guest.lock):
            unlocked[vmid] = replace(guest, lock="")
    if not unlocked:
        return result
    tasks = tuple(task for task in observed.tasks if task.exit_status or task.vmid not in unlocked)
    inflight = {}
    for subject, running in history.inflight.items():
        if running.intended.vmid not in unlocked:
            inflight[subject] = running
    later = replace(
        inputs,
        observed=replace(observed, guests={**observed.guests, **unlocked}, tasks=tasks),
        history=replace(history, inflight=inflight),
    )
    return replace(result, inputs=later, plan=checked(later, planner.plan(later)))
