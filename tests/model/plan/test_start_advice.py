"""The advice to start a guest names each risk that qlop knows, and no other."""

from dataclasses import replace

import pytest

from qlop.model.features.protections.replicas import ReplicaStart
from qlop.model.guest.guest import Power
from qlop.model.guest.lineage import Turn
from qlop.model.history.records import History
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.start_advice import StartAdvice
from qlop.reporting.notify import texts
from tests import builders as b
from tests.watch.protections.cluster_look import cluster
from tests.watch.protections.test_twin_check import ADDRESS, ORIGINAL, UNIQUE, copy, journal

STEPS = "Run `qm start 200`."
OFF = copy(power=Power.STOPPED, address=ADDRESS)


def advice(observed: Observed, history: History | None = None, down: tuple[int, ...] = ()) -> str:
    inputs = b.plan_input(b.desired(), observed, history)
    return StartAdvice(inputs).start_remedy(200, STEPS, down)


@pytest.mark.parametrize(
    ("guest", "risk"),
    [
        (OFF, "Guest db (100) has its MAC address, and is running."),
        (copy(power=Power.STOPPED, mac=UNIQUE, address=ADDRESS), "has its IP address"),
        (copy(power=Power.STOPPED, mac=UNIQUE), "has its name, so it may be a copy"),
    ],
)
def test_running_copy_is_named_before_the_steps(guest: ObservedGuest, risk: str) -> None:
    remedy = advice(cluster(ORIGINAL, guest))

    assert remedy.startswith("Do not start it yet.")
    assert risk in remedy
    assert remedy.endswith(f"qm shutdown 100`. Only then: {STEPS}")


@pytest.mark.parametrize(
    "guest",
    [
        copy(power=Power.STOPPED, mac=UNIQUE, address="192.0.2.6"),
        copy(power=Power.STOPPED, nic={"link_down": "1"}),
        copy(power=Power.STOPPED, nic={"tag": "99"}),
    ],
    ids=["own-addresses", "disconnected", "other-vlan"],
)
def test_copy_that_meets_nobody_gets_only_the_steps(guest: ObservedGuest) -> None:
    assert advice(cluster(ORIGINAL, guest)) == STEPS


def test_stopped_twin_is_a_risk_only_if_people_would_start_it_too() -> None:
    observed = cluster(replace(ORIGINAL, power=Power.STOPPED), OFF)

    assert advice(observed) == STEPS
    assert "is down too" in advice(observed, down=(100,))


def test_twin_that_is_still_being_restored_is_no_risk() -> None:
    twin = replace(ORIGINAL, power=Power.UNKNOWN)

    assert "may be running" in advice(cluster(twin, OFF))
    assert advice(cluster(replace(twin, lock="create"), OFF)) == STEPS


def test_long_advice_is_never_cut_inside_a_command() -> None:
    filler = "x" * (texts.TEXT_MAX - len(" `qm start 20"))

    assert texts.printable([f"{filler} `qm start 200`"]) == (f"{filler} ",)


def test_twin_on_an_offline_node_is_kept_off_by_a_plan() -> None:
    remedy = advice(cluster(ORIGINAL, OFF, offline=b.PVE1), journal())

    assert "may run on pve1, which is offline" in remedy
    assert "`qlop restore --node pve1`" in remedy


@pytest.mark.parametrize(("vmids", "is_replaced"), [((200, 201), True), ((199, 200), False)])
def test_replaced_guest_names_its_successor(vmids: tuple[int, ...], *, is_replaced: bool) -> None:
    line = tuple(Turn(generation=number, vmid=vmid) for number, vmid in enumerate(vmids))
    config = b.config(replace(b.mark(vmid=200), line=line))

    remedy = advice(cluster(b.guest(200, power=Power.STOPPED, config=config)))

    assert ("Guest 201 has replaced it" in remedy) is is_replaced


@pytest.mark.parametrize(
    ("better_on", "has_run", "has_risk"),
    [({b.PVE1}, False, True), ({b.PVE1}, True, False), (set(), False, False)],
)
def test_guest_at_its_replica_names_its_newer_disks_while_they_exist(
    better_on: set[str], *, has_run: bool, has_risk: bool
) -> None:
    inputs = b.plan_input(b.desired(), b.observed(b.guest(200, node=b.PVE2, power=Power.STOPPED)))
    start = ReplicaStart(
        vmid=200,
        old_node=b.PVE1,
        node=b.PVE2,
        at=inputs.now,
        failed_at=inputs.now,
        copied_at=None,
        backup=None,
        volumes=(),
        by_ha=False,
        has_run=has_run,
        better_on=frozenset(better_on),
    )

    remedy = StartAdvice(replace(inputs, replica_starts={200: start})).start_remedy(200, STEPS)

    assert ("its newest data is on pve1" in remedy) is has_risk
