"""The daemon sets up a real balancer, and changes the guests behind it."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.e2e.served import wait
from tests.features.balancer.machines import ask
from tests.features.balancer.published_site import ADDRESS, published_site

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]


def test_rollout_needs_no_reload_and_loses_no_request(tmp_path: Path) -> None:
    with published_site(tmp_path) as site, ThreadPoolExecutor() as pool:
        process, rollout = site.balancer.process(), pool.submit(site.roll_out, 2)
        while not rollout.done():
            assert not ask(ADDRESS, "GET /")[0].isdigit()
            wait(0.05)

        assert [reason for reason, _ in rollout.result()] == [
            "web-1 is drained (next: write-file)",
            "web-1 joins",
            "web-2 is drained (next: write-file)",
            "web-2 joins",
        ]
        assert all(page.endswith("v2") for page in ask(ADDRESS, "GET /", "GET /"))
        assert site.balancer.process() == process
