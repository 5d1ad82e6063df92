"""Keep cycles from waiting for the guest agent of a VM that boots.

PVE waits three seconds for a silent agent, and no action starts while a cycle waits. So reads in
such a VM fail at once. Its agent is asked in the background, and its answer requests a cycle.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.system import progress
from qlop.model.action.traits import TRAITS, Boot
from qlop.model.action.verb import Verb
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import AnyIntended, History, Intended
from qlop.model.ids import NodeName, VmId
from qlop.model.reading import JUST_STARTED
from qlop.model.times.pauses import grown
from qlop.ports import Clock, ErrorKind, Json, JustStartedError, PortError, PveApi, PveCall

BOOT_MIN = timedelta(seconds=1)
"""No agent answers earlier, and the question would block a worker of PVE."""
BOOT_MAX = timedelta(minutes=2)
"""After this time a VM is read like every other one."""
PAUSE_FIRST, PAUSE_MAX = timedelta(milliseconds=250), timedelta(seconds=4)


@dataclass(slots=True, eq=False)
class _Boot:
    vmid: VmId
    at: datetime
    node: NodeName | None = None
    """Where the agent is asked. None until somebody has tried to read in the VM."""
    error: str = JUST_STARTED


@dataclass(slots=True)
class BootingAgents:
    """A ``PveApi`` for the observer. ``on_end`` gets each VM that is worth reading again."""

    api: PveApi
    clock: Clock
    history: Callable[[], History]
    on_end: Callable[[VmId], None]
    _boots: dict[VmId, _Boot] = field(default_factory=dict)
    _asked: asyncio.Queue[_Boot] = field(default_factory=asyncio.Queue)
    _nodes: dict[NodeName, progress.Turns] = field(
        default_factory=lambda: defaultdict(progress.Turns)
    )
    """A node has three workers, so only one of its agents is asked at a time."""

    def note_end(self, intended: AnyIntended) -> None:
        """Note that a VM boots, if this action may have started it."""
        if not isinstance(intended, Intended) or intended.kind is not GuestKind.VM:
            return
        if TRAITS[intended.verb].boot is not Boot.NO:
            self._boots[intended.vmid] = _Boot(intended.vmid, self.clock.now())

    async def call(self, call: PveCall) -> Json:
        """Pass a call on, unless it is for the agent of a VM that boots."""
        if "/agent/" in call.route and (error := self._error_of_boot(call)):
            kind = JustStartedError if error is JUST_STARTED else PortError
            raise kind(ErrorKind.TRANSIENT, error)
        return await self.api.call(call)

    async def run(self) -> NoReturn:
        """Wait for the agents of the VMs in which a read has failed. Never returns."""
        async with asyncio.TaskGroup() as group:
            while True:
                group.create_task(self._await_agent(await progress.rest(self._asked.get())))

    def _error_of_boot(self, call: PveCall) -> str:
        """Return the error of a call if its VM boots, else empty text. Begin to wait for the agent."""
        vmid = VmId(int(call.at["vmid"]))
        boot = self._boots.get(vmid)
        if boot is None or not self._is_recent(boot):
            # The list of guests can show a VM as running before the task of its start has ended.
            running = (
                one.intended for one in self.history().inflight.values() if not one.ambiguous
            )
            starts = any(one.verb is Verb.START and one.vmid == vmid for one in running)
            return JUST_STARTED if starts else ""
        if boot.node is None:
            boot.node = NodeName(str(call.at["node"]))
            self._asked.put_nowait(boot)
        return boot.error

    def _is_recent(self, boot: _Boot) -> bool:
        return abs(self.clock.now() - boot.at) < BOOT_MAX

    @progress.watched()
    async def _await_agent(self, boot: _Boot) -> None:
        await self.clock.sleep(max(BOOT_MIN - abs(self.clock.now() - boot.at), timedelta()))
        pause = PAUSE_FIRST
        while self._is_recent(boot) and await self._is_silent(boot):
            await self.clock.sleep(pause)
            pause = grown(pause, PAUSE_MAX)
        if self._boots.get(boot.vmid) is boot:
            del self._boots[boot.vmid]
            self.on_end(boot.vmid)

    async def _is_silent(self, boot: _Boot) -> bool:
        """Return whether the agent is still missing. The next read shows every other error."""
        assert boot.node is not None
        try:
            async with self._nodes[boot.node]:
                await self.api.call(read_calls.agent_info(boot.node, boot.vmid))
        except PortError as error:
            boot.error = str(error)
            return agent_limits.SILENT in boot.error
        return False
