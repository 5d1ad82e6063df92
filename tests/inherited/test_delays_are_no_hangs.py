"""A slow PVE, a paused machine and a calm hour cause no bug and no restart.

Each test also fails if the daemon contains a hang, as it does for each other error.
"""

import asyncio

import pytest

from tests.inherited.site import adopted
from tests.laws.bugs.service import as_service
from tests.simulated.api import InProcessApi

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.


@pytest.mark.parametrize("delay_s", [3, 28, 85])
def test_slow_pve_is_no_hang(tmp_path, monkeypatch, delay_s):
    answer = InProcessApi._answer  # noqa: SLF001

    async def slowly(api, request):
        if "/mapping/dir" not in request.path:  # The lease has a client with a short limit.
            await asyncio.sleep(delay_s)
        return await answer(api, request)

    with adopted(tmp_path) as site, as_service(site) as service:
        site.add("erp-app", "health: [{agent: true}]")
        monkeypatch.setattr(InProcessApi, "_answer", slowly)
        service.run_for(1500)

        assert (site.view().bugs, service.starts) == ((), 1)


def test_paused_machine_is_no_hang(tmp_path, monkeypatch):
    answer = InProcessApi._answer  # noqa: SLF001
    pauses = [7200.0] * 5

    async def with_pause(api, request):
        if pauses and request.path == "/cluster/resources":
            site.seconds += pauses.pop()
            await asyncio.sleep(0.01)
        return await answer(api, request)

    with adopted(tmp_path, "erp-app", "wiki") as site:
        monkeypatch.setattr(InProcessApi, "_answer", with_pause)
        site.sleep_through(sum(pauses) + 1200)

        assert (pauses, site.view().bugs) == ([], ())
