"""Report what is left to do after a dead node, in the cycle of a watcher, which has no plan."""

from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node import moved_guest
from qlop.rules.failback import old_disks
from qlop.rules.new_vmid import left_behind


def open_work(inputs: PlanInput) -> tuple[tuple[Finding, ...], Questions]:
    """Return the findings, and what the next cycle has to read."""
    is_taken = any(known.taken_from for known in inputs.history.last_known.values())
    if not (inputs.orders.relocations or inputs.orders.returns or is_taken):
        return (), Questions()
    builder = PlanBuilder(inputs)
    moved_guest.watch(builder)
    findings = (*old_disks.findings(builder), *left_behind.of_chores(builder))
    return findings, builder.questions
