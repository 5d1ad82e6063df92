"""Plan guests as if PVE were not copying them. The plan of a locked guest only says that it waits."""

from dataclasses import replace

from qlop.cycle.planner import later_input, nights, planner
from qlop.cycle.safety.audit import checked
from qlop.model.status.cycle_result import CycleResult, problem_of


def planned(result: CycleResult) -> CycleResult:
    """Return the plan for the time after backups, migrations, and tasks without a lock."""
    inputs = result.inputs
    if inputs is None or problem_of(result):
        return result
    later = later_input.after_copies(inputs)
    if later is inputs:
        return result
    plan = checked(later, planner.plan(later))
    status = replace(result.status, nights=nights.foresee(later, plan, result.status.nights))
    return replace(result, inputs=later, plan=plan, status=status)
