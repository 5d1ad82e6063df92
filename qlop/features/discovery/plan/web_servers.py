"""Fit the statuses of an HTTP check to what a web server has answered."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, TypeGuard

from qlop.model.guest.health import Answer, HttpCheck, NetworkCheck

BANNED_STATUSES: Final = frozenset({400, 403})
"""fail2ban counts them in its jails ``nginx-bad-request`` and ``apache-auth``."""
_OF_SERVER = frozenset(range(300, 500)) - {408, 429}  # These two end by themselves.


def for_page(check: HttpCheck) -> HttpCheck:
    """Return a check that passes only with a page, and not with a redirect."""
    return replace(check, lowest=200, highest=299)


def for_server(check: HttpCheck, answers: Sequence[Answer]) -> HttpCheck | None:
    """Return a check for the one 3xx or 4xx of all replicas. None if they have another answer."""
    status, *others = {answer.status for answer in answers}
    if others or status not in _OF_SERVER or status in BANNED_STATUSES:
        return None
    return replace(check, lowest=status, highest=status)


def is_loose(check: NetworkCheck) -> TypeGuard[HttpCheck]:
    """Return whether a check accepts both a page and a redirect."""
    return isinstance(check, HttpCheck) and check.lowest < 300 <= check.highest
