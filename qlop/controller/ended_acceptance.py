"""End the acceptance of a passing fault with that fault, so that the next one is reported."""

from qlop.model.ids import OrderId
from qlop.model.orders import REVOKED_FOR, Accept, Revoke
from qlop.model.status import Status
from qlop.render.problems import space
from qlop.render.problems.find import problems_of

_REMEMBERED = ("zfs-", "stays-off", "silent-agent")
"""These risks stay in the status until qlop has seen their end."""


def revocations(status: Status) -> list[Revoke]:
    """Return the end of each such order whose fault is over."""
    passing = [
        one
        for one in status.orders
        if isinstance(one, Accept) and one.risk.startswith((*_REMEMBERED, space.NO_SPACE))
    ]
    if not (passing and status.is_read and status.watched):
        return []
    used, freed = {one.accepted for one in problems_of(status)}, space.freed(status).values()
    return [
        Revoke(
            id=OrderId(f"{one.id}-end"),
            at=status.at,
            by="qlop",
            reason="the accepted fault is over",
            until=status.at + REVOKED_FOR,
            order=one.id,
        )
        for one in passing
        if one not in used and (one.risk != space.NO_SPACE or one.subject in freed)
    ]
