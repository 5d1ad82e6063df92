"""The commands in ``docs/nodes.md#room-and-rebalancing`` rebalance, and a plan shows the room for a failure."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.e2e import served
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # starts processes


@pytest.mark.guide("nodes.md#room-and-rebalancing")
def test_vm_moves_and_a_large_new_guest_gets_a_warning(guide: Guide, tmp_path: Path) -> None:
    vmids = {"db": 10000, "web": 10001}
    guests = [
        replace(served.managed_vm(*one, memory="8192"), running=True) for one in vmids.items()
    ]
    services = [served.service(name, power="running", memory="8GiB") for name in vmids]
    with served.serve_site(tmp_path, served.spec(*guests), speed=100) as site:
        site.declare(*services, served.service("pacs", power="running", memory="26GiB"))
        site.journal.parent.mkdir(exist_ok=True)
        site.confirm_missing()
        shell = Shell(directory=tmp_path, environment=site.environment)
        assert "If pve2 fails: no place for pacs." in shell.run("qlop plan", code=2)

        site.declare(*services)
        with served.run_daemon(site) as daemon:
            served.wait_until(daemon.is_converged)
            assert daemon.metric('qlop_node_failure_unplaced_guests{node="pve1"}') == 0
            assert "Next move: db to pve2" in guide.run(shell)
            served.wait_until(lambda: site.cluster.world.guests[10000].node == "pve2")
