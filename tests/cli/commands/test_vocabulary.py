"""``approve``, ``suspend`` and ``revoke`` do all that their old forms do, and never guess."""

import contextlib
import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.cli import main
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.orders import orders as kind
from qlop.model.orders.orders import EVERYTHING, BreakGlass, Scope, ScopeKind, Undelete
from tests.cli.test_order_options import (
    STATUS,
    _no_settings,  # noqa: F401 - a fixture
    active_orders,
    recorded,
    run,
)
from tests.features.drain.run.test_maintenance_file import RUN
from tests.reporting.render import worlds

pytestmark = pytest.mark.real

FIRE = "--for 1h --reason fire"
GUEST = replace(STATUS.subjects[0], power=Power.RUNNING, orphan=False, service="web")
WEB = tuple(replace(GUEST, name=f"web-{n}", index=n, vmid=100 + n) for n in (1, 2))
REMOVED = replace(GUEST, name="old-1", service="old", index=1, orphan=True)
ONLY = replace(GUEST, name="lab-1", service="lab", index=1)


def waiting(name, impact=Impact.REBOOT):
    action = replace(worlds.REBOOT.action, subject=name)
    return replace(worlds.REBOOT, action=action, impact=impact)


SITE = replace(
    STATUS,
    subjects=(*WEB, REMOVED, ONLY),
    awaiting_approval=(waiting("web-1"), waiting("web-2"), waiting("lab-1")),
)


def qlop(tmp_path, words, status=SITE):
    return run(tmp_path, words.split(), status=status)


@pytest.mark.parametrize(
    ("words", "scope"),
    [
        ("web-1", Scope(kind=ScopeKind.GUEST, name="web-1")),
        ("web", Scope(kind=ScopeKind.SERVICE, name="web")),
        ("service/web", Scope(kind=ScopeKind.SERVICE, name="web")),
        ("--node pve1", Scope(kind=ScopeKind.NODE, name="pve1")),
        ("--all", EVERYTHING),
    ],
)
def test_emergency_covers_what_is_named(tmp_path, words, scope):
    assert qlop(tmp_path, f"approve {words} --emergency {FIRE}") == 0
    assert [(type(order), order.scope) for order in recorded(tmp_path)] == [(BreakGlass, scope)]


@pytest.mark.parametrize("words", ["keep old", "recovery keep old-1"])
def test_removed_guest_is_kept_by_its_name_or_its_service(tmp_path, words):
    assert qlop(tmp_path, words) == 0
    assert [(type(order), order.name) for order in recorded(tmp_path)] == [(Undelete, "old-1")]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("approve", "name what to approve"),
        ("approve --node pve1", "needs --emergency"),
        ("approve web --all", "or use --all"),
        ("approve web --emergency --for 1h", "needs a reason"),
        ("approve web --emergency --reason fire", "--for or --until is required"),
        (f"approve --emergency {FIRE}", "exactly one of"),
        (f"approve web --all --emergency {FIRE}", "exactly one of"),
        (f"approve web --emergency --from 17:00 {FIRE}", "begins now"),
        ("approve ab12cd34 --from 2100-01-01T08:00Z", "is a fuse"),
        ("suspend web --all --for 1h", "remove the name"),
    ],
)
def test_unclear_order_is_wrong_usage(tmp_path, capsys, words, message):
    assert (qlop(tmp_path, words), recorded(tmp_path)) == (64, ())
    assert message in capsys.readouterr().err


def test_approval_of_a_service_is_one_for_each_of_its_guests(tmp_path):
    assert qlop(tmp_path, "approve web") == 0
    assert [order.action.partition("/")[0] for order in recorded(tmp_path)] == ["web-1", "web-2"]


@pytest.mark.parametrize(
    ("name", "requests"),
    [
        ("web", (waiting("web-1"), waiting("web-2", Impact.DATA_LOSS))),
        (
            "web",
            (
                waiting("web-1"),
                replace(
                    worlds.CONFIGURE, action=replace(worlds.CONFIGURE.action, subject="web-1")
                ),
            ),
        ),
        ("old", (waiting("old-1"),)),
    ],
    ids=["data-loss", "two-actions-of-a-guest", "removed-guest"],
)
def test_name_of_a_service_approves_nothing_unclear_or_destructive(
    tmp_path, capsys, name, requests
):
    code = qlop(tmp_path, f"approve {name}", replace(SITE, awaiting_approval=requests))

    is_asked = [one.action.subject for one in requests] == ["web-1", "web-1"]
    assert (code, recorded(tmp_path)) == (1, ())
    assert ("No terminal" if is_asked else "waiting: ") in capsys.readouterr().err


@pytest.mark.parametrize(
    ("given", "name"),
    [
        ("suspend web-1 --for 1h", "web-1"),
        ("suspend web-1 --for 1h", "web"),
        ("suspend web --for 1h", "service/web"),
        ("suspend --node pve1 --for 1h", "pve1"),
        ("suspend --all --for 1h", "freeze"),
        ("approve web", "web"),
        ("keep old", "old"),
    ],
)
def test_revoke_ends_the_orders_of_a_name_and_no_others(tmp_path, given, name):
    qlop(tmp_path, "suspend lab --for 1h")
    assert qlop(tmp_path, given) == 0

    assert qlop(tmp_path, f"revoke {name}") == 0
    assert [order.scope.name for order in active_orders()] == ["lab"]


def test_revoke_says_what_it_has_ended(tmp_path, capsys):
    qlop(tmp_path, "suspend --node pve1 --for 1h")
    capsys.readouterr()

    assert qlop(tmp_path, "revoke pve1") == 0
    assert "Ended: suspend node pve1, by " in capsys.readouterr().out


def test_revoke_needs_neither_daemon_nor_cluster(tmp_path):
    qlop(tmp_path, "suspend web-1 --for 1h")

    assert main.outcome(["revoke", "web-1"]) == 0
    assert [*active_orders()] == []


def test_revoke_of_a_service_leaves_the_suspension_of_one_guest(tmp_path):
    qlop(tmp_path, "suspend web --for 1h")
    qlop(tmp_path, "suspend web-1 --for 1h")

    assert qlop(tmp_path, "revoke web") == 0
    assert [order.scope.name for order in active_orders()] == ["web-1"]


def test_revoke_lists_orders_of_different_kinds(tmp_path, capsys):
    qlop(tmp_path, "suspend web --for 1h")
    qlop(tmp_path, "approve web-2")
    orders = recorded(tmp_path)

    assert qlop(tmp_path, "revoke web") == 1

    shown = capsys.readouterr().err
    assert recorded(tmp_path) == orders
    assert all(f"qlop revoke {order.id}" in shown for order in orders)


def test_name_means_no_finished_order_and_no_rename(tmp_path):
    now = datetime.now(UTC)
    head = {"at": now - timedelta(hours=1), "by": "ani", "reason": "", "until": None}
    book = SqliteOrderBook(tmp_path / "orders.sqlite3")
    book.extend(
        [
            kind.Rename(id="1", **head, old="www", new="web", guests={}),
            kind.Restart(id="2", **head, service="web", index=1, vmid=101),
            kind.Suspend(
                id="3", **head, scope=kind.Scope(kind=kind.ScopeKind.SERVICE, name="web")
            ),
        ]
    )
    book.close()

    assert qlop(tmp_path, "revoke web", replace(SITE, at=now, orders=())) == 0
    assert {order.id for order in active_orders()} == {"1", "2"}


def test_revoke_of_a_node_ends_its_drain(tmp_path, capsys):
    qlop(tmp_path, "drain pve1 --no-wait")
    capsys.readouterr()

    assert qlop(tmp_path, "revoke pve1 --stay --no-wait --json") == 0

    kinds = [order["kind"] for order in json.loads(capsys.readouterr().out)]
    assert kinds == ["cancel-return", "revoke"]
    assert active_orders().drains == ()


def test_node_with_a_drain_and_a_suspension_needs_an_id(tmp_path):
    qlop(tmp_path, "drain pve1 --no-wait")
    qlop(tmp_path, "suspend --node pve1 --for 1h")

    assert qlop(tmp_path, "revoke pve1 --no-wait") == 1
    assert len([*active_orders()]) == 2


@pytest.mark.parametrize("command", ["output web", "restore web"])
def test_command_for_one_guest_lists_the_guests_of_a_service(
    tmp_path, capsys, monkeypatch, command
):
    for name, value in {
        "ENDPOINTS": "127.0.0.1:1",
        "TOKEN_ID": "qlop@pve!daemon",
        "TOKEN_SECRET": "c",
    }.items():
        monkeypatch.setenv(f"QLOP_API_{name}", value)

    assert qlop(tmp_path, command) == 1
    assert "name one: web-1, web-2" in capsys.readouterr().err


def test_service_with_one_guest_means_this_guest(tmp_path, capsys):
    qlop(tmp_path, "output lab")

    assert "No output of a guest lab-1" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("node", "is_running", "is_kept"),
    [("pve1", False, False), ("pve2", False, True), ("pve1", True, True)],
)
def test_revoke_gives_up_the_maintenance_that_has_stopped_at_the_node(
    tmp_path, node, is_running, is_kept
):
    file = MaintenanceFile(tmp_path / "maintenance.json")
    file.save(RUN)
    qlop(tmp_path, f"drain {node} --no-wait")

    with file.locked() if is_running else contextlib.nullcontext():
        assert qlop(tmp_path, f"revoke {node} --no-wait") == 0

    assert (file.path.exists(), active_orders().drains) == (is_kept, ())


def test_restart_of_a_service_is_an_order_for_each_running_guest(tmp_path, capsys):
    stopped = replace(GUEST, name="web-3", index=3, power=Power.STOPPED)

    assert (
        qlop(tmp_path, "restart web --no-wait", replace(SITE, subjects=(*WEB, stopped, ONLY))) == 0
    )
    assert [(order.name, order.vmid) for order in recorded(tmp_path)] == [
        ("web-1", 101),
        ("web-2", 102),
    ]
    assert "not restarted: web-3" in capsys.readouterr().err
