"""Carry out a change of firewall rules as a trial: probe, write, probe, then keep or undo."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import field
from datetime import timedelta

from qlop.adapters.pve.reads import live_guest
from qlop.adapters.system import progress
from qlop.features.firewall.run import read_firewall
from qlop.features.firewall.run.group_writer import GroupWriter
from qlop.features.firewall.run.proof import probe_all
from qlop.model.action.action import ObjectAction, RemoveObject
from qlop.model.features.firewall import OWN_NETWORK, AccessChange, ProbePath, contains
from qlop.model.guest.health import Reply
from qlop.model.value_class import value_class
from qlop.ports import Clock, ErrorKind, PathProber, PortError, PveApi

EFFECT_S = 20
"""Nodes read the rules every 10 s (PVE/Service/pve_firewall.pm), and need time to load them."""


class ShutPathError(PortError):
    """New rules shut a declared path, and were undone. Another attempt needs an approval."""


async def reason_not_to_send(api: PveApi, change: AccessChange) -> str:
    """Return how the rules or the guests differ from the plan, empty if they don't."""
    if await read_firewall.service_firewall(api, change.question) != change.found:
        return "the firewall rules have changed since they were last read"
    for guest in change.guests:
        config = await live_guest.config_of(
            api, guest.place.kind, guest.place.node, guest.place.vmid
        )
        if (config.mark, config.hardware_id) != (guest.mark, guest.hardware_id):
            return f"guest {guest.place.vmid} has another owner mark or hardware id"
    return ""


@value_class
class AccessTrials:
    """Runs trials. Only one writes at a time, because PVE has one lock for all groups."""

    api: PveApi
    clock: Clock
    prober: PathProber
    has_lease: Callable[[], bool]
    is_stopping: Callable[[], bool]
    _writing: progress.Turns = field(default_factory=progress.Turns)

    async def run(self, action: ObjectAction, change: AccessChange) -> str:
        """Make the change, and return what the probes have shown.

        Raises:
            PortError: if the change was refused or undone, or a call failed.
        """
        writer = GroupWriter(self.api, change, self.has_lease)
        if isinstance(action, RemoveObject) or not (change.content or change.guests):
            async with self._writing:
                await (writer.remove() if isinstance(action, RemoveObject) else writer.undo())
            return ""
        self._check_own_address(change)
        closed = await self._shut(change.paths)
        watched = [path for path in change.paths if path not in closed]
        async with self._writing:
            # The probes and the lock took time.
            if objection := await reason_not_to_send(self.api, change):
                raise PortError(ErrorKind.CONFLICT, objection)
            self._check_running()
            try:
                await writer.write()
            except PortError:
                await writer.undo()
                raise
        await self._watch(writer, watched)
        async with self._writing:
            await writer.commit()
        if not change.paths:
            return ""
        return f"{len(watched)} of {len(change.paths)} declared paths were open before and after"

    def _check_own_address(self, change: AccessChange) -> None:
        if change.own_addresses is None:
            return
        targets = {path.address for path in change.paths if path.place.name == OWN_NETWORK}
        # Without an address of a guest, the routes to its own network show the address of qlop.
        routes = targets or {address.partition("/")[0] for address in change.own_addresses}
        own = {*map(self.prober.own_address, routes)} - {""}
        missing = {address for address in own if not contains(change.own_addresses, address)}
        if missing and (targets or missing == own):
            raise PortError(
                ErrorKind.INVALID,
                "nothing was changed, because the rules would lock qlop out. Add its address"
                f" {min(missing)} to network {OWN_NETWORK} in the Cluster document",
            )

    async def _watch(self, writer: GroupWriter, watched: Sequence[ProbePath]) -> None:
        """Undo the change and raise an error, unless all paths are still open."""
        if not watched:
            return
        try:
            dead = await self._shut_after_effect(watched)
        except PortError:
            await writer.undo()
            raise
        if not dead:
            return
        await writer.undo()
        titles = ", ".join(path.title for path in dead[:5])
        if await self._shut_after_effect(dead) == dead:
            message = f"the change was undone, but these paths are still shut, so the new rules are not the cause: {titles}"
            raise PortError(ErrorKind.TRANSIENT, message)
        message = f"the change was undone, because it shut a declared path: {titles}"
        raise ShutPathError(ErrorKind.INVALID, message)

    async def _shut_after_effect(self, paths: Sequence[ProbePath]) -> list[ProbePath]:
        """Return the paths that fail twice, when the nodes have loaded the rules."""
        for _ in range(EFFECT_S):
            await self.clock.sleep(timedelta(seconds=1))
            self._check_running()
        return await self._shut(await self._shut(paths))

    async def _shut(self, paths: Sequence[ProbePath]) -> list[ProbePath]:
        probing = asyncio.create_task(probe_all(self.prober, paths))
        try:
            while not probing.done():  # A daemon that stops has only seconds for the undo.
                await asyncio.wait([probing], timeout=1)
                self._check_running()
        finally:
            probing.cancel()
        answers = probing.result()
        return [path for path, answer in answers.items() if answer.reply is not Reply.GOOD]

    def _check_running(self) -> None:
        if self.is_stopping():
            raise PortError(ErrorKind.TRANSIENT, "qlop was stopped, so the former rules were kept")
