"""Finished orders leave the cycles, and stay in the history."""

import sqlite3
from contextlib import closing
from datetime import timedelta

import pytest

from qlop.cli import main, options
from qlop.daemon.web import local_socket
from qlop.model.history import long_over
from tests.adapters.journal.test_old_order_book import GUESTS, NIGHTS, SNAPSHOT_1_6
from tests.inherited.site import adopted
from tests.inherited.test_tags import tag
from tests.inherited.test_timed_snapshots import APP, shown, take

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

OVER_AN_HOUR_S = 3700


def with_order(site):
    return [order.snapshot for order in site.view().active_orders().snapshots.values()]


def test_order_ends_with_its_snapshot_also_for_commands_without_a_daemon(tmp_path, capsys):
    with adopted(tmp_path, APP) as site:
        expired, deleted, kept = (take(site, f"--for {span}") for span in ("5m", "1d", "1d"))
        site.type(f"qlop snapshot {APP} {deleted} --delete")

        site.sleep_through(OVER_AN_HOUR_S)

        assert with_order(site) == [*site.guest(APP).snapshots] == [kept]
        for stop in (lambda: None, site.stop_daemon):
            stop()
            history = shown(site, f"qlop history {APP}")
            main.outcome(["revoke"])
            in_force = capsys.readouterr().out
            assert [name for name in (expired, deleted, kept) if name in in_force] == [kept]
            assert history.count("order: ") == 5  # With the adoption.


def test_daily_orders_are_finished_some_time_after_their_end(tmp_path, monkeypatch):
    monkeypatch.setattr(long_over, "KEPT_AFTER_END", timedelta(minutes=5))
    with adopted(tmp_path, APP, "wiki") as site:
        site.type(f"qlop silence {APP} --for 1m")
        site.type(f"qlop suspend {APP} --for 1d")
        site.type(f"qlop revoke {APP}")
        site.type("qlop suspend wiki --for 1d")
        before = shown(site, "qlop history")
        assert site.view().active_orders().silences

        site.sleep_through(420)

        active = site.view().active_orders()
        assert not active.silences
        assert [order.scope.name for order in active.suspensions] == ["wiki"]
        assert shown(site, "qlop history") == before


def test_daemon_takes_up_two_years_of_release_1_6(tmp_path):
    with adopted(tmp_path, APP) as site:
        kept = take(site, "--for 1d")
        site.stop_daemon()
        template, vmid = SNAPSHOT_1_6.replace("s{vmid}", APP), site.guest(APP).vmid
        old = [
            template.format(id=number, first=number, at="2025-01-02T01:00:00Z", vmid=vmid)
            for number in range(NIGHTS * GUESTS)
        ]
        book = options.orders_of(tmp_path / "qlop.yaml", None)
        with closing(sqlite3.connect(book)) as connection, connection:
            connection.executemany("INSERT INTO orders (body) VALUES (?)", zip(old))

        site.start_daemon()
        site.wait(60)

        assert with_order(site) == [*site.guest(APP).snapshots] == [kept]
        assert len(site.view().orders()) == len(old) + 2  # With the adoption.
        assert not site.messages


def test_order_outlasts_a_dead_node_and_a_failed_read(tmp_path):
    with adopted(tmp_path, APP) as site:
        name = take(site, "--for 2h")
        site.do("node pve2 down", wait_s=OVER_AN_HOUR_S)
        assert with_order(site) == [name]
        site.stop_daemon()
        site.do("node pve2 up", wait_s=120)
        site.do("fault 5xx route='GET */snapshot' times=2")
        site.start_daemon()
        site.sleep_through(300)
        assert with_order(site) == [*site.guest(APP).snapshots] == [name]

        site.in_gui(APP, "DELETE", f"/snapshot/{name}")
        site.sleep_through(120)

        assert with_order(site) == []


def test_command_asks_for_all_its_orders_with_one_request(tmp_path, monkeypatch):
    with adopted(tmp_path, APP, "mail", "wiki") as site:
        tag(site, erp_app="night", mail="night", wiki="night")
        send, asked = local_socket.request, []

        def request(path, line, *more):
            if line.startswith("GET /orders/"):
                asked.append(line.count("%2C") + 1)
            return send(path, line, *more)

        with monkeypatch.context() as patch:
            patch.setattr(local_socket, "request", request)
            result = site.type("qlop backup --tag night --storage nas --wait")

        assert "Done: 3 of 3 guests" in result
        assert asked[0] == 3
        assert asked == sorted(asked, reverse=True)
