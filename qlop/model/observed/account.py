"""Describe a user or an API token of PVE."""

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """A user (``ani@pve``) or an API token (``ani@pve!script``)."""

    name: str
    is_enabled: bool = True
    expires_at: datetime | None = None
    """None if the account never expires."""
