"""Check after qlop's start that its journal is no old copy."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from qlop.model.history.records import History
from qlop.model.history.uptime import next_beat
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Absent, Reading
from qlop.model.status.status import Status
from qlop.rules.existence import lost_time

if TYPE_CHECKING:  # Commands that only read start faster without this.
    from qlop.cycle.executor.executor import Executor


def _no_lease() -> Reading[datetime]:
    return Absent()


@dataclass(slots=True, kw_only=True)
class JournalCheck:
    """Compares the journal with the lease, and with the tasks of qlop that PVE knows."""

    end_in_lease: Callable[[], Reading[datetime]] = _no_lease
    """Returns the end of the journal according to the last holder of the lease."""
    is_due: bool = True
    """Whether it still has to be checked that the journal has all actions of qlop."""

    def record_absence(self, executor: Executor, inputs: PlanInput) -> bool:
        """Record what is new about the time before qlop's start, and return whether there was news."""
        in_lease = self.end_in_lease()
        before, runs = inputs.history.absence, inputs.history.runs
        after = before and lost_time.checked(before, inputs, in_lease)
        if after != before:
            executor.note(
                [replace(next_beat(runs, inputs.now, timedelta()) or runs[-1].last, absence=after)]
            )
        return after != before

    def note_cycle(self, inputs: PlanInput, plan: Plan, report: Status, history: History) -> None:
        """End the check if this cycle had all the data that would show a gap in the journal."""
        if report.stalled:
            return
        if plan.questions.past_of and inputs.observed.past_tasks is None:
            return  # The plan has asked for PVE's old tasks, and they were not read yet.
        if not is_absence_unchecked(history):
            self.is_due = False


def with_absence_questions(asked: Questions, history: History, caller: str) -> Questions:
    """Return ``asked``, and the questions about the time in which qlop was absent."""
    # The absence is the time between the end of the journal and qlop's start. Tasks of
    # qlop in that time would be signs that the journal is an old copy.
    absence = history.absence
    if absence is not None and not absence.signs:
        return asked.joined(lost_time.questions(history, caller))
    return asked


def is_absence_unchecked(history: History) -> bool:
    """Return whether qlop has yet to check, after its start, that its journal is no old copy."""
    absence = history.absence
    # `unread` is None until the lease and the cluster were read.
    return absence is not None and not absence.signs and absence.unread is None
