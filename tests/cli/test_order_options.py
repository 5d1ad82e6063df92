"""Commands that give orders: what is recorded, and what is refused."""

import asyncio
import io
import json
import os
import socket
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import override

import pytest
import typer

from qlop.adapters.journal import orderbook
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.cli import main, order_options
from qlop.cli.order_options import OrderOptions
from qlop.daemon.web import local_socket
from qlop.model.action.action_id import approval_key
from qlop.model.ids import ServiceName
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import (
    EVERYTHING,
    NEVER,
    Acknowledge,
    Approve,
    BreakGlass,
    Freeze,
    Order,
    Revoke,
    Scope,
    ScopeKind,
    Suspend,
)
from qlop.model.plan.preview import Foresight
from qlop.model.status.status import Status
from qlop.model.status.view import View
from qlop.model.times.windows import Opening
from tests.cli.daemon import served
from tests.daemon.web.views import VIEW, Obedient
from tests.reporting.render import worlds

pytestmark = pytest.mark.real

STATUS = replace(
    worlds.STATUS, awaiting_approval=(worlds.REBOOT, worlds.CONFIGURE), fuses=(worlds.FUSE,)
)
LOST = replace(worlds.FUSE, fingerprint="feed5eed", services=frozenset({ServiceName("old")}))


@pytest.fixture(autouse=True)
def _no_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in os.environ:
        if name.startswith("QLOP_"):
            monkeypatch.delenv(name)
    (tmp_path / "qlop.yaml").touch()
    monkeypatch.setenv("QLOP_CONFIG", str(tmp_path / "qlop.yaml"))
    monkeypatch.setenv("QLOP_JOURNAL", str(tmp_path / "journal.sqlite3"))


def run(tmp_path: Path, arguments: Iterable[str], *, status: Status = STATUS) -> int:
    """Run a command while a daemon has this ``status`` and records orders."""
    book = SqliteOrderBook(tmp_path / "orders.sqlite3")
    control = RecordingDaemon(book)
    control.seen = replace(VIEW, status=status, orders=book.records, active_orders=book.orders)

    async def with_daemon() -> int:
        async with served(tmp_path / "qlop.sock", control):
            return await asyncio.to_thread(main.outcome, [*arguments])

    return asyncio.run(with_daemon())


class RecordingDaemon(Obedient):
    """A daemon that writes orders to a file."""

    def __init__(self, book: SqliteOrderBook) -> None:
        super().__init__()
        self._book = book

    @override
    async def give(self, orders: Sequence[Order]) -> None:
        self._book.extend(orders)


def active_orders() -> Orders:
    """Return the orders in force, without a daemon."""
    return order_options.active_orders(OrderOptions())


def recorded(tmp_path: Path) -> tuple[Order, ...]:
    book = SqliteOrderBook(tmp_path / "orders.sqlite3")
    found = tuple(book.records())
    book.close()
    return found


def test_approval_has_the_full_action_id(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    code = run(tmp_path, ["approve", "db", "--reason", "agreed with the ward"])
    (order,) = recorded(tmp_path)

    assert code == 0
    assert isinstance(order, Approve)
    assert order.action == approval_key(worlds.REBOOT.action)
    assert (order.since, order.reason) == (None, "agreed with the ward")
    assert order.until - order.at == timedelta(hours=24)
    assert "@" in order.by
    assert order.id in capsys.readouterr().out


def test_name_of_a_guest_refuses_all_its_changes_but_approves_none_of_several(tmp_path):
    other = replace(worlds.CONFIGURE, action=replace(worlds.CONFIGURE.action, subject="db"))
    status = replace(STATUS, awaiting_approval=(worlds.REBOOT, other))

    assert (run(tmp_path, ["approve", "db"], status=status), recorded(tmp_path)) == (1, ())
    assert run(tmp_path, ["approve", "db", "--refuse"], status=status) == 0
    assert {(one.action, one.since) for one in recorded(tmp_path)} == {
        (approval_key(one.action), NEVER) for one in status.awaiting_approval
    }


def test_several_approvals_have_different_ids(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    actions = [approval_key(planned.action) for planned in (worlds.REBOOT, worlds.CONFIGURE)]
    arguments = ["approve", *actions, "--for", "1h", "--json"]
    code = run(tmp_path, arguments)
    first, second = recorded(tmp_path)

    assert code == 0
    assert first.id != second.id
    assert [order["id"] for order in json.loads(capsys.readouterr().out)] == [first.id, second.id]


@pytest.mark.parametrize(
    "name", ["nothing", "d", "cc"], ids=["unknown", "one-digit", "two-digits"]
)
def test_unknown_or_short_id_approves_nothing(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    name: str,
) -> None:
    code = run(tmp_path, ["approve", name])

    assert (code, recorded(tmp_path)) == (1, ())
    assert f"no action waiting for approval matches {name}" in capsys.readouterr().err


def test_approval_for_a_time_of_day_begins_at_the_next_one(tmp_path: Path) -> None:
    status = replace(STATUS, zone="Asia/Jakarta")
    code = run(tmp_path, ["approve", "db", "--from", "17:00"], status=status)
    (order,) = recorded(tmp_path)

    assert code == 0
    assert isinstance(order, Approve)
    assert order.since is not None
    assert order.since.strftime("%H:%M %Z") == "10:00 UTC"
    assert timedelta(0) < order.since - order.at <= timedelta(hours=25)
    assert order.until - order.since == timedelta(hours=1)


@pytest.mark.parametrize(
    ("fuses", "answer", "approvals"), [((LOST,), "n", 0), ((LOST,), "y", 1), ((), "n", 1)]
)
def test_fuse_asks_at_once_about_approvals_for_later(
    tmp_path, monkeypatch, fuses, answer, approvals
):
    typed = io.StringIO(f"{answer}\n")
    typed.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", typed)
    monkeypatch.setattr(View, "foresight", lambda *_: Foresight(expected_fuses=fuses))

    code = run(tmp_path, ["approve", "db", "--from", "23:00"])

    assert (code == 0, len(recorded(tmp_path))) == (bool(approvals), approvals)
    assert all(bool(one.passes_fuse) == (answer == "y") for one in recorded(tmp_path))


def test_approval_for_a_window_lasts_while_it_is_open(tmp_path: Path) -> None:
    since = datetime(2100, 1, 1, 1, tzinfo=UTC)
    night = Opening(name="night", since=since, until=since + timedelta(hours=4))
    arguments = ["approve", "db", "--window", "night"]
    code = run(tmp_path, arguments, status=replace(STATUS, windows=(night,)))
    (order,) = recorded(tmp_path)

    assert code == 0
    assert isinstance(order, Approve)
    assert (order.since, order.until) == (night.since, night.until)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        pytest.param(["--window", "nigth"], "not found in policy.windows", id="unknown-window"),
        pytest.param(
            ["--window", "night", "--from", "17:00"],
            "remove the other times",
            id="window-and-time",
        ),
        pytest.param(["--from", "5pm"], "write 17:00", id="invalid-time"),
        pytest.param(["--from", "2020-01-01T00:00"], "is in the past", id="past-time"),
    ],
)
def test_approval_for_an_invalid_time_is_refused(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    arguments: list[str],
    message: str,
) -> None:
    code = run(tmp_path, ["approve", "db", *arguments])

    assert (code, recorded(tmp_path)) == (64, ())
    assert message in capsys.readouterr().err


def test_acknowledgement_contains_all_actions_that_the_fuse_holds(tmp_path: Path) -> None:
    code = run(tmp_path, ["approve", "ab12cd34"])
    (order,) = recorded(tmp_path)

    assert code == 0
    assert isinstance(order, Acknowledge)
    assert (order.fuse, order.actions, order.services) == (
        "ab12cd34",
        worlds.FUSE.actions,
        frozenset(),
    )
    assert order.until - order.at == timedelta(hours=24)


def test_acknowledgement_of_removed_services_lasts_longer(tmp_path: Path) -> None:
    run(tmp_path, ["approve", "feed5eed"], status=replace(STATUS, fuses=(LOST,)))
    (order,) = recorded(tmp_path)

    assert isinstance(order, Acknowledge)
    assert order.services == {ServiceName("old")}
    assert order.until - order.at == timedelta(days=90)


def test_unknown_fingerprint_acknowledges_nothing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(tmp_path, ["approve", "00000000"]) == 1
    assert recorded(tmp_path) == ()
    assert "ab12cd34 (" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "scope"),
    [
        pytest.param(["web-1"], Scope(kind=ScopeKind.GUEST, name="web-1"), id="guest"),
        pytest.param(["web"], Scope(kind=ScopeKind.SERVICE, name="web"), id="service-by-name"),
        pytest.param(
            ["--service", "web"], Scope(kind=ScopeKind.SERVICE, name="web"), id="service"
        ),
        pytest.param(["--node", "pve1"], Scope(kind=ScopeKind.NODE, name="pve1"), id="node"),
        pytest.param(
            ["node/pve1"], Scope(kind=ScopeKind.NODE, name="pve1"), id="node-with-its-kind"
        ),
        pytest.param(
            ["guest/web-1"], Scope(kind=ScopeKind.GUEST, name="web-1"), id="guest-with-its-kind"
        ),
    ],
)
def test_suspension_applies_to_the_chosen_guest_service_or_node(
    tmp_path: Path, arguments: list[str], scope: Scope
) -> None:
    code = run(tmp_path, ["suspend", *arguments, "--for", "2h"])
    (order,) = recorded(tmp_path)

    assert code == 0
    assert isinstance(order, Suspend)
    assert (order.scope, order.until - order.at) == (scope, timedelta(hours=2))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        pytest.param(
            ["suspend", "web-1"], "--for or --until is required", id="suspend-without-end"
        ),
        pytest.param(
            ["suspend", "--all"], "--for or --until is required", id="freeze-without-end"
        ),
        pytest.param(
            ["suspend", "--all", "--for", "2"],
            "is not a valid duration",
            id="duration-without-unit",
        ),
        pytest.param(
            ["suspend", "--all", "--until", "2020-01-01T00:00"], "is in the past", id="past-time"
        ),
        pytest.param(
            ["suspend", "--all", "--until", "tomorrow"], "write 17:00 or 2026", id="invalid-time"
        ),
        pytest.param(
            ["suspend", "--all", "--for", "2h", "--until", "2030-01-01"], "not both", id="two-ends"
        ),
        pytest.param(["suspend", "wbe-1", "--for", "2h"], "no guest wbe-1", id="unknown-guest"),
        pytest.param(
            ["suspend", "--node", "pve9", "--for", "2h"], "no node pve9", id="unknown-node"
        ),
        pytest.param(["suspend", "--for", "2h"], "exactly one of NAME", id="no-scope"),
        pytest.param(
            ["suspend", "web-1", "--node", "pve1", "--for", "2h"],
            "exactly one of",
            id="two-scopes",
        ),
        pytest.param(
            ["approve", "--emergency", "--all", "--for", "1h"],
            "--reason",
            id="emergency-without-reason",
        ),
        pytest.param(
            ["approve", "--emergency", "--all", "--for", "1h", "--reason", " "],
            "needs a reason",
            id="emergency-with-blank-reason",
        ),
        pytest.param(
            ["approve", "--emergency", "web-1", "--all", "--for", "1h", "--reason", "fire"],
            "exactly one of",
            id="all-and-a-guest",
        ),
    ],
)
def test_incomplete_or_wrong_order_is_refused(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    arguments: list[str],
    message: str,
) -> None:
    code = run(tmp_path, arguments)

    assert (code, recorded(tmp_path)) == (64, ())
    assert message in capsys.readouterr().err


def test_revoke_ends_a_freeze(tmp_path: Path) -> None:
    assert main.outcome(["revoke", "freeze"]) == 1
    assert main.outcome(["suspend", "--all", "--for", "1d", "--reason", "accreditation"]) == 0
    assert main.outcome(["revoke", "freeze", "--reason", "they left"]) == 0
    freeze, revoke = recorded(tmp_path)

    assert isinstance(freeze, Freeze)
    assert isinstance(revoke, Revoke)
    assert revoke.order == freeze.id
    assert [*active_orders()] == []


def test_revoke_ends_the_suspension_of_the_given_name(tmp_path: Path) -> None:
    run(tmp_path, ["suspend", "web-1", "--for", "2h"])
    run(tmp_path, ["suspend", "--node", "pve1", "--for", "2h"])

    assert main.outcome(["revoke", "pve1"]) == 0
    assert [order.scope.name for order in active_orders()] == ["web-1"]
    assert main.outcome(["revoke", "web-1"]) == 0
    assert [*active_orders()] == []


def test_revoke_cancels_any_order(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run(tmp_path, ["approve", "--emergency", "--all", "--for", "1h", "--reason", "fire"])
    (emergency,) = recorded(tmp_path)

    assert isinstance(emergency, BreakGlass)
    assert emergency.scope == EVERYTHING
    assert main.outcome(["revoke", "nothing"]) == 1
    assert emergency.id in capsys.readouterr().err
    assert main.outcome(["revoke", emergency.id]) == 0
    assert [*active_orders()] == []


def test_orders_file_that_is_not_writable_is_an_error(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "orders.sqlite3").mkdir()
    monkeypatch.setenv("QLOP_ORDERS", str(tmp_path / "orders.sqlite3"))

    assert main.outcome(["suspend", "--all", "--for", "1h"]) == 1
    assert "orders.sqlite3" in capsys.readouterr().err


@pytest.mark.parametrize("source", ["daemon", "manifests", "manifests-with-an-error"])
def test_until_and_its_confirmation_are_in_the_zone_of_the_site(
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    source: str,
) -> None:
    arguments = ["suspend", "--all", "--until", "2100-01-01T08:00"]
    if source == "daemon":
        run(tmp_path, arguments, status=replace(STATUS, zone="Asia/Jakarta"))
    else:
        site = tmp_path / "site"
        site.mkdir()
        (site / "cluster.yaml").write_text(
            "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: rs}\n"
            "spec: {nodes: [pve1], vmidRange: 10000-10999, policy: {timezone: Asia/Jakarta}}\n"
        )
        if source != "manifests":
            (site / "web.yaml").write_text("kind: [")
        monkeypatch.setenv("QLOP_DESIRED_STATE", str(site))
        main.outcome(arguments)
    (order,) = recorded(tmp_path)

    assert order.until == datetime(2100, 1, 1, 1, tzinfo=UTC)
    shown = capsys.readouterr().out
    assert "until 2100-01-01 08:00 WIB" in shown
    assert "UTC" not in shown


def test_until_is_in_the_zone_of_the_machine_if_that_of_the_site_is_unknown(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    main.outcome(["suspend", "--all", "--until", "2100-01-01T08:00"])
    (order,) = recorded(tmp_path)

    assert order.until == datetime(2100, 1, 1, 8).astimezone()
    assert "The time zone of the site is unknown" in capsys.readouterr().err


def test_author_behind_sudo_is_the_user_who_called_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_USER", "ani")

    assert order_options.claimed_author().startswith("ani@")


def test_order_has_the_user_that_the_kernel_reports_and_the_claimed_one(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    caller = f"{local_socket.user_name(os.getuid())}@{socket.gethostname()}"
    run(tmp_path, ["suspend", "--all", "--for", "1h"])
    monkeypatch.setenv("SUDO_USER", "ani")
    run(tmp_path, ["suspend", "--all", "--for", "1h"])
    main.outcome(["suspend", "--all", "--for", "1h"])
    claimed = f"{caller} (claimed: ani@{socket.gethostname()})"

    assert [order.by for order in recorded(tmp_path)] == [caller, claimed, claimed]
    assert f"by {claimed}" in capsys.readouterr().out


def test_order_that_the_daemon_can_not_record_is_an_error(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "orders.sqlite3").write_text("this is not an order book at all")

    assert run(tmp_path, ["suspend", "--all", "--for", "1h"]) == 1
    assert "The orders could not be written" in capsys.readouterr().err


def test_end_is_required_without_a_default() -> None:
    with pytest.raises(typer.BadParameter, match="is required"):
        order_options.head(OrderOptions())


def test_orders_file_is_identified_through_links_before_it_exists(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to("real")
    real, link = tmp_path / "real" / "orders.sqlite3", tmp_path / "link" / "orders.sqlite3"
    assert orderbook.identity(real) == orderbook.identity(link)
    assert orderbook.identity(real) != orderbook.identity(tmp_path / "orders.sqlite3")
    assert orderbook.identity(tmp_path / "no" / "orders.sqlite3").startswith(str(tmp_path))


@pytest.mark.parametrize(
    ("words", "answers"),
    [
        ("db", set()),
        ("db --from 23:00", set()),
        ("db --from 23:00 --yes", set()),
        ("db --from 23:00 --pass-fuse", {True}),
        ("--all --yes", set()),
    ],
)
def test_script_answers_a_fuse_by_an_option_or_stops(tmp_path, monkeypatch, words, answers):
    monkeypatch.setattr(View, "foresight", lambda *_: Foresight(expected_fuses=(LOST,)))

    code = run(tmp_path, ["approve", *words.split()])

    assert code == (0 if answers else 1)
    assert {order.passes_fuse for order in recorded(tmp_path)} == answers


@pytest.mark.parametrize(
    ("flag", "kinds"), [("--yes", []), ("--pass-fuse", [Approve, Acknowledge])]
)
def test_only_its_own_flag_answers_an_announced_fuse(tmp_path, monkeypatch, capsys, flag, kinds):
    monkeypatch.setattr(View, "foresight", lambda *_: Foresight(expected_fuses=(LOST,)))

    code = run(tmp_path, ["approve", "db", flag])

    assert (code, [type(one) for one in recorded(tmp_path)]) == (0 if kinds else 1, kinds)
    assert "This approval trips a fuse." in capsys.readouterr().err
