import os
import stat
import subprocess
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from qlop.adapters.journal import order_json
from qlop.adapters.journal.json_values import RecordError
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.journal.sqlite import SqliteJournal
from qlop.model.ids import ActionId, OrderId, ServiceName, VmId
from qlop.model.orders.active_orders import Orders, fold, in_force
from qlop.model.orders.orders import (
    EVERYTHING,
    Accept,
    Acknowledge,
    Adopt,
    Approve,
    BreakGlass,
    Freeze,
    Order,
    Recreate,
    Release,
    Revoke,
    Scope,
    ScopeKind,
    Suspend,
    Undelete,
)
from qlop.ports import ErrorKind, PortError

AT = datetime(2026, 11, 24, 4, 0, tzinfo=UTC)
UNTIL = AT + timedelta(hours=1)
ACTION = ActionId("web-1/reboot/3f2a9c0d1e2f")
WEB = Scope(kind=ScopeKind.SERVICE, name="web")

APPROVE = Approve(id=OrderId("o1"), at=AT, by="ani", reason="", until=UNTIL, action=ACTION)
SUSPEND = Suspend(id=OrderId("o2"), at=AT, by="ani", reason="fsck", until=UNTIL, scope=WEB)
FREEZE = Freeze(id=OrderId("o3"), at=AT, by="budi", reason="audit", until=UNTIL)
EMERGENCY = BreakGlass(
    id=OrderId("o4"), at=AT, by="budi", reason="fire", until=UNTIL, scope=EVERYTHING
)
ACKNOWLEDGE = Acknowledge(
    id=OrderId("o5"),
    at=AT,
    by="ani",
    reason="the move of hall 2",
    until=UNTIL,
    fuse="ab12cd34",
    actions=frozenset({ACTION}),
    services=frozenset({ServiceName("old")}),
)
UNDELETE = Undelete(
    id=OrderId("o6"), at=AT, by="ani", reason="", until=UNTIL, service=ServiceName("old"), index=2
)
ADOPT = Adopt(
    id=OrderId("o7"),
    at=AT,
    by="ani",
    reason="",
    until=UNTIL,
    vmid=VmId(104),
    service=ServiceName("db"),
    index=1,
)
APPROVE_LATER = replace(APPROVE, since=AT)
RELEASE = Release(
    id=OrderId("o9"),
    at=AT,
    by="ani",
    reason="",
    until=UNTIL,
    vmid=VmId(105),
    service=ServiceName("mail"),
    index=2,
)
RECREATE = Recreate(
    id=OrderId("o10"),
    at=AT,
    by="ani",
    reason="",
    until=UNTIL,
    service=ServiceName("web"),
    index=2,
    missing_since=AT,
)
REVOKE = Revoke(id=OrderId("o8"), at=AT, by="ani", reason="done", until=UNTIL, order=SUSPEND.id)
ALL_ORDERS: tuple[Order, ...] = (
    APPROVE,
    SUSPEND,
    FREEZE,
    EMERGENCY,
    ACKNOWLEDGE,
    UNDELETE,
    ADOPT,
    RELEASE,
    RECREATE,
    REVOKE,
)


@pytest.mark.parametrize(
    "order", [*ALL_ORDERS, APPROVE_LATER], ids=lambda order: type(order).__name__
)
def test_saved_order_is_read_back(order: Order) -> None:
    assert order_json.decode(order_json.encode(order)) == order


@pytest.mark.parametrize(
    "line",
    [
        pytest.param("{", id="not-json"),
        pytest.param("[]", id="not-an-object"),
        pytest.param('{"format":5}', id="newer-format"),
        pytest.param('{"format":1,"order":"paint"}', id="incomplete"),
        pytest.param(order_json.encode(FREEZE).replace("freeze", "paint"), id="unknown-kind"),
        pytest.param(order_json.encode(FREEZE).replace("00Z", "00"), id="no-time-zone"),
        pytest.param(
            order_json.encode(ADOPT).replace("104", '"104"'), id="text-instead-of-number"
        ),
        pytest.param(
            order_json.encode(SUSPEND).replace('"web"', "7"), id="number-instead-of-text"
        ),
        pytest.param(
            order_json.encode(ACKNOWLEDGE).replace('["old"]', "7"), id="number-instead-of-list"
        ),
    ],
)
def test_invalid_order_is_refused(line: str) -> None:
    with pytest.raises(RecordError):
        order_json.decode(line)


def test_older_qlop_refuses_an_approval_for_later() -> None:
    """It does not know ``since``, so it would start the action at once."""
    assert '"format":1,' in order_json.encode(APPROVE)
    assert '"format":2,' in order_json.encode(APPROVE_LATER)


def test_revoked_order_is_no_longer_active() -> None:
    assert fold([SUSPEND, FREEZE, REVOKE]) == Orders(freezes=(FREEZE,))


def test_later_one_of_an_adoption_and_a_release_applies() -> None:
    release = replace(RELEASE, vmid=ADOPT.vmid)

    assert fold([ADOPT, release]) == Orders(releases={ADOPT.vmid: release})
    assert fold([release, ADOPT]) == Orders(adoptions={ADOPT.vmid: ADOPT})


def test_active_orders_are_grouped_by_kind() -> None:
    assert fold(ALL_ORDERS) == Orders(
        approvals={ACTION: APPROVE},
        freezes=(FREEZE,),
        emergencies=(EMERGENCY,),
        acknowledged=(ACKNOWLEDGE,),
        undeleted={(ServiceName("old"), 2): UNDELETE},
        releases={RELEASE.vmid: RELEASE},
        adoptions={VmId(104): ADOPT},
        recreations={(ServiceName("web"), 2): RECREATE},
    )


def test_order_is_active_until_its_end() -> None:
    orders = fold(ALL_ORDERS)

    assert in_force(orders, UNTIL - timedelta(microseconds=1)) is orders
    assert in_force(orders, UNTIL) == Orders()


def test_new_order_of_another_process_is_read(tmp_path: Path) -> None:
    reader, writer = SqliteOrderBook(tmp_path / "orders"), SqliteOrderBook(tmp_path / "orders")
    before = reader.orders()
    writer.append(FREEZE)
    first = reader.orders()
    same = reader.orders()
    writer.append(SUSPEND)
    second = reader.orders()
    reader.close()

    assert (before, first, second) == (Orders(), fold([FREEZE]), fold([FREEZE, SUSPEND]))
    assert same is first
    assert reader.records() == (FREEZE, SUSPEND)
    reader.close()


def test_group_of_the_file_may_give_orders(tmp_path: Path) -> None:
    SqliteOrderBook(tmp_path / "orders").append(FREEZE)

    assert stat.S_IMODE((tmp_path / "orders").stat().st_mode) == 0o660


def test_new_order_book_belongs_to_the_owner_of_its_directory(tmp_path: Path) -> None:
    if os.geteuid() == 0:  # Root gives the order, and the daemon has another user.
        os.chown(tmp_path, 4242, 4242)
    writer = SqliteOrderBook(tmp_path / "orders")

    writer.append(FREEZE)

    owners = {(one.stat().st_uid, one.stat().st_gid) for one in tmp_path.iterdir()}
    assert owners == {(tmp_path.stat().st_uid, tmp_path.stat().st_gid)}


def test_order_corrects_the_owner_of_the_book_but_not_of_a_linked_file(tmp_path: Path) -> None:
    book, secret = tmp_path / "run" / "orders", tmp_path / "shadow"
    book.parent.mkdir()
    SqliteOrderBook(book).append(FREEZE)
    secret.write_bytes(book.read_bytes())
    if os.geteuid() == 0:
        os.chown(book.parent, 4242, 4242)
    SqliteOrderBook(book).append(SUSPEND)
    owner = book.stat().st_uid
    book.unlink()
    book.hardlink_to(secret)
    SqliteOrderBook(book).append(SUSPEND)

    assert owner == book.parent.stat().st_uid
    assert secret.stat().st_uid == os.getuid()


def test_order_keeps_the_locks_of_a_reader_in_the_same_process(tmp_path: Path) -> None:
    book = SqliteOrderBook(tmp_path / "orders")
    book.append(FREEZE)
    book.orders()
    probe = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB)"

    book.append(SUSPEND)

    other = subprocess.run(
        [sys.executable, "-IS", "-c", probe, tmp_path / "orders"], capture_output=True, check=False
    )
    book.close()
    assert b"BlockingIOError" in other.stderr


def test_several_orders_are_saved_together(tmp_path: Path) -> None:
    book = SqliteOrderBook(tmp_path / "orders")
    book.extend([FREEZE, SUSPEND])

    assert book.records() == (FREEZE, SUSPEND)
    book.close()


def test_deleted_order_book_is_an_error(tmp_path: Path) -> None:
    book = SqliteOrderBook(tmp_path / "orders")
    book.append(FREEZE)
    book.orders()
    (tmp_path / "orders").unlink()
    with pytest.raises(PortError, match="the file was deleted"):
        book.orders()
    book.close()


def test_replaced_order_book_is_read_from_the_start(tmp_path: Path) -> None:
    book, other = SqliteOrderBook(tmp_path / "orders"), SqliteOrderBook(tmp_path / "other")
    book.append(FREEZE)
    book.orders()
    other.append(SUSPEND)
    (tmp_path / "other").rename(tmp_path / "orders")

    assert book.orders() == fold([SUSPEND])
    book.close()


@pytest.mark.parametrize(
    "content", [b"not a database, but long enough", b""], ids=["other-content", "empty"]
)
def test_other_file_is_refused_and_empty_file_has_no_orders(
    tmp_path: Path, content: bytes
) -> None:
    path = tmp_path / "orders"
    path.write_bytes(content)
    book = SqliteOrderBook(path)
    if content:
        with pytest.raises(PortError) as refused:
            book.orders()
        assert refused.value.kind is ErrorKind.INVALID
    else:
        assert book.orders() == Orders()
    book.close()


def test_journal_is_not_accepted_as_order_book(tmp_path: Path) -> None:
    SqliteJournal(tmp_path / "journal").close()
    book = SqliteOrderBook(tmp_path / "journal")
    with pytest.raises(PortError, match="not an order book"):
        book.append(FREEZE)
    with pytest.raises(PortError, match="not an order book"):
        book.orders()
    book.close()


def test_only_a_recurring_acceptance_needs_the_newest_format() -> None:
    once = Accept(id=OrderId("o"), at=AT, by="ani", reason="", until=UNTIL, subject="a", risk="b")
    recurring = replace(once, is_recurring=True)

    assert order_json.encode(once).startswith('{"format":1,')
    assert order_json.encode(recurring).startswith('{"format":4,')
    assert order_json.decode(order_json.encode(recurring)) == recurring


def test_unchanged_book_costs_one_query_and_a_new_order_is_seen(tmp_path: Path) -> None:
    book = SqliteOrderBook(tmp_path / "orders.sqlite3")
    book.append(APPROVE)
    book.orders()
    queries = []
    book._connection.set_trace_callback(queries.append)  # noqa: SLF001 - SQLite has no outside view

    book.orders()

    assert queries == ["PRAGMA data_version"]
    book.append(SUSPEND)
    assert book.unfinished() == (APPROVE, SUSPEND)
    book.close()
