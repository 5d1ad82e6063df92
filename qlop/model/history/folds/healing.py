"""Build the cases of healing, and the restarts by people, from the records of the journal."""

from dataclasses import replace

from qlop.model.action import expect
from qlop.model.features.healing import HealingCase, Recovered, StepDue, StepTaken
from qlop.model.history.records import Finished, Intended, OrderAttempt, Outcome
from qlop.model.ids import OrderId, ReplicaId


class HealingFold:
    """The last case of each guest, updated with each new record."""

    def __init__(self) -> None:
        self.cases: dict[ReplicaId, HealingCase] = {}
        self.orders: dict[OrderId, OrderAttempt] = {}
        """Orders to restart a guest that were carried out."""

    def note(self, record: StepDue | Recovered) -> None:
        """Add a step that was only due, or the recovery of a guest."""
        case = self.cases.get(record.replica, HealingCase())
        if isinstance(record, Recovered):
            self.cases[record.replica] = case.with_recovery(record.at)
            return
        step = StepTaken(step=record.step, at=record.at, ended_at=record.at, is_observed=True)
        self.cases[record.replica] = case.with_step(step)

    def begin(self, intended: Intended) -> None:
        """Add the step that an action takes, if it is one."""
        step = expect.HEALING.get(intended)
        if step is not None:
            case = self.cases.get(intended.replica, HealingCase())
            self.cases[intended.replica] = case.with_step(StepTaken(step=step, at=intended.at))

    def end(self, intended: Intended, finished: Finished) -> None:
        """Note the end of a step. A step that was not sent is removed."""
        order = expect.ORDER.get(intended)
        if order is not None and finished.outcome is not Outcome.SUPERSEDED:
            self.orders[order] = OrderAttempt(began_at=intended.at, finished=finished)
        case = self.cases.get(intended.replica)
        if not expect.HEALING.is_in(intended) or case is None or not case.steps:
            return
        *before, last = case.steps
        if finished.outcome is not Outcome.SUPERSEDED:
            before.append(replace(last, ended_at=finished.at))
        self.cases[intended.replica] = replace(case, steps=tuple(before))
