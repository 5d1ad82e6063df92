"""End the acceptance of a passing fault with that fault, so that the next one is reported."""

from qlop.model.ids import OrderId
from qlop.model.orders import REVOKED_FOR, Revoke
from qlop.model.status import Status
from qlop.render.problems.passing import outlived


def revocations(status: Status) -> list[Revoke]:
    """Return the end of each such order whose fault is over."""
    return [
        Revoke(
            id=OrderId(f"{one.id}-end"),
            at=status.at,
            by="qlop",
            reason="the accepted fault is over",
            until=status.at + REVOKED_FOR,
            order=one.id,
        )
        for one in outlived(status)
    ]
