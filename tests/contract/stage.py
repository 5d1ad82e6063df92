"""Describe a cluster to which a recording is played: its time, and changes between calls."""

import functools
from collections.abc import Mapping, Sequence
from typing import Any, Protocol, override

from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.guests import status
from pvesim.http import form_decoding
from pvesim.messages import SimRequest
from tests.contract import worlds
from tests.contract.recordings import Exchange, Note

Rows = Sequence[Mapping[str, Any]]

POLL_S = 0.25


class Stage(Protocol):
    """A cluster to which a recording is played."""

    @property
    def now(self) -> float:
        """Return the cluster's time, counted as in the recordings."""
        ...

    def advance(self, at: float) -> None:
        """Let the time become ``at``."""
        ...

    def act(self, command: str, ahead: list[Exchange | Note]) -> None:
        """Make a change that was made by hand during the recording (``acts``)."""
        ...

    def upids(self) -> list[str]:
        """Return the cluster's tasks. The newest is first."""
        ...

    def catch_up(self, recorded: Rows, shown: Rows) -> bool:
        """Publish the status of guests if the recorded cluster had already done so.

        Return whether something has changed, so that the call must be repeated. Status daemons run
        every ten seconds, but at other moments than in the recording.
        """
        ...


class SimulatedStage(Stage):
    """A simulated cluster in this process."""

    def __init__(self, cluster: Cluster, contacted: str) -> None:
        self._cluster = cluster
        self._contacted = contacted

    @property
    @override
    def now(self) -> float:
        return self._cluster.now

    @override
    def advance(self, at: float) -> None:
        self._cluster.advance(at)

    @override
    def act(self, command: str, ahead: list[Exchange | Note]) -> None:
        word, _, rest = command.partition(" ")
        if word == "adopt":
            worlds.adopt(self._cluster, int(rest), ahead)
        elif word == "call":
            method, path, form = [*rest.split(" ", 2), ""][:3]
            request = SimRequest(
                method=method,
                path=path,
                params=form_decoding.urlencoded(form),
                authorization="PVEAPIToken=root@pam!test=TOKEN-SECRET",
                node=self._contacted,
            )
            self._cluster.handle(request, self._cluster.now)
        elif word == "make":
            worlds.make(self._cluster, rest)
        elif word == "archives":
            worlds.add_archives(self._cluster, rest, ahead)
        elif word == "no":
            worlds.remove_archives(self._cluster, rest.removeprefix("archives "))
        elif word == "image":
            worlds.add_image(self._cluster, rest)
        else:
            commands.do(self._cluster, command, self._cluster.now)

    @override
    def upids(self) -> list[str]:
        return [*reversed(self._cluster.world.tasks)]

    @override
    def catch_up(self, recorded: Rows, shown: Rows) -> bool:
        world = self._cluster.world
        known = {row.get("vmid"): row for row in recorded}
        late: set[str] = set()
        for guest in world.guests.values():
            row = known.get(guest.vmid, {})
            live = status.see(world, guest)
            pairs = (
                (row.get("status"), live.status, guest.seen.status if guest.seen else None),
                (row.get("name"), live.name, guest.seen.name if guest.seen else None),
                (row.get("maxmem"), live.maxmem, guest.seen.maxmem if guest.seen else None),
            )
            if any(shown == now != pushed for shown, now, pushed in pairs):
                late.add(guest.node)
        for node in late:
            world.publish(node, functools.partial(status.see, world))
        return bool(late)
