"""The reports of gateways reach the status and the audit trail, and silence is not success."""

import asyncio
import json
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster import Cluster
from pvesim.cluster_spec import GuestSpec
from pvesim.guests import files
from qlop.adapters.state.store import StateStore
from qlop.features.gateways.run.gateway_watch import GatewayTrail, GatewayWatch
from qlop.features.gateways.show import vpn
from qlop.model.features.gateways import GatewayEvent
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.status.status import BEFORE_FIRST_CYCLE, SubjectStatus
from qlop.model.text.line import plain
from qlop.model.verdict import Converged
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.problems.ends import Evidence
from qlop.upkeep.background import in_background
from tests.e2e import served
from tests.features.gateways.examples import UNREAD, WITH_REMOVED_PEER, audit_trail, vpn_with
from tests.manifest import trees
from tests.scenarios.channels import sent
from tests.simulated.api import InProcessApi
from tests.virtual_time import BEGAN, VirtualClock

GUEST = SubjectStatus(
    name=UNREAD.guest,
    service=ServiceName("vpn"),
    vmid=VmId(500),
    node=NodeName("pve1"),
    power=Power.RUNNING,
    verdict=Converged(),
)
STATUS = replace(
    BEFORE_FIRST_CYCLE, at=BEGAN, reconciled_at=BEGAN, quorate=True, subjects=(GUEST,)
)
FORGED = {"run": "a", "number": 1, "at": 1, "event": "order-given"}


@pytest.mark.parametrize(
    ("changes", "state", "warnings"),
    [
        pytest.param(None, "no report yet", 0, id="being-installed"),
        pytest.param({}, "0 peers with access", 0, id="works"),
        pytest.param({"error": "wg\nis missing"}, "wg is missing", 1, id="fails"),
        pytest.param({"at": 5}, "not current", 1, id="stopped"),
        pytest.param({"at": 2**35}, "not current", 1, id="wrong-clock"),
        pytest.param({"at": 1e300}, "invalid", 1, id="impossible-time"),
        pytest.param({"events": [FORGED]}, "invalid", 1, id="forged-record"),
    ],
)
async def test_state_follows_the_report(
    changes: dict[str, object] | None, state: str, warnings: int
) -> None:
    config = {"agent": "1", "scsi0": "nas:1"}
    guest = GuestSpec(vmid=500, node="pve1", running=True, config=config, os="agent")
    cluster, clock = (
        Cluster(served.spec(guest), seed=1, now=BEGAN.timestamp()),
        VirtualClock(BEGAN),
    )
    if changes is not None:
        report = json.dumps({"at": BEGAN.timestamp(), "error": "", "events": [], **changes})
        inside = cluster.world, cluster.world.guests[500]
        files.make_directory(*inside, "/var/lib/qlop-guest")
        files.write(*inside, "/var/lib/qlop-guest/vpn.json", report.encode())
    watch = GatewayWatch(InProcessApi(cluster, clock), clock)
    watch.added_to(STATUS, trees.loaded(vpn_with(1)).desired)

    async with in_background(watch.run()):
        await asyncio.sleep(70)

    status = watch.added_to(STATUS, None)
    assert state in plain(vpn.lines(status.gateways, BEGAN, "UTC"))
    assert len(status.findings) == warnings


def test_removed_peer_is_a_problem_until_a_report_proves_its_end() -> None:
    (problem,) = sent(replace(STATUS, gateways=(WITH_REMOVED_PEER,)))

    assert problem.details[0] == "ani"
    assert not Evidence(replace(STATUS, gateways=(UNREAD,))).has_ended(
        problem.key, problem.subject, problem.proof, BEGAN
    )


def test_events_are_copied_once_and_gaps_are_recorded(tmp_path: Path) -> None:
    with audit_trail(tmp_path / "log") as records:
        for numbers in ((1, 2), (1, 2, 3), (7,), (1, 2)):  # The last report is from a backup.
            restarted = GatewayTrail(
                Trail(tmp_path / "log").write, StateStore(tmp_path, saves=True)
            )
            events = (
                GatewayEvent(run="a", number=n, at=BEGAN, event="e", facts={}) for n in numbers
            )
            restarted.copy(UNREAD.guest, events)

    assert [one.get("id") or one["count"] for one in records] == ["a-1", "a-2", "a-3", 3, "a-7"]
