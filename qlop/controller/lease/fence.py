"""Let PVE refuse the daemon that does not hold the lease, by expiring its API token.

A daemon can be paused between its last check of the lease and a change. Only PVE can stop that
change. Tokens that expire every few seconds would depend on the clocks of the nodes, and qlop
could not report a lost quorum.
"""

from contextlib import suppress
from dataclasses import dataclass

from qlop.ports import ErrorKind, Json, PortError, PveApi, PveCall
from qlop.pve.calls import lease_calls, read_calls

FENCED_MAX = 100_000_000
"""Expiry times up to this one, in 1973, were set by qlop. All others were set by a person."""
_SCALE = 60
"""A fenced token has its former expiry time in minutes instead of seconds, so that it is not lost."""


def is_fenced(expiry: int) -> bool:
    """Return whether qlop has set this expiry time. 0 means that a token never expires."""
    return 0 < expiry <= FENCED_MAX


@dataclass(frozen=True, slots=True, kw_only=True)
class Fence:
    """The API tokens of both daemons. ``api`` has a third token, which is never expired."""

    api: PveApi
    own: str
    peer: str

    async def expiries(self) -> dict[str, int]:
        """Return the expiry time of each token of qlop's user.

        Raises:
            PortError: if they can't be read.
        """
        user = self.own.partition("!")[0]
        return lease_calls.parse_expiries(user, await self._call(lease_calls.tokens(user)))

    async def next_change(self) -> PveCall | None:
        """Return the next call after a takeover, None if only this daemon's token works."""
        expiries = await self.expiries()
        if self.own not in expiries:
            raise PortError(ErrorKind.DENIED, f"the API token {self.own} does not exist")
        if self.peer in expiries and not is_fenced(expiries[self.peer]):
            fenced = min(expiries[self.peer] // _SCALE + 1, FENCED_MAX)
            return lease_calls.set_expiry(self.peer, fenced)
        if is_fenced(expiries[self.own]):
            return lease_calls.set_expiry(self.own, (expiries[self.own] - 1) * _SCALE)
        return None

    async def send(self, change: PveCall) -> None:
        """Change a token. The caller must have renewed the lease after ``next_change``."""
        await self._call(change)

    async def _call(self, call: PveCall) -> Json:
        try:
            return await self.api.call(call)
        except PortError as error:
            with suppress(PortError):  # The client then leaves an endpoint without quorum.
                await self.api.call(read_calls.cluster_status())
            message = f"the other daemon's API token can't be expired: {error}"
            raise PortError(error.kind, message) from error
