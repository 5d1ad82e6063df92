"""A restored MariaDB has the contents, definitions and privileges of the dumped one."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from qlop.features.dumps.run.database_server import Load, Purpose
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError
from tests.e2e.served import wait_until
from tests.features.dumps import servers, site
from tests.features.dumps.servers import USER, Server
from tests.features.dumps.site import Pair
from tests.features.dumps.zoo import steps

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(400),
]

VISIT = "BEGIN; INSERT INTO visits () VALUES (); INSERT INTO payments VALUES (last_insert_id()); COMMIT;"


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    with site.pair(servers.mariadb, tmp_path_factory.mktemp("zoo")) as found:
        yield found


def test_zoo_is_verified_and_restored_while_it_is_written_to(pair: Pair, tmp_path: Path) -> None:
    source, test = pair.source.server, pair.test.server
    source.sql((steps.HERE / "mariadb.sql").read_text())
    with steps.running(source, VISIT * 50):
        dump = pair.take(tmp_path, "billing", "his_main")
    assert dump.databases[1].rows.keys() - dump.databases[1].checksums.keys() <= {
        "`visits`",
        "`payments`",
    }

    untouched = steps.accounts(test), test.sql("SHOW DATABASES; SELECT @@max_allowed_packet")
    dump = steps.verified(pair, tmp_path, dump)
    assert steps.problem(dump) == ""
    assert (
        steps.accounts(test),
        test.sql("SHOW DATABASES; SELECT @@max_allowed_packet"),
    ) == untouched

    steps.restore(pair.test, tmp_path, dump, accounts=True)
    assert steps.databases(test) == steps.databases(source)
    assert steps.accounts(test) == steps.accounts(source)
    assert test.sql("SHOW GRANTS FOR PUBLIC") == source.sql("SHOW GRANTS FOR PUBLIC")
    assert test.sql(steps.UNPAID, "his_main") == "1\t0"
    assert test.sql("SELECT * FROM a_first, billing.debtors", "his_main") == "ANI\tANI"

    # The same server again: one database is replaced, and then it gets a copy and a test beside it.
    steps.restore(pair.test, tmp_path, dump, {"his_main": "his_main"}, replace=True)
    assert steps.accounts(test) == steps.accounts(source)
    test.sql("DROP TRIGGER noted; ALTER DATABASE his_main CHARACTER SET ascii", "his_main")
    live = steps.databases(test)
    steps.restore(pair.test, tmp_path, dump, {"his_main": "a/copy&"})
    assert test.sql("SELECT * FROM a_first", "a/copy&") == "ANI"
    test.sql("GRANT ALL ON `a/copy&`.* TO app@localhost")
    assert test.sql(
        "CALL admit('Budi'); SELECT count(*) FROM audit; SELECT max(id) FROM b_names;"
        "UPDATE patients SET name = 'Citra' WHERE id = 100; SELECT * FROM owing;"
        "SELECT status FROM information_schema.EVENTS WHERE event_schema = database()",
        "a/copy&",
    ).split() == ["3", "102", "Citra", "DISABLED"]
    test.sql("REVOKE ALL ON `a/copy&`.* FROM app@localhost")
    assert steps.problem(steps.verified(pair, tmp_path, dump)) == ""
    assert steps.databases(test) == live
    assert steps.accounts(test) == steps.accounts(source)


@pytest.fixture
def lab(pair: Pair) -> Iterator[Server]:
    """A small database."""
    pair.source.server.sql("CREATE DATABASE lab; CREATE TABLE lab.results AS SELECT 'negative' a")
    yield pair.source.server
    for guest in (pair.source, pair.test):
        guest.server.sql("DROP DATABASE IF EXISTS lab; DROP DATABASE IF EXISTS la_")


@pytest.mark.usefixtures("lab")
def test_dump_with_another_value_is_not_verified(pair: Pair, tmp_path: Path) -> None:
    with steps.program(pair.source, "mariadb-dump", '$real "$@" | sed s/negative/positive/'):
        dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))

    assert not dump.is_restorable
    assert steps.problem(dump).endswith(
        "table `results` has other values than the dumped server had."
    )


def test_dump_with_flaws_is_not_verified_but_can_replace_a_database(
    pair: Pair, lab: Server, tmp_path: Path
) -> None:
    lab.sql(
        "CREATE TABLE bills (a int) ENGINE=MyISAM; CREATE TABLE beds ENGINE=Aria AS SELECT 1 a;"
        "CREATE TABLE totals (fits float, rupiah float); INSERT INTO totals VALUES (0.1, 1234567);"
        "CREATE TABLE old (a int, b bigint unsigned AS ROW START, c bigint unsigned AS ROW END,"
        " PERIOD FOR SYSTEM_TIME (b, c)) WITH SYSTEM VERSIONING;"
        "INSERT INTO old (a) VALUES (1); UPDATE old SET a = 2",
        "lab",
    )
    write = "mariadb -u admin lab -e 'INSERT INTO bills VALUES (1); UPDATE beds SET a = a + 1'"
    with steps.program(pair.source, "mariadb-dump", f'{write}; exec $real "$@"'):
        dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))

    assert [flaw.partition(", ")[0].partition(" that ")[0] for flaw in dump.flaws] == [
        "Table `lab`.`beds` (Aria) changed during the dump",
        "Table `lab`.`bills` (MyISAM) changed during the dump",
        "Column `rupiah` of table `lab`.`totals` has FLOAT values",
        "The history of database lab is not in the dump",
    ]
    assert (dump.is_verified, dump.is_restorable) == (False, True)
    assert steps.problem(dump) == f"{dump.flaws[0]} `qlop dumps` lists 3 more."
    pair.test.server.sql("CREATE DATABASE lab")
    steps.restore(pair.test, tmp_path, dump, replace=True)
    assert pair.test.server.sql("SELECT a FROM lab.bills") == "1"

    lab.sql("".join(flaw.partition("Run: ")[2] for flaw in dump.flaws))
    lab.sql("ALTER TABLE totals MODIFY rupiah double; DROP TABLE old", "lab")
    with steps.program(pair.source, "mariadb-dump", f'{write}; exec $real "$@"'):
        (tmp_path / "later").mkdir()
        assert pair.take(tmp_path / "later", "lab").flaws == ()


def test_truncate_does_not_wait_for_the_end_of_a_dump(pair: Pair, lab: Server) -> None:
    """The storage is slow, so the dump is still in its last table."""
    lab.sql(
        "CREATE TABLE z AS SELECT random_bytes(1000) a FROM seq_1_to_30000;"
        "INSERT INTO results VALUES ('busy')",
        "lab",
    )
    readers = (
        f"SELECT count(*) FROM information_schema.PROCESSLIST WHERE user = '{USER}' AND info > ''"
    )

    async def store(parts: AsyncIterator[bytes]) -> None:
        await anext(parts)
        await asyncio.to_thread(
            wait_until,
            lambda: lab.sql(f"{readers} AND info LIKE '%`z`'") == lab.sql(readers) == "1",
        )
        await asyncio.to_thread(lab.sql, "SET lock_wait_timeout = 20; TRUNCATE lab.results")
        async for _ in parts:
            pass

    dumped = pair.source.using(lambda server: server.dump("lab", store))

    assert dumped.rows["`results`"] == (2, 2)


@pytest.mark.usefixtures("lab")
def test_no_statement_of_a_copy_reaches_another_database(pair: Pair) -> None:
    """Without escaping, the privileges on ``la_`` would also be those on ``lab``."""
    pair.test.server.sql("CREATE DATABASE lab; CREATE DATABASE la_")

    async def feed(write: Write) -> None:
        await write(steps.compressed("CREATE TABLE own (a int); CREATE TABLE lab.other (a int);"))

    load = Load(original="lab", name="la_", feed=feed, purpose=Purpose.USE)
    with pytest.raises(DumpError, match="CREATE command denied"):
        pair.test.using(lambda server: server.load(load))

    assert pair.test.server.sql("SHOW TABLES IN lab; SHOW TABLES IN la_") == "own"


def test_account_that_may_not_create_accounts_is_an_error(pair: Pair) -> None:
    script = "CREATE USER IF NOT EXISTS `new`@`localhost`;"

    with pytest.raises(DumpError, match=r"you need .* the CREATE USER privilege"):
        pair.source.using(lambda server: server.create_accounts(script, Purpose.USE))


@pytest.mark.parametrize(
    ("version", "name"),
    [("8.0.36-0ubuntu1", "MySQL 8.0.36"), ("10.3.39-MariaDB", "MariaDB 10.3.39")],
)
def test_full_level_refuses_a_server_that_lacks_its_sql(
    pair: Pair, tmp_path: Path, version: str, name: str
) -> None:
    other = f"""sed -u "s/version()/'{version}'/" | $real "$@" """
    with steps.program(pair.source, "mariadb", other), pytest.raises(DumpError) as caught:
        pair.take(tmp_path)

    assert str(caught.value) == f"The server is {name}, but this dump needs MariaDB 10.5 or newer."
