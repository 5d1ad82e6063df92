"""Faults affect the calls and tasks that match, and the same ones in every run."""

from typing import Any

import pytest

from pvesim.core.faults import Effect, Fault, Match
from pvesim.lab import Lab

CORES: dict[str, Any] = {"cores": 4}


def status_with(lab: Lab, effect: Effect, **fields: object) -> int:
    """Activate a fault for configuration changes, make one, and return the status."""
    fault = Fault(effect=effect, match=Match(route="PUT */config"), **fields)  # type: ignore[arg-type]
    lab.cluster.arm(fault)
    response = lab.call("PUT", "/nodes/pve1/qemu/101/config", **CORES)
    assert fault.hits == 1
    return response.status


def cores(lab: Lab) -> int:
    lab.cluster.disarm()
    return int(lab.get("/nodes/pve1/qemu/101/config")["cores"])


@pytest.fixture
def lab() -> Lab:
    """Return a cluster with guest 101."""
    cluster = Lab()
    cluster.clone(full=0)
    return cluster


@pytest.mark.parametrize(
    ("effect", "status"),
    [(Effect.REFUSE, 0), (Effect.CONNECT, 595), (Effect.SERVER, 500), (Effect.LOCKED, 500)],
)
def test_fault_before_call_prevents_it(lab: Lab, effect: Effect, status: int) -> None:
    assert status_with(lab, effect) == status
    assert cores(lab) == 2


@pytest.mark.parametrize("effect", [Effect.PIPE, Effect.LOSE, Effect.HALF])
def test_fault_after_call_only_hides_its_result(lab: Lab, effect: Effect) -> None:
    status_with(lab, effect)
    assert cores(lab) == 4


def test_slow_call_is_carried_out(lab: Lab) -> None:
    lab.cluster.arm(Fault(effect=Effect.SLOW, seconds=7))
    response = lab.call("PUT", "/nodes/pve1/qemu/101/config", **CORES)
    assert response.status == 200
    assert response.delay_s >= 7
    assert cores(lab) == 4


def test_fault_affects_the_given_number_of_calls(lab: Lab) -> None:
    fault = Fault(effect=Effect.CONNECT, match=Match(route="GET /version"), times=2, skip=1)
    lab.cluster.arm(fault)
    statuses = [lab.call("GET", "/version").status for _ in range(5)]
    assert statuses == [200, 595, 595, 200, 200]


def test_random_faults_are_equal_with_equal_seed() -> None:
    def statuses() -> list[int]:
        lab = Lab(seed=9)
        match = Match(route="GET /version")
        lab.cluster.arm(Fault(effect=Effect.CONNECT, match=match, times=None, share=0.4))
        return [lab.call("GET", "/version").status for _ in range(40)]

    first = statuses()
    assert first == statuses()
    assert 5 < first.count(595) < 30


def test_task_can_fail_before_its_end(lab: Lab) -> None:
    lab.cluster.arm(Fault(effect=Effect.TASK, match=Match(task="qmclone"), seconds=2))
    exit_text = lab.do("POST", "/nodes/pve1/qemu/9001/clone", newid=102, full=1)
    assert exit_text != "OK"


def test_stale_list_does_not_change_for_a_while(lab: Lab) -> None:
    lab.later(10)
    lab.cluster.arm(Fault(effect=Effect.STALE, seconds=60, match=Match(route="GET /cluster/*")))
    assert lab.listed(101)["status"] == "stopped"
    lab.do("POST", "/nodes/pve1/qemu/101/status/start")
    lab.later(20)
    assert lab.listed(101)["status"] == "stopped"
    lab.later(60)
    assert lab.listed(101)["status"] == "running"


def test_guest_can_be_listed_as_unknown(lab: Lab) -> None:
    lab.cluster.arm(Fault(effect=Effect.UNKNOWN, match=Match(vmid=101), times=None))
    assert lab.listed(101)["status"] == "unknown"
    assert lab.listed(9001)["status"] != "unknown"


def test_call_can_cut_power_of_its_node(lab: Lab) -> None:
    match = Match(route="GET /nodes/pve2/status")
    lab.cluster.arm(Fault(effect=Effect.NODE_DOWN, match=match, seconds=50))
    assert lab.call("GET", "/nodes/pve2/status").status == 595
    lab.later(120)
    assert lab.call("GET", "/nodes/pve2/status").status == 200


def test_storage_can_be_full_for_a_while(lab: Lab) -> None:
    match = Match(storage="local-lvm", node="pve1")
    lab.cluster.arm(Fault(effect=Effect.FULL, match=match, seconds=100))
    clone = {"newid": 103, "full": 1}
    assert lab.do("POST", "/nodes/pve1/qemu/9001/clone", **clone) != "OK"
    lab.later(200)
    assert lab.do("POST", "/nodes/pve1/qemu/9001/clone", **clone) == "OK"


def test_clocks_can_jump(lab: Lab) -> None:
    before = lab.get("/nodes/pve1/time")["time"]
    lab.cluster.arm(Fault(effect=Effect.CLOCK, seconds=3600, match=Match(route="GET /version")))
    lab.call("GET", "/version")
    assert lab.get("/nodes/pve1/time")["time"] - before >= 3600


def test_task_can_complete_its_work_and_report_an_error(lab: Lab) -> None:
    match = Match(task="qmigrate")
    lab.cluster.arm(Fault(effect=Effect.SPOIL, match=match, text="migration problems"))
    form = {"target": "pve2", "with-local-disks": 1}
    exit_text = lab.do("POST", "/nodes/pve1/qemu/101/migrate", **form)
    assert exit_text == "migration problems"
    assert lab.get("/nodes/pve2/qemu/101/config")["cores"] == 2
