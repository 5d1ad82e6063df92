"""A renamed service or cluster keeps all its guests, and their owner marks are updated."""

from collections.abc import Mapping
from dataclasses import replace

import pytest

from qlop.model.action.action import ConfigureGuest
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Power
from qlop.model.guest.owner_mark import OwnerMark, parse_mark
from qlop.model.ids import ClusterName, GuestName, OrderId, ServiceName, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders import NO_END, Order, Rename, RenameCluster
from qlop.model.plan.plan import Plan
from qlop.model.plan.verdict import Hold
from tests import builders as b
from tests.planner import planning

OLD, NEW = ServiceName("web"), ServiceName("shop")
OLD_CLUSTER = ClusterName("old")


def owned(mark: OwnerMark) -> ObservedGuest:
    return b.guest(mark.vmid, name="web", config=b.config(mark))


FIRST, SECOND = b.mark(), b.mark(index=2, vmid=10001)
GUESTS = {mark.vmid: mark.hardware_id for mark in (FIRST, SECOND)}
WANTS = b.desired(
    b.desired_guest("shop", 1, name="shop-1"), b.desired_guest("shop", 2, name="shop-2")
)


def rename(
    old: str = OLD, new: str = NEW, guests: Mapping[VmId, str] = GUESTS, number: str = "1"
) -> Rename:
    return Rename(
        id=OrderId(number),
        at=b.NOW,
        by="siti",
        reason="",
        until=NO_END,
        old=ServiceName(old),
        new=ServiceName(new),
        guests=guests,
    )


def rename_cluster(guests: Mapping[VmId, str] = GUESTS) -> RenameCluster:
    return RenameCluster(
        id=OrderId("1"),
        at=b.NOW,
        by="siti",
        reason="",
        until=NO_END,
        old=OLD_CLUSTER,
        new=b.CLUSTER,
        guests=guests,
    )


def planned(want: Desired, *guests: ObservedGuest, orders: list[Order]) -> Plan:
    return planning.plan_of(want, b.observed(*guests), orders=orders)


def marks_written(plan: Plan) -> dict[int, OwnerMark | None]:
    found = {}
    for action in planning.actions(plan):
        assert isinstance(action, ConfigureGuest)
        assert action.set.keys() == {"description"}
        found[int(action.vmid)] = parse_mark(action.set["description"])
    return found


def test_all_guests_of_a_renamed_service_get_new_owner_marks() -> None:
    plan = planned(WANTS, owned(FIRST), owned(SECOND), orders=[rename()])

    assert marks_written(plan) == {
        10000: replace(FIRST, service=NEW),
        10001: replace(SECOND, service=NEW),
    }
    assert "web" not in plan.verdicts


def test_locked_guest_of_a_renamed_service_is_held_and_not_created_again() -> None:
    done = owned(replace(FIRST, service=NEW))
    locked = replace(owned(SECOND), lock="backup")

    plan = planned(WANTS, done, locked, orders=[rename()])

    assert planning.held(plan, "shop-2").reason is Hold.LOCKED
    assert "guest 10001" in planning.held(plan, "shop-2").message
    assert {action.vmid for action in planning.actions(plan)} <= {10000}


def test_rename_does_not_apply_to_a_later_service_with_the_old_name() -> None:
    later = b.mark(vmid=10005)
    want = b.desired(b.desired_guest("web"), b.desired_guest("shop"))

    plan = planned(
        want,
        owned(later),
        owned(replace(FIRST, service=NEW)),
        orders=[rename(guests={VmId(10000): FIRST.hardware_id})],
    )

    assert plan.verdicts[GuestName("web")].vmid == 10005
    assert plan.verdicts[GuestName("shop")].vmid == 10000


def test_service_can_be_renamed_back() -> None:
    want = b.desired(b.desired_guest("web"))
    back = rename(NEW, OLD, number="2")

    plan = planned(want, owned(replace(FIRST, service=NEW)), orders=[rename(), back])

    assert marks_written(plan) == {10000: FIRST}


def test_all_guests_of_a_renamed_cluster_get_new_owner_marks() -> None:
    """This includes guests that were removed from the manifests."""
    want = b.desired(b.desired_guest("web"))
    guests = [owned(replace(mark, cluster=OLD_CLUSTER)) for mark in (FIRST, SECOND)]

    plan = planned(want, *guests, orders=[rename_cluster()])

    assert marks_written(plan) == {10000: FIRST, 10001: SECOND}


@pytest.mark.parametrize("order", [rename_cluster({}), rename_cluster({VmId(10000): "uuid:x"})])
def test_guest_that_the_order_does_not_name_stays_in_the_old_cluster(order: RenameCluster) -> None:
    guest = owned(replace(FIRST, cluster=OLD_CLUSTER))

    plan = planned(b.desired(b.desired_guest("web")), guest, orders=[order])

    assert plan.on_guests == ()
    assert planning.held(plan).reason is Hold.CLUSTER_RENAMED


def test_successor_gets_its_new_owner_mark_before_the_active_guest() -> None:
    older = replace(FIRST, next_build="template:9003")
    newer = b.mark(vmid=10001, generation=1)
    guests = {VmId(10000): older.hardware_id, VmId(10001): newer.hardware_id}

    plan = planned(
        b.desired(b.desired_guest("shop")),
        owned(older),
        replace(owned(newer), power=Power.STOPPED),
        orders=[rename(guests=guests)],
    )

    assert marks_written(plan) == {10001: replace(newer, service=NEW)}
