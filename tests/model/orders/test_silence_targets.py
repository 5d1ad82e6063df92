"""A silence is for the guest, service or node that a person names, and for a limited time."""

from dataclasses import replace

import pytest

from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import ScopeKind
from qlop.model.orders.silence_targets import Known
from tests.cycle.planner.planning import ORDER

KNOWN = Known(
    guests={"web-1": 10000, "db": 10001, "mail (101)": 101},
    services={"web-1": "web", "db": "db"},
    nodes=frozenset({"pve1", "pve2"}),
)


@pytest.mark.parametrize(
    ("typed", "kind", "name", "vmid"),
    [
        ("web-1", ScopeKind.GUEST, "web-1", 10000),
        ("web", ScopeKind.SERVICE, "web", None),
        ("db", ScopeKind.GUEST, "db", 10001),
        ("service/db", ScopeKind.SERVICE, "db", None),
        ("pve2", ScopeKind.NODE, "pve2", None),
        ("node/pve2", ScopeKind.NODE, "pve2", None),
    ],
)
def test_name_means_a_guest_before_a_service_and_a_node(typed, kind, name, vmid):
    target = KNOWN.target(typed)

    assert (target.scope.kind, target.scope.name, target.vmid) == (kind, name, vmid)


@pytest.mark.parametrize(
    ("typed", "said"), [("node/db", "Node db was not found"), ("wbe", "nothing was silenced")]
)
def test_unknown_name_is_refused(typed, said):
    with pytest.raises(CommandError, match=said):
        KNOWN.target(typed)


def test_only_managed_guests_may_be_healed():
    mail, node = KNOWN.target("mail", unmanaged_vmid=101), KNOWN.target("pve1")

    assert mail.scope.name == "mail (101)"
    assert not KNOWN.has_managed_guests(mail)
    assert KNOWN.has_managed_guests(KNOWN.target("db"))
    assert KNOWN.has_managed_guests(node)
    assert not replace(KNOWN, services={}).has_managed_guests(node)


def test_silence_of_a_guest_has_its_vmid():
    order = KNOWN.target("db").order(ORDER)

    assert (order.scope.name, order.vmid, order.until) == ("db", 10001, ORDER["until"])
