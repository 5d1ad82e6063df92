"""The status shows every guest, node and order."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.controller.orders.states import open_orders
from qlop.cycle.controller.status import status
from qlop.cycle.planner import planner
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import CheckState, Condition, health_of
from qlop.model.guest.works import Works
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import GuestsSeen
from qlop.model.ids import CycleId, GuestName, NodeName, OrderId, ServiceName
from qlop.model.observed.last_known import KnownGuest
from qlop.model.orders.orders import Adopt, Claim, Recreate, Release, Restore
from qlop.model.status.status import NodeStatus
from qlop.model.units import GIB
from tests import builders as b

WANT = b.desired(b.desired_guest(), b.desired_guest("db"))
ORPHAN = b.guest(10009, config=b.config(b.mark("old", 1, 10009)))
RUNNING_ACTION = b.intended()
SEEN = b.observed(
    b.guest(),
    ORPHAN,
    b.guest(500, node=b.PVE2, power=Power.STOPPED, config=b.config(hardware_id="uuid:x")),
    nodes=[b.node(b.PVE1), b.node(b.PVE2, online=False), b.node(NodeName("pve9"))],
    with_template=False,
)


def test_guests_are_sorted_by_name() -> None:
    history = fold([RUNNING_ACTION])
    plan = planner.plan(b.plan_input(WANT, SEEN, history))

    found = status.subjects(WANT, SEEN, history, plan)

    assert [(one.name, one.service, one.vmid, one.node, one.power) for one in found] == [
        ("db", "db", None, None, None),
        ("old-1", "old", 10009, "pve1", Power.RUNNING),
        ("web", "web", 10000, "pve1", Power.RUNNING),
    ]
    assert [one.inflight is not None for one in found] == [False, False, True]
    assert [one.is_ready for one in found] == [False, False, False]


@pytest.mark.parametrize(("power", "is_reported"), [(Power.RUNNING, True), (Power.STOPPED, False)])
def test_removed_guest_is_unhealthy_only_while_it_runs(power: Power, *, is_reported: bool) -> None:
    health = health_of((CheckState(check="tcp :80", condition=Condition.UNHEALTHY, since=b.NOW),))
    seen = b.observed(replace(ORPHAN, power=power))
    seen = replace(seen, health={ORPHAN.vmid: health})
    plan = planner.plan(b.plan_input(WANT, seen))

    found = status.subjects(WANT, seen, fold(()), plan)

    assert {str(one.name): one.health for one in found}["old-1"] == (
        health if is_reported else None
    )


def test_order_to_recreate_a_guest_is_active_until_the_guest_exists() -> None:
    guest = KnownGuest(
        vmid=b.WEB_VMID, kind=GuestKind.VM, name="web", node=b.PVE1, replica=(b.WEB, 1)
    )
    vanished = GuestsSeen(at=b.NOW, vanished=(guest,))
    order = Recreate(
        id=OrderId("r1"),
        at=b.NOW,
        by="ani",
        reason="",
        until=b.NOW + timedelta(hours=1),
        service=b.WEB,
        index=1,
        missing_since=b.NOW,
    )
    missing = b.plan_input(WANT, SEEN, fold([vanished]), orders=[order])
    found = replace(
        missing, history=fold([vanished, GuestsSeen(at=b.NOW, returned=((b.WEB, 1),))])
    )

    assert open_orders(missing) == (order,)
    assert open_orders(found) == ()


@pytest.mark.parametrize(
    ("old", "line", "is_shown"),
    [
        pytest.param(Power.RUNNING, "", True, id="not-begun"),
        pytest.param(Power.RUNNING, "0:10000", True, id="restored-beside-the-running-guest"),
        pytest.param(Power.STOPPED, "0:10000", True, id="shut-down"),
        pytest.param(Power.STOPPED, "0:10000,1:10005", False, id="replaced"),
    ],
)
def test_order_to_replace_a_guest_by_its_backup_is_shown_until_then(
    old: Power, line: str, *, is_shown: bool
) -> None:
    order = Restore(
        id=OrderId("r1"),
        at=b.NOW,
        by="ani",
        reason="",
        until=b.NOW + timedelta(hours=1),
        service=b.WEB,
        index=1,
        volume="nas:backup/1",
        replaces=b.WEB_VMID,
    )
    newest = b.guest(10005, config=b.config(b.mark(vmid=10005, generation=1, line=line)))
    seen = b.observed(b.guest(power=old), newest)

    assert open_orders(b.plan_input(WANT, seen, orders=[order])) == (order,) * is_shown


def test_nodes_of_the_cluster_and_the_manifests_are_shown() -> None:
    assert status.nodes(WANT, SEEN) == (
        _node("pve1", guests=2, promised=4 * GIB),
        _node("pve2", online=False, guests=1),
        replace(_node("pve3", online=False, memory=0), is_member=False),
        _node("pve9"),
    )


def _node(
    name: str, *, online: bool = True, guests: int = 0, memory: int = 32 * GIB, promised: int = 0
) -> NodeStatus:
    return NodeStatus(
        name=NodeName(name),
        online=online,
        guests=guests,
        memory_bytes=memory,
        memory_promised_bytes=promised,
    )


def test_status_without_an_observation_has_the_last_known_data() -> None:
    plan = planner.plan(b.plan_input(WANT, SEEN))
    subjects = status.subjects(WANT, SEEN, fold([]), plan)
    first = status.blind(
        at=b.NOW, cycle=CycleId("1"), leading=True, stalled="x", findings=(), before=None
    )
    nodes = (_node("pve1"), _node("pve2", online=False))
    before = replace(first, subjects=subjects, nodes=nodes, observed_at=b.NOW, quorate=True)

    found = status.blind(
        at=b.NOW, cycle=CycleId("2"), leading=False, stalled="y", findings=(), before=before
    )

    assert (first.subjects, first.observed_at, first.ready) == ((), None, 0)
    assert found == replace(
        before,
        cycle=CycleId("2"),
        leading=False,
        stalled="y",
        gaps=("y",),
        quorate=False,
        nodes=tuple(replace(node, seen=False) for node in nodes),
        subjects=tuple(replace(one, power=one.power and Power.UNKNOWN) for one in subjects),
    )
    assert {one.service for one in found.subjects} == {
        ServiceName("db"),
        ServiceName("old"),
        ServiceName("web"),
    }
    assert GuestName("web") in {one.name for one in found.subjects}


@pytest.mark.parametrize(
    ("config", "shown"),
    [
        pytest.param(b.config(hardware_id="uuid:x"), [Adopt, Claim], id="no-mark"),
        pytest.param(b.config(b.mark()), [Release], id="marked"),
        pytest.param(b.config(b.mark("other")), [Adopt, Claim, Release], id="other-service"),
    ],
)
def test_order_about_the_owner_is_shown_until_the_mark_agrees(config, shown) -> None:
    guest = b.guest(config=config)
    head = {
        "id": "o1",
        "at": b.NOW,
        "by": "ani",
        "reason": "",
        "until": b.NOW + timedelta(hours=1),
    }
    about = {**head, "service": b.WEB, "index": 1, "vmid": guest.vmid}
    orders = (Adopt(**about), Claim(**about, hardware_id=config.hardware_id), Release(**about))

    found = [open_orders(b.plan_input(WANT, b.observed(guest), orders=[one])) for one in orders]

    assert [type(order) for one in found for order in one] == shown


@pytest.mark.parametrize(
    ("power", "works"), [(Power.RUNNING, Works.UNCHECKED), (Power.STOPPED, None)]
)
def test_only_a_running_guest_is_asked_whether_it_works(power: Power, works: Works | None) -> None:
    inputs = b.plan_input(b.desired(b.desired_guest()), b.observed(b.guest(power=power)))
    (guest,) = status.subjects(
        inputs.desired, inputs.observed, inputs.history, planner.plan(inputs)
    )

    assert status.with_works(inputs, guest).works is works
