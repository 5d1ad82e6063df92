"""Repeat a write that an earlier release has sent to the cluster."""

import pytest

from pvesim.core.engine import World
from pvesim.messages import SimRequest
from tests.inherited.site import InheritedSite
from tests.scenarios import setup_token


def repeat_call(site: InheritedSite, step: dict) -> None:
    method, path = step["call"].split()
    token = f"PVEAPIToken={setup_token.TOKEN}"
    request = SimRequest(method=method, path=path, params=step["params"], authorization=token)
    new_pid = World.new_pid

    def recorded_pid(world: World, node: str) -> int:
        new_pid(world, node)  # Without its random number, a clone would get another MAC address.
        return int(step["answer"].split(":")[2], 16)

    with pytest.MonkeyPatch.context() as patch:
        if str(step["answer"]).startswith("UPID:"):  # The journal knows the task by this id.
            patch.setattr(World, "new_pid", recorded_pid)
        answer = site.cluster.handle(request, step["at"])
    assert (answer.status, answer.value()) == (200, step["answer"]), step
