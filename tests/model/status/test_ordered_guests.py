"""A guest with the VMID of a deleted one inherits none of its orders."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.base import GuestIdentity
from qlop.model.orders.orders import Accept, Approve, Freeze, Restart, Scope, ScopeKind, Silence
from qlop.model.status.ordered_guests import ended, for_present_guests, with_guests
from tests import builders as b
from tests.reporting.problems.statuses import MAIL, STATUS

GIVEN = {"at": b.NOW, "by": "ani", "reason": "", "until": b.NOW + timedelta(hours=1)}
WEB = GuestIdentity(vmid=b.WEB_VMID, name="web", hardware_id=b.mark().hardware_id, is_managed=True)
OF_MAIL = GuestIdentity(vmid=MAIL.vmid, name="mail", hardware_id="uuid:0", is_managed=False)
FREEZE = Freeze(id="freeze", **GIVEN)
APPROVAL = Approve(id="approval", action="web/reboot/f00d", **GIVEN)
RESTART = Restart(id="restart", service=b.WEB, index=1, vmid=b.WEB_VMID, **GIVEN)
SILENCE = Silence(id="silence", scope=Scope(kind=ScopeKind.GUEST, name="web"), **GIVEN)
ACCEPTANCE = Accept(
    id="acceptance", subject="web", risk="no-backup", other_names=("web", "10000"), **GIVEN
)
ALL = (APPROVAL, RESTART, SILENCE, ACCEPTANCE)
REUSED = b.observed(b.guest(config=b.config(hardware_id="uuid:other")))


@pytest.mark.parametrize("order", ALL, ids=lambda order: order.id)
def test_new_order_remembers_its_guest(order):
    assert with_guests([order], STATUS) == (replace(order, guest=WEB),)


def test_order_remembers_that_its_guest_is_unmanaged():
    order = replace(SILENCE, scope=Scope(kind=ScopeKind.GUEST, name="mail (101)"), vmid=MAIL.vmid)

    assert with_guests([order], STATUS) == (replace(order, guest=OF_MAIL),)


@pytest.mark.parametrize(
    "order",
    [
        pytest.param(FREEZE, id="freeze"),
        pytest.param(replace(RESTART, vmid=999), id="unknown-vmid"),
        pytest.param(replace(APPROVAL, action="wiki/reboot/f00d"), id="unknown-name"),
        pytest.param(
            replace(SILENCE, scope=Scope(kind=ScopeKind.SERVICE, name="web")), id="service"
        ),
        pytest.param(replace(ACCEPTANCE, subject="nas", other_names=()), id="storage"),
    ],
)
def test_order_for_no_existing_guest_remembers_none(order):
    assert with_guests([order], STATUS) == (order,)


def test_orders_stay_while_their_guest_has_the_vmid():
    orders = orders_of(replace(order, guest=WEB) for order in ALL)
    observed = b.observed(b.guest())

    assert for_present_guests(orders, observed) == orders
    assert ended(orders, observed) == {}


@pytest.mark.parametrize("order", [APPROVAL, RESTART], ids=lambda order: order.id)
def test_order_that_changes_a_guest_ends_when_another_guest_has_its_vmid(order):
    orders = orders_of([FREEZE, replace(order, guest=WEB)])

    assert list(for_present_guests(orders, REUSED)) == [FREEZE]
    assert ended(orders, REUSED) == {
        order.id: "the guest was deleted, and another guest has its VMID"
    }


@pytest.mark.parametrize("order", [SILENCE, ACCEPTANCE], ids=lambda order: order.id)
def test_silence_or_acceptance_of_an_unmanaged_guest_ends_with_that_guest(order):
    orders = orders_of([replace(order, guest=replace(WEB, is_managed=False))])

    assert list(for_present_guests(orders, REUSED)) == []
    assert list(ended(orders, REUSED)) == [order.id]


def test_silence_and_acceptance_of_a_managed_guest_stay_only_with_its_name():
    silence = replace(SILENCE, guest=WEB)
    acceptance = replace(ACCEPTANCE, guest=WEB)
    orders = orders_of([silence, acceptance])

    kept = for_present_guests(orders, REUSED)

    assert kept.silences == (replace(silence, is_vmid_reused=True),)
    assert kept.accepted == (replace(acceptance, other_names=()),)
    assert ended(orders, REUSED) == {}
