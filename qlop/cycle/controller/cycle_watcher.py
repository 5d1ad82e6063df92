"""Keep what a qlop that only watches needs from one cycle to the next."""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.controller.features import CycleFeatures
from qlop.cycle.controller.status.watch_status import WatchStatus
from qlop.cycle.controller.watched_failback import open_work
from qlop.model.history.records import History
from qlop.model.messages.finding import Finding
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.orders.active_orders import Orders
from qlop.model.plan import relocation
from qlop.model.plan.plan import PlanInput

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.cycle.controller.watched_hardware import WatchedHardware


@dataclass(slots=True, kw_only=True)
class CycleWatcher:
    """The parts that replace the manifests and the planner in the cycles of a watcher."""

    statuses: WatchStatus
    hardware: WatchedHardware | None = None

    def wanted_reads(
        self, features: CycleFeatures, orders: Orders, last_inputs: PlanInput | None
    ) -> WantedReads:
        """Return what the next observation must read."""
        history = last_inputs.history if last_inputs is not None else History()
        # PVE may wrongly list a guest from a dead node as running, so its new node is asked.
        moved = relocation.unproven(orders, history)
        wanted = features.reads_of_watcher()
        questions = wanted.questions.joined(self.statuses.questions)
        return replace(wanted, questions=questions, power_of=frozenset(moved))

    def with_hardware(self, inputs: PlanInput, machine: OwnMachine) -> PlanInput:
        """Return ``inputs`` with what is remembered about the hardware."""
        if self.hardware is None:
            return inputs
        return self.hardware.follow(replace(inputs, machine=machine))

    def follow_failback(self, inputs: PlanInput) -> tuple[Finding, ...]:
        """Return what is left to do after a dead node, and let the next cycle read for that."""
        findings, next_questions = open_work(inputs)
        self.statuses.questions = next_questions
        return tuple(findings)
