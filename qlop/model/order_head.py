"""The fields that every new order gets, whether a command or the page gives it."""

from datetime import datetime, timedelta
from typing import TypedDict

from qlop.model.ids import OrderId

APPROVED_FOR = timedelta(hours=24)
"""How long an approval lasts by default."""
REFUSED_FOR = timedelta(days=30)
"""If the manifests still have the change then, qlop asks again."""
RESTORE_WITHIN = timedelta(days=1)
"""If a restore fails for that long (no space, no node), it needs a new order."""
RESTART_WITHIN = timedelta(minutes=10)
"""A restart that was not possible until then would come as a surprise."""
REVOKED_FOR = timedelta(minutes=1)
"""A ``Revoke`` has its effect at once. Only its record needs an end."""


class Head(TypedDict):
    """The fields that every order has."""

    id: OrderId
    at: datetime
    by: str
    reason: str
    until: datetime
