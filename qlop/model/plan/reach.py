"""Count the guests that requests and approvals may interrupt."""

from collections.abc import Iterable, Sequence

from qlop.model.action.action_id import action_name
from qlop.model.guest.impact import Impact
from qlop.model.orders.orders import Approve
from qlop.model.plan.plan import Planned, PlannedObject


def interrupts(planned: Planned) -> bool:
    """Return whether users may notice an action."""
    return planned.impact > Impact.HOT


def guest_count(requests: Sequence[Planned], approvals: Iterable[Approve]) -> int:
    """Return how many guests the requests and the approvals reach."""
    subjects = {action_name(approval.action).subject for approval in approvals}
    subjects |= {planned.action.subject for planned in requests}
    count = len(subjects)
    for planned in requests:
        # One edit of a backup job reaches many guests. Its subject stands for one of them.
        if isinstance(planned, PlannedObject) and planned.shortens:
            count += len(planned.shortens) - 1
    return count
