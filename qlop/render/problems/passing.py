"""Find the accepted faults that are over. The other risks are states that may come and go."""

from qlop.features.risks.show.in_daemon import is_complete
from qlop.model.features.risks import RiskKind
from qlop.model.orders.orders import Accept
from qlop.model.status.problem import Proof
from qlop.model.status.renamed_guests import new_subjects
from qlop.model.status.status import Status
from qlop.render.problems import space
from qlop.render.problems.find import problems_of

_REMEMBERED = ("zfs-", "stays-off", "silent-agent")
"""These risks stay in the status until qlop has seen their end."""
_OF_BACKUPS = (
    RiskKind.DAMAGED.value,
    RiskKind.KEY_MISSING.value,
    RiskKind.JOB_WITHOUT_BACKUP.value,
)
_PASSING = (*_REMEMBERED, *_OF_BACKUPS, *space.RISKS[1:])


def outlived(status: Status) -> list[Accept]:
    """Return the orders that would silence the next fault of their kind."""
    orders = [
        one for one in status.orders if isinstance(one, Accept) and one.risk.startswith(_PASSING)
    ]
    if not (orders and status.is_read and status.watched):
        return []
    found = problems_of(status)
    used = {one.accepted for one in found}
    levels = dict.fromkeys(space.freed(status).values(), 0)
    levels |= {one.subject: one.near_level for one in found if one.proof is Proof.SPACE}
    is_read = is_complete(status) and all(
        one.code != RiskKind.BACKUP_UNKNOWN.value for one in found
    )

    def is_over(order: Accept) -> bool:
        if order.risk in space.RISKS:
            subject = new_subjects(status).get(order.subject, order.subject)
            return levels.get(subject, len(space.RISKS)) < space.RISKS.index(order.risk)
        return order not in used and (is_read or order.risk not in _OF_BACKUPS)

    return [*filter(is_over, orders)]
