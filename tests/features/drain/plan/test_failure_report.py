"""A missing bridge shows in the status and on the page, with the real parts put together."""

from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster_spec import GuestSpec
from tests.e2e import served


@pytest.mark.real
@pytest.mark.slow  # starts the daemon
def test_guest_on_a_bridge_of_one_node_has_no_place(tmp_path: Path) -> None:
    config = {"name": "pacs", "memory": "64", "net0": "virtio,bridge=vmbr7"}
    spec = served.spec(GuestSpec(vmid=500, node="pve1", running=True, config=config))
    first, *others = spec.nodes
    nodes = (replace(first, bridges=(*first.bridges, "vmbr7")), *others)
    with served.serve_site(tmp_path, replace(spec, nodes=nodes), speed=50) as site:
        site.declare(served.service("web"))
        with served.run_daemon(site) as daemon:
            served.wait_until(daemon.is_converged)

            assert "no node can run pacs if pve1 fails" in daemon.get("/status?as=text")[1]
            assert "no bridge vmbr7" in " ".join(daemon.get("/status/all?as=text")[1].split())
            served.wait_until(lambda: "no bridge vmbr7" in daemon.get("/page/overview")[1])
