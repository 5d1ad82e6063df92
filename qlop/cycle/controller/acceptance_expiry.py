"""End each acceptance whose risk has been gone for a day."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.cycle.controller.ended_acceptance import ends_of
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Revoke
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.reporting.problems import accepted_states

GONE_FOR: Final = timedelta(days=1)
"""A risk that comes and goes within a day stays accepted."""
_BETWEEN_CYCLES_MAX: Final = timedelta(minutes=15)
"""A longer time is a pause of qlop, or a jump of its clock."""
_MINUTE: Final = timedelta(minutes=1)


class AcceptanceExpiry:
    """Adds up the time in which qlop has seen that a risk is gone. A risk that returns resets it."""

    def __init__(self, store: StateStore) -> None:
        self._file = StateFile(store, table.ACCEPTANCES, dict[OrderId, int])
        self._minutes = self._file.load({})
        self._gone_for = {order: minutes * _MINUTE for order, minutes in self._minutes.items()}
        self._seen_gone_at: dict[OrderId, datetime] = {}

    def ends(self, status: Status, problems: Sequence[Problem]) -> list[Revoke]:
        """Return the revocations that are due after a cycle."""
        before = self._seen_gone_at
        self._seen_gone_at = {}
        if not status.is_read or status.lacks_plan or status.hiding_parts:
            return []
        gone_for = {}
        for order, is_gone in accepted_states.absent(status, problems):
            gone_for[order] = self._gone_for.get(order, timedelta())
            if is_gone:
                self._seen_gone_at[order] = status.at
                passed = status.at - before.get(order, status.at)
                if timedelta() < passed <= _BETWEEN_CYCLES_MAX:
                    gone_for[order] += passed
        self._gone_for = gone_for
        self._save()
        over = [order for order in self._seen_gone_at if gone_for[order] >= GONE_FOR]
        return ends_of(dict.fromkeys(over, "the accepted risk has been gone for a day"), status.at)

    def _save(self) -> None:
        minutes = {order: time // _MINUTE for order, time in self._gone_for.items()}
        if minutes != self._minutes:
            self._minutes = minutes
            self._file.save(minutes)
