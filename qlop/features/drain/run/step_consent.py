"""Turn the "yes" to a step of ``qlop maintain`` into approvals, for one way of its guests."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field

from qlop.model.action.action_id import action_name
from qlop.model.features.drain import MaintenanceStep, NodeDrain
from qlop.model.ids import ActionId, OrderId
from qlop.model.orders.orders import Approve, Head, approval_id


@dataclass(frozen=True, slots=True)
class StepConsent:
    """Approves each move that the person has seen, for one attempt."""

    step: MaintenanceStep
    head: Callable[[], Head]
    drain: OrderId | None
    """The order that moves the guests away. None for their way back."""
    _given: list[Approve] = field(default_factory=list)

    def new_approvals(
        self, drains: Sequence[NodeDrain], asks: Sequence[ActionId], unused: Collection[str]
    ) -> list[Approve]:
        """Return the approvals that are missing. ``unused`` has the ids of the orders in force."""
        moves = [move for drain in drains if drain.node == self.step.node for move in drain.guests]
        returns_to = None if self.drain else self.step.node
        approvals = []
        for action in asks:
            guests = [move for move in moves if move.approval == approval_id(action)]
            is_shown = bool(guests) and all(map(self.step.has_shown, guests))
            if is_shown and self._is_open(action, unused):
                approvals.append(
                    Approve(**self.head(), action=action, drain=self.drain, returns_to=returns_to)
                )
        self._given.extend(approvals)
        return approvals

    def _is_open(self, action: ActionId, unused: Collection[str]) -> bool:
        """Return whether nothing was attempted yet. A request after that is from a failed move."""
        subject = action_name(action).subject
        earlier = [given for given in self._given if action_name(given.action).subject == subject]
        return all(given.id in unused and given.action != action for given in earlier)
