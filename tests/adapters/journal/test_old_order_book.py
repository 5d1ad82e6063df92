"""The order book of a two-year-old release 1.6.0 opens whole, and its finished orders cost nothing."""

import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from qlop.adapters.journal import orderbook
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.journal.replica import EMPTY
from qlop.model.orders.orders import Freeze
from qlop.ports import PortError

BEGIN = datetime(2025, 1, 2, 1, 0, 0, 123456, tzinfo=UTC)
NIGHTS, GUESTS = 730, 25
FREEZE = Freeze(id="audit", at=BEGIN, by="ani", reason="", until=None)

SCHEMA_1_6 = """
CREATE TABLE orders (number INTEGER PRIMARY KEY, body TEXT NOT NULL);
PRAGMA application_id = 1902931826;
PRAGMA user_version = 1;
PRAGMA journal_mode = WAL;
"""
SNAPSHOT_1_6 = (
    '{{"format":1,"order":"snapshot","id":"{id}","at":"{at}","by":"cron@ops","reason":"night",'
    '"until":"9999-12-31T00:00:00Z","service":"s{vmid}","index":1,"name":"s{vmid}","vmid":{vmid},'
    '"hardware_id":"h","snapshot":"before-{first}","ends_at":"{at}","first":"{first}",'
    '"first_at":"{at}","deletes":false,"is_unattended":true}}'
)
"""Both are as release 1.6.0 writes them."""


def write_book(path, nights, more=()):
    """Write the snapshots of some nights, and return their ids. ``more`` are later rows."""
    rows = {}
    for night in range(nights):
        at = f"{BEGIN + timedelta(days=night):%Y-%m-%dT%H:%M:%S.%f}Z"
        for vmid in range(100, 100 + GUESTS):
            first = f"{night}-{vmid}"
            rows[first] = SNAPSHOT_1_6.format(id=first, first=first, at=at, vmid=vmid)
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.executescript(SCHEMA_1_6)
        bodies = [*rows.values(), *more]
        connection.executemany("INSERT INTO orders (body) VALUES (?)", zip(bodies))
    return [*rows]


@pytest.fixture
def path(tmp_path):
    return tmp_path / "orders.sqlite3"


def test_two_years_open_whole_and_stay_in_the_history_when_they_are_finished(path):
    ids = write_book(path, NIGHTS)
    with closing(SqliteOrderBook(path)) as running:
        assert [*running.orders().snapshots] == ids

        SqliteOrderBook(path).finish(ids[:-1])

        assert [*running.orders().snapshots] == ids[-1:]
        assert running.orders() is running.orders()
    with closing(SqliteOrderBook(path)) as later:
        assert [*later.orders().snapshots] == ids[-1:]
        assert [order.id for order in later.records()] == ids
        later.append(FREEZE)
        assert [order.id for order in later.records()] == [*ids, FREEZE.id]
        assert later.orders().freezes == (FREEZE,)


def test_all_orders_about_a_snapshot_end_together_and_no_other_order(path):
    extension = SNAPSHOT_1_6.format(id="longer", first="0-100", at=BEGIN.isoformat(), vmid=100)
    ids = write_book(path, 1, [extension])
    with closing(SqliteOrderBook(path)) as running, closing(SqliteOrderBook(path)) as later:
        running.append(FREEZE)
        assert running.orders().snapshots["0-100"].id == "longer"

        running.finish(["0-100"])

        for book in (running, later):
            assert [order.id for order in book.unfinished()] == [*ids[1:], FREEZE.id]


def test_order_of_any_kind_can_be_finished(path):
    with closing(SqliteOrderBook(path)) as running, closing(SqliteOrderBook(path)) as later:
        running.append(FREEZE)
        assert running.orders().freezes == (FREEZE,)

        running.finish([FREEZE.id])

        for book in (running, later):
            assert (book.unfinished(), book.records()) == ((), (FREEZE,))


def test_only_the_history_decodes_a_finished_order(path):
    write_book(path, 1, [SNAPSHOT_1_6.format(id="odd", first="odd", at="never", vmid=100)])
    with closing(SqliteOrderBook(path)) as book:
        with pytest.raises(PortError, match="record 26: at is invalid"):
            book.orders()

        book.finish(["odd"])

        assert len(book.orders().snapshots) == GUESTS
        with pytest.raises(PortError, match="record 26: at is invalid"):
            book.records()


def test_standby_gets_the_whole_history_and_the_orders_after_it(path, tmp_path):
    ids = write_book(path, 2)
    active, standby = orderbook.replica(path), orderbook.replica(tmp_path / "copy.sqlite3")
    SqliteOrderBook(path).finish(ids)
    standby.store(active.batch_for(EMPTY))
    SqliteOrderBook(standby.path).finish(ids)  # As after an earlier takeover.
    SqliteOrderBook(path).append(FREEZE)

    batch = active.batch_for(standby.position())
    standby.store(batch)

    assert not batch.replaces
    with closing(SqliteOrderBook(standby.path)) as book:
        assert [*book.orders()] == [FREEZE]
        assert [order.id for order in book.records()] == [*ids, FREEZE.id]
