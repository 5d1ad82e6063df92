"""Describe the result of a cycle, and say whether a command can rely on it."""

from dataclasses import dataclass

from qlop.model.ids import ActionId
from qlop.model.messages.finding import Severity
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.status.status import Status


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class CycleResult:
    """The result of a cycle. ``plan`` and ``inputs`` are None without valid manifests.

    A watcher has ``inputs`` and no ``plan``. The ``repr`` is short, because ``asyncio``
    may format the result of a task.
    """

    status: Status
    plan: Plan | None
    inputs: PlanInput | None
    """The data that the plan was made from."""
    started: tuple[ActionId, ...] = ()
    noted: bool = False
    """Whether the cycle wrote something to the journal that may change the next plan."""


def problem_of(result: CycleResult) -> str:
    """Return why there is no plan, or why it may be wrong. Empty if the plan is valid."""
    if result.plan is None or result.inputs is None:
        errors = [found for found in result.status.findings if found.severity is Severity.ERROR]
        cause = [str(part) for error in errors[:1] for part in (error.origin, error.text) if part]
        return ": ".join([result.status.stalled or "no plan could be made", *cause])
    if any(finding.severity is Severity.ERROR for finding in result.status.findings):
        return "the manifests have errors"
    if not result.inputs.observed.complete or not result.status.quorate:
        return result.status.stalled or "the cluster could not be read completely"
    return ""
