"""Notice that the guest agent of a running VM no longer answers."""

import heapq
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from qlop.features.oversight.plan.stops import is_busy
from qlop.features.oversight.run.memory import Memory
from qlop.features.oversight.run.stops import TIMEOUT_S, run_state
from qlop.model.features.oversight import Trouble
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.times.pauses import grown
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.reads import api_reads

EVERY = timedelta(minutes=1)
NEVER_ANSWERED_EVERY = timedelta(hours=1)
"""The longest pause for an agent that may not be installed. Each question blocks a worker of PVE."""
HUNG_AFTER = timedelta(minutes=5)
_PRIVILEGES = ("VM.GuestAgent.Audit", "VM.GuestAgent.Unrestricted", "VM.Monitor")


@dataclass(slots=True, kw_only=True)
class _Agent:
    due: datetime
    silent_since: datetime | None = None
    failures: int = 0


@dataclass(slots=True)
class AgentWatch:
    """Asks the agents in turn. Every second question is for a silent one, if one is due."""

    api: PveApi
    memory: Memory
    _agents: dict[VmId, _Agent] = field(default_factory=dict)
    _turns: list[tuple[datetime, VmId]] = field(default_factory=list)
    _silent: list[tuple[datetime, VmId]] = field(default_factory=list)
    """Both are heaps of the times at which agents are due."""
    _prefers_silent: bool = False

    def note_guests(self, guests: Mapping[VmId, ObservedGuest], now: datetime) -> None:
        """Note which VMs run with an agent."""
        before, self._agents = self._agents, {}
        for vmid, guest in guests.items():
            if isinstance(guest.config, Known) and not guest.config.value.has_agent:
                self.memory.guests[vmid].has_answered = False
                self._end_hang(guest, now)
            elif guest.power is Power.RUNNING and vmid in before:
                self._agents[vmid] = before[vmid]
            elif guest.power is Power.RUNNING and isinstance(guest.config, Known):
                self._agents[vmid] = _Agent(due=now)
                self._queue(vmid)

    async def read_next(self, source: PlanInput, now: datetime) -> bool:
        """Ask one agent. Return False if none is due."""
        observed = source.observed
        self._prefers_silent = not self._prefers_silent
        for heap in (self._silent, self._turns)[:: 1 if self._prefers_silent else -1]:
            while heap and heap[0][0] <= now:
                due, vmid = heapq.heappop(heap)
                agent = self._agents.get(vmid)
                if agent is not None and agent.due == due:
                    agent.due = now + EVERY
                    await self._check(observed.guests[vmid], agent, observed, now)
                    self._queue(vmid)
                    return True
        return False

    def _queue(self, vmid: VmId) -> None:
        if agent := self._agents.get(vmid):
            is_silent = agent.silent_since is not None or vmid in self.memory.troubled
            heapq.heappush(self._silent if is_silent else self._turns, (agent.due, vmid))

    async def _check(
        self, guest: ObservedGuest, agent: _Agent, observed: Observed, now: datetime
    ) -> None:
        known = self.memory.guests[guest.vmid]
        since, agent.silent_since = agent.silent_since, None
        if is_busy(guest, observed) or not may_ask_agent(guest, observed):
            return
        error = await self._error_of(guest, observed)
        if not error:
            known.has_answered = True
            self._end_hang(guest, now)
        elif not known.has_answered:
            agent.due = now + grown(EVERY, NEVER_ANSWERED_EVERY, agent.failures)
            agent.failures += 1
        elif agent_limits.SILENT not in error:  # PVE has not asked the agent.
            agent.silent_since = since
        elif await self._has_booted(guest) and self._agents.get(guest.vmid) is agent:
            agent.silent_since = since or now
            if now - agent.silent_since >= HUNG_AFTER:
                known.is_silent = True
                self.memory.note(guest, Trouble.HUNG, agent.silent_since)

    async def _error_of(self, guest: ObservedGuest, observed: Observed) -> str:
        details = observed.usage.details.get(guest.vmid)
        if details is not None and details.agent_answers:  # A managed VM is asked anyway.
            return ""
        call = read_calls.agent_info(guest.node, guest.vmid)
        answer = await api_reads.read(self.api, call, 2 * TIMEOUT_S)
        return "" if isinstance(answer, Known) else answer.reason

    async def _has_booted(self, guest: ObservedGuest) -> bool:
        state = await run_state(self.api, guest)
        return (
            isinstance(state, Known)
            and state.value.word == "running"
            and state.value.uptime_s >= agent_limits.BOOT.total_seconds()
        )

    def _end_hang(self, guest: ObservedGuest, now: datetime) -> None:
        if known := self.memory.guests.get(guest.vmid):
            known.is_silent = False
        if self.memory.trouble_of(guest.vmid) is Trouble.HUNG:
            self.memory.note(guest, None, now)


def may_ask_agent(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether the token is not known to lack the privilege."""
    rights, path = observed.own_rights, f"/vms/{guest.vmid}"
    return rights is None or not all(rights.lacks(one, path) for one in _PRIVILEGES)
