"""The audit takes and deletes a timed snapshot only as its order says."""

from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import CreateSnapshot, DeleteSnapshot
from qlop.model.guest.health import AgentCheck, Condition, Health
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.timed_snapshot import AtEnd, KeepSnapshot
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.safety.cases import (
    EARLIER,
    OFF,
    SECOND,
    UNREAD,
    A,
    B,
    Case,
    assert_refusals,
    order,
    step,
    vm,
)

ORDER = order(
    KeepSnapshot,
    id="o",
    at=b.NOW,
    vmid=A,
    hardware_id=f"uuid:{A}",
    snapshot="work",
    ends_at=b.NOW,
    first="o",
    first_at=b.NOW,
    at_end=AtEnd.DELETE,
)


def ordered(**changes):
    return [replace(ORDER, **changes)]


def with_snapshot(name="work", made_for="o"):
    snapshot = ObservedSnapshot(
        name=name, taken_at=b.NOW, ours=False, with_memory=False, order=made_for
    )
    return [replace(vm(), snapshots=Known((snapshot,)))]


def health(condition=Condition.HEALTHY, *, is_confirmed=True):
    return {"health": {A: Health(condition=condition, since=b.NOW, is_confirmed=is_confirmed)}}


def test_snapshot_is_taken_once_and_soon_after_its_order():
    take = Case(
        steps=[
            step(
                CreateSnapshot,
                snapshot="work",
                description="",
                memory=False,
                expects={expect.ORDER.name: "o"},
            )
        ],
        orders=ordered(),
    )
    assert_refusals(
        ordered=take,
        too_late=take.but("snapshot", orders=ordered(at=EARLIER)),
        second_time=take.but("snapshot", history={"restarted": frozenset({"o"})}),
        other_name=take.but("snapshot", orders=ordered(snapshot="other")),
        other_vmid=take.but("snapshot", orders=ordered(vmid=B)),
        other_guest_with_the_vmid=take.but("snapshot", orders=ordered(hardware_id="uuid:old")),
    )


def test_snapshot_is_deleted_at_its_end_if_the_guest_works():
    delete = Case(
        steps=[step(DeleteSnapshot, snapshot="work", expects={expect.TAKEN_FOR.name: "o"})],
        guests=with_snapshot(),
        orders=ordered(),
        observed=health(),
        service={"checks": (AgentCheck(),)},
    )
    assert_refusals(
        at_its_end=delete,
        before_its_end=delete.but("snapshot", orders=ordered(ends_at=b.NOW + SECOND)),
        on_request=delete.but(orders=ordered(ends_at=b.NOW + SECOND, deletes=True), observed={}),
        rule_ask=delete.but("snapshot", orders=ordered(at_end=AtEnd.ASK)),
        no_checks=delete.but(service={}, observed={}),
        older_order=delete.but(orders=ordered(at_end=None)),
        older_order_without_checks=delete.but(
            "snapshot", service={}, observed={}, orders=ordered(at_end=None, is_unattended=True)
        ),
        stopped=delete.but(
            "snapshot", service={}, observed={}, guests=[replace(*with_snapshot(), power=OFF)]
        ),
        no_order=delete.but("snapshot", orders=[]),
        made_by_a_person=delete.but("snapshot", guests=with_snapshot(made_for="")),
        other_name=delete.but("snapshot", guests=with_snapshot("other")),
        unread=delete.but("snapshot", guests=[replace(vm(), snapshots=UNREAD)]),
        no_health=delete.but("snapshot", observed={}),
        unhealthy=delete.but("snapshot", observed=health(Condition.UNHEALTHY)),
        old_check=delete.but("snapshot", observed=health(is_confirmed=False)),
    )
