"""An order for a name that does not exist is refused, if the daemon knows all names."""

from dataclasses import replace

import pytest

from qlop.cycle.command_rules import order_check
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.active_orders import fold
from qlop.model.orders.orders import (
    BreakGlass,
    Drain,
    Restart,
    Revoke,
    RunLoadTest,
    Scope,
    ScopeKind,
    Silence,
    Suspend,
)
from tests import builders as b
from tests.cycle.command_rules.sites import head, suspension
from tests.daemon.web.views import VIEW
from tests.reporting.render import worlds

STATUS = replace(worlds.STATUS, reconciled_at=worlds.STATUS.at)
READ = replace(VIEW, status=STATUS, orders=tuple, active_orders=lambda: fold([]))
TYPO = Suspend(**head(), scope=Scope(kind=ScopeKind.GUEST, name="bd"))


def refusal(*orders, view=READ):
    try:
        order_check.check_names(view, orders)
    except CommandError as error:
        return str(error)
    return None


@pytest.mark.parametrize("kind", [Suspend, Silence, BreakGlass])
@pytest.mark.parametrize(
    ("scope", "name"),
    [(ScopeKind.GUEST, "db"), (ScopeKind.SERVICE, "db"), (ScopeKind.NODE, "pve1")],
)
def test_scope_of_an_order_must_exist(kind, scope, name):
    right = kind(**head(), scope=Scope(kind=scope, name=name))
    wrong = kind(**head(), scope=Scope(kind=scope, name="typo"))

    assert refusal(right) is None
    assert refusal(right, wrong).startswith(f"there is no {scope.value} typo")


@pytest.mark.parametrize(
    "order",
    [Restart(**head(), service="db", index=1, vmid=10002), RunLoadTest(**head(), service="db")],
    ids=["restart", "load-test"],
)
def test_service_of_an_order_must_exist(order):
    assert refusal(order) is None
    assert refusal(replace(order, service="bd")).startswith("there is no service bd")


def test_drain_of_an_unknown_node_lists_the_nodes():
    assert refusal(Drain(**head(), node="pve2")) is None
    assert refusal(Drain(**head(), node="pve9")) == "there is no node pve9 (known: pve1, pve2)"


@pytest.mark.parametrize("purpose", ["is_for_server_copy", "is_for_restore"])
def test_guest_can_be_suspended_before_its_manifest_arrives(purpose):
    assert refusal(replace(TYPO, **{purpose: True})) is None


@pytest.mark.parametrize(
    "status",
    [
        pytest.param(None, id="before-the-first-cycle"),
        pytest.param(replace(STATUS, quorate=False), id="no-quorum"),
        pytest.param(replace(STATUS, unknown=(b.unmanaged(),)), id="unreadable-guest"),
        pytest.param(replace(STATUS, revision=None), id="invalid-manifests"),
    ],
)
def test_no_name_is_refused_while_some_names_are_unknown(status):
    assert refusal(TYPO).startswith("there is no guest bd")
    assert refusal(TYPO, view=replace(READ, status=status)) is None


def test_only_an_order_that_was_given_can_be_revoked():
    pause = suspension()
    revoke = Revoke(**head(), order="pause")
    active = replace(READ, active_orders=lambda: fold([pause]))
    ended = replace(READ, orders=lambda: [pause])

    assert refusal(revoke) == "there is no order pause"
    assert refusal(revoke, view=active) is None
    assert refusal(revoke, view=ended) is None
