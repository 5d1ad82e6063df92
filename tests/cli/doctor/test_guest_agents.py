"""Guest agents that do not answer are reported by name."""

import asyncio
from dataclasses import replace
from typing import override

from qlop.cli.doctor import guest_agents
from qlop.model.desired.state import Desired
from qlop.model.guest.health import AgentCheck
from qlop.model.messages.check_result import Outcome
from qlop.ports import ErrorKind, Json, PortError, PveApi, PveCall
from tests import builders as b


class Agents(PveApi):
    """Answers for all agents, except for those of the VMs in ``silent``."""

    def __init__(self, *silent: int) -> None:
        self.silent = silent

    @override
    async def call(self, call: PveCall) -> Json:
        assert call.path.endswith("/agent/info")
        if call.at["vmid"] in self.silent:
            raise PortError(ErrorKind.CONFLICT, "QEMU guest agent is not running")
        return {"result": {"version": "7.2"}}


def with_agent_check(desired: Desired) -> Desired:
    services = {
        name: replace(service, checks=(AgentCheck(),))
        for name, service in desired.services.items()
    }
    return replace(desired, services=services)


def test_silent_agent_is_a_warning() -> None:
    desired = with_agent_check(b.desired(b.desired_guest()))
    guest = b.guest()

    found = asyncio.run(guest_agents.check(Agents(guest.vmid), desired, b.observed(guest)))

    (result,) = found
    assert result.outcome is Outcome.WARN
    assert result.message.startswith(f"The guest agent of {guest.name} ({guest.vmid}) does not")
    (answered,) = asyncio.run(guest_agents.check(Agents(), desired, b.observed(guest)))
    assert answered.message == "1 guest agent answered."


def test_agents_without_a_check_are_not_asked() -> None:
    guest = b.guest()

    (found,) = asyncio.run(
        guest_agents.check(Agents(guest.vmid), b.desired(b.desired_guest()), b.observed(guest))
    )

    assert found.outcome is Outcome.SKIP
