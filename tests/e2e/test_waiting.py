"""``backup``, ``restore`` and ``restore-test`` wait for their results, with or without a daemon."""

import contextlib
import json
import re
import signal
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Scope, ScopeKind, Suspend
from tests.e2e import served
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import Site

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # runs the daemon, and commands on a terminal
    pytest.mark.timeout(240),
]

SUSPENSION = OrderId("c0ffee00")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with served.serve_site(tmp_path, served.spec(), speed=30) as found:
        found.declare(served.service("app", GuestKind.CONTAINER, power="running"))
        assert found.qlop("apply").returncode == 0
        yield found


def test_commands_do_the_work_if_no_daemon_runs(site: Site) -> None:
    assert "choose one with --storage: " in site.qlop("backup", "app").stderr
    made = site.qlop("backup", "APP", "--storage", "nas", "--json")
    assert made.returncode == 0, made
    assert json.loads(made.stdout)[0]["result"] == "done"

    swapped = site.qlop("restore", "app", "--swap", "--yes", "--wait")

    assert swapped.returncode == 0, swapped
    assert re.search(r"done: app is guest 10001 .* Guest 10000 is stopped", swapped.stdout)
    assert site.cluster.world.guests[10001].is_running
    assert "vzdump-lxc-10000" in site.qlop("backups", "app").stdout
    assert sum("vzdump" in route for route in site.cluster.routes()) == 1

    site.delete(10001)
    served.wait_until(lambda: 10001 not in site.cluster.world.guests)
    site.qlop("apply")
    assert "Guest 10000 will be app again" in site.qlop("recreate", "app").stderr


def suspend_for_a_copy(site: Site) -> None:
    """Give the suspension of ``copy-server``, for which even an ordered backup waits."""
    now = datetime.fromtimestamp(site.now(), UTC)
    order = Suspend(
        id=SUSPENSION,
        at=now,
        by="ani",
        reason="",
        until=now + timedelta(hours=1),
        scope=Scope(kind=ScopeKind.SERVICE, name="app"),
        is_for_server_copy=True,
    )
    with contextlib.closing(SqliteOrderBook(site.journal.with_name("orders.sqlite3"))) as book:
        book.append(order)


def test_terminal_waits_for_the_daemon_and_ctrl_c_keeps_the_order(site: Site) -> None:
    environment = served.clean_environment(site.environment)
    with served.run_daemon(site) as daemon:
        served.wait_until(daemon.is_converged)
        suspend_for_a_copy(site)
        with PseudoTerminal(environment, "backup", "app", "--storage", "nas") as held:
            assert held.exit_code() == 3, held.text
        assert re.search(r"waits: .* suspended changes", held.text)
        with PseudoTerminal(environment, "backup", "app", "--storage", "nas") as stopped:
            stopped.wait_for("Ctrl-C ends only the waiting")
            stopped.process.send_signal(signal.SIGINT)
            assert stopped.exit_code() == 130, stopped.text
        assert "The order stays. The daemon continues it." in stopped.text
        site.qlop("revoke", SUSPENSION)
        served.wait_until(
            lambda: "succeeded" in daemon.get("/history?as=text")[1].partition("back up app (")[2]
        )
        site.delete(10000)
        served.wait_until(lambda: '"reason": "missing"' in daemon.get("/status")[1])
        with PseudoTerminal(environment, "restore", "app") as restored:
            assert restored.exit_code() == 0, restored.text

    history = site.qlop("history", "app").stdout
    assert re.search(r"(?s)root@pam deleted app \(10000\).*order: restore app from", history)
    assert "done: app is guest 10000" in restored.text
    assert site.cluster.world.guests[10000].is_running


def test_long_work_on_a_service_says_how_it_has_ended(tmp_path: Path) -> None:
    update = "{readyAfter: 1s}"
    web = served.service("web", GuestKind.CONTAINER, power="running", replicas="2", update=update)
    with contextlib.ExitStack() as stack:
        # In faster time, the uptime after a restart would be too long to prove it.
        site = stack.enter_context(served.serve_site(tmp_path, served.spec()))
        site.declare(web)
        daemon = stack.enter_context(served.run_daemon(site))
        served.wait_until(lambda: daemon.is_converged() and "web-2" in daemon.get("/status")[1])
        assert "name one: web-1, web-2" in site.qlop("restart", "web", "--reset").stderr

        restarted = site.qlop("restart", "web")

        assert re.fullmatch(
            r"done: web-1 is guest .*\ndone: web-2 is guest .*\n", restarted.stdout
        )
        balanced = site.qlop("rebalance")
        assert (balanced.returncode, "done: Nothing to move" in balanced.stderr) == (0, True), (
            balanced
        )
        site.delete(10000)
        served.wait_until(lambda: '"reason": "missing"' in daemon.get("/status")[1])
        assert "done: web-1 is guest" in site.qlop("recreate", "web-1", "--yes", "--wait").stdout

    tasks = site.cluster.world.tasks.values()
    first, second = (task for task in tasks if task.type == "vzshutdown")
    starts = (task for task in tasks if task.type == "vzstart" and task.id == first.id)
    assert any(first.end_at <= start.end_at <= second.start_at for start in starts)
