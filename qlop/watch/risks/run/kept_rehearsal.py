"""Keep the plans for the failure of each node, and make them again when their inputs change.

A daemon rehearses a large site beside its cycles, a few guests at a time. A thread would share the
interpreter's lock with each cycle, and so slow it down.
"""

import asyncio
from collections.abc import Callable
from datetime import datetime, timedelta

from qlop.adapters.system import progress
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.site_restore import Rehearsal, RehearsalSteps
from qlop.watch.risks.run.rehearsal_inputs import RehearsalInputs, unknown_rows, valid_rows

Rehearse = Callable[[PlanInput, Plan | None], RehearsalSteps]
"""The planner of ``qlop restore --node``, which features may not import."""

SMALL_SITE = 40
"""Up to this number of guests, the rehearsal is short enough to be part of the cycle."""
STEPS_AT_ONCE = 10
REST_S = 0.002
"""The time for other work after these steps. Without it, threads would rarely get the lock."""
PAUSE_PER_GUEST = timedelta(milliseconds=100)
"""On a large site, something changes in each cycle. So the rehearsals get a pause."""
SHORT_PAUSE_PER_GUEST = timedelta(milliseconds=10)
"""The pause while the status lacks a valid plan."""


def no_rehearsal(_inputs: PlanInput, _cycle: Plan | None) -> RehearsalSteps:
    """Plan no guest."""
    yield from ()
    return {}


def at_once(steps: RehearsalSteps) -> Rehearsal:
    """Return the result of a rehearsal, without a rest."""
    while (rows := _advance(steps)) is None:
        pass
    return rows


def _advance(steps: RehearsalSteps) -> Rehearsal | None:
    """Take some steps, and return the result if they were the last ones."""
    try:
        for _ in range(STEPS_AT_ONCE):
            next(steps)
    except StopIteration as end:
        rows: Rehearsal = end.value
        return rows
    return None


class KeptRehearsal:
    """The last plans, and the inputs for which they are valid."""

    def __init__(self, rehearse: Rehearse) -> None:
        self._rehearse = rehearse
        self.has_task = False
        """Whether somebody calls ``run``. A command waits for the plans instead."""
        self._basis: RehearsalInputs | None = None
        self._rows: Rehearsal = {}
        self._requests: asyncio.Queue[RehearsalInputs] = asyncio.Queue()
        self._is_working = self._is_awaited = False
        self._began_at: datetime | None = None
        self._error: Exception | None = None

    def current(self, inputs: PlanInput, cycle: Plan | None) -> Rehearsal:
        """Return the plan for each guest. It is the same object while nothing changes."""
        if error := self._error:
            self._error = None
            raise error
        basis = RehearsalInputs.of(inputs, cycle)
        if basis == self._basis:
            return self._rows
        if not self.has_task or len(inputs.observed.guests) <= SMALL_SITE:
            self._basis, self._rows = basis, at_once(self._rehearse(inputs, cycle))
            return self._rows
        if self._basis is None:
            rows: Rehearsal = unknown_rows(inputs.observed)
        else:
            rows = valid_rows(self._rows, self._basis, basis)
        self._is_awaited = rows != self._rows
        if self._is_due(inputs):
            self._is_working = True
            self._began_at = inputs.now if inputs.observed.listed_backups is not None else None
            self._requests.put_nowait(basis)
        return rows

    def _is_due(self, inputs: PlanInput) -> bool:
        if self._is_working:
            return False
        if self._began_at is None:
            return True
        per_guest = SHORT_PAUSE_PER_GUEST if self._is_awaited else PAUSE_PER_GUEST
        return abs(inputs.now - self._began_at) >= per_guest * len(inputs.observed.guests)

    async def run(self, request_cycle: Callable[[], None]) -> None:
        """Make the plans that the cycles ask for, until this is cancelled."""
        while True:
            basis = await progress.rest(self._requests.get())
            try:
                steps = self._rehearse(basis.inputs, basis.cycle)
                while (rows := _advance(steps)) is None:
                    await progress.rest(asyncio.sleep(REST_S))
            except Exception as error:  # noqa: BLE001 - the next cycle reports it
                self._error = error
            else:
                self._basis, self._rows = basis, rows
                if self._is_awaited:
                    request_cycle()
            self._is_working = False
