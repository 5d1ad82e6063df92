"""Let PVE refuse the daemon that does not hold the lease, by expiring its API token.

A daemon can be paused between its last check of the lease and a change. Only PVE can stop that
change. Tokens that expire every few seconds would depend on the clocks of the nodes, and qlop
could not report a lost quorum.
"""

import time
from collections.abc import Callable
from contextlib import suppress

from qlop.adapters.pve.calls import lease_calls, read_calls
from qlop.adapters.pve.parsers.parse_policies import parse_policies
from qlop.adapters.pve.reads.migration import cluster_options
from qlop.model.observed.datacenter import TokenPolicy
from qlop.model.reading import Unknown
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, Json, PortError, PveApi, PveCall

FENCED_MAX = 100_000_000
"""Expiry times up to this one, in 1973, were set by qlop. All others were set by a person."""
_SCALE = 60
"""A fenced token has its former expiry time in minutes instead of seconds, so that it is not lost."""


def is_fenced(expiry: int) -> bool:
    """Return whether qlop has set this expiry time. 0 means that a token never expires."""
    return 0 < expiry <= FENCED_MAX


def unfenced(expiry: int) -> int:
    """Return the expiry time that a token has while its daemon is active."""
    return (expiry - 1) * _SCALE if is_fenced(expiry) else expiry


def can_undo(expiry: int, policy: TokenPolicy, now_s: float) -> bool:
    """Return whether PVE would give a fenced token its expiry time back."""
    return not policy.forbids_extension and policy.accepts(unfenced(expiry), now_s)


@value_class
class Fence:
    """The API tokens of both daemons. ``api`` has a third token, which is never expired."""

    api: PveApi
    own: str
    peer: str
    now_s: Callable[[], float] = time.time

    async def expiries(self) -> dict[str, int]:
        """Return the expiry time of each token of qlop's user.

        Raises:
            PortError: if they can't be read.
        """
        user = self.own.partition("!")[0]
        return lease_calls.parse_expiries(user, await self._call(lease_calls.tokens(user)))

    async def next_change(self) -> PveCall | None:
        """Return the next call after a takeover, None if there is none.

        A token that PVE would not make valid again is not expired.

        Raises:
            PortError: if this daemon can't get a valid token. The other one then keeps its own.
        """
        expiries = await self.expiries()
        if self.own not in expiries:
            raise PortError(ErrorKind.DENIED, f"the API token {self.own} does not exist")
        own, peer = expiries[self.own], expiries.get(self.peer, FENCED_MAX)
        if is_fenced(peer) and not is_fenced(own):
            return None
        found = parse_policies(await self._call(cluster_options()))
        if isinstance(found, Unknown):
            raise PortError(ErrorKind.TRANSIENT, found.reason)
        policy, now_s = found.value.tokens, self.now_s()
        if is_fenced(own) and not can_undo(own, policy, now_s):
            message = f"PVE's token-policy keeps the API token {self.own} expired"
            raise PortError(ErrorKind.DENIED, f"{message}. Run `qlop doctor`")
        if not is_fenced(peer) and can_undo(peer, policy, now_s):
            return lease_calls.set_expiry(self.peer, min(peer // _SCALE + 1, FENCED_MAX))
        return lease_calls.set_expiry(self.own, unfenced(own)) if is_fenced(own) else None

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
