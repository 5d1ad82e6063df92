"""Dumps of real servers are restored in other real servers, or it is said why not."""

import contextlib
import re
import resource
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.features.dumps.run import failure
from qlop.features.dumps.run.database_server import DatabaseServer, Purpose, exchange, feed_of
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.restore import TEST_COMMENT
from qlop.model.features.dumps import RestoreTest, StoredDump
from qlop.ports import PortError
from tests.e2e.served import wait_until
from tests.features.dumps import servers, site
from tests.features.dumps.servers import Server
from tests.features.dumps.site import OFFLINE_KEY, Pair, dumps_in, restorer
from tests.upgrades import WRITTEN_BY

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(120),
]

FILL = {
    "postgresql": """
        CREATE TABLE patients (id serial PRIMARY KEY, name text);
        INSERT INTO patients (name) SELECT md5(i::text) FROM generate_series(1, 50000) i;
        CREATE SCHEMA "Odd name";
        CREATE TABLE "Odd name"."tab\t, '' and \"\"" (a int);
        INSERT INTO "Odd name"."tab\t, '' and \"\"" VALUES (1), (2);
        CREATE TABLE visits (day date, patient int) PARTITION BY RANGE (day);
        CREATE TABLE visits_2026 PARTITION OF visits FOR VALUES FROM ('2026-01-01') TO ('2027-01-01');
        INSERT INTO visits VALUES ('2026-12-19', 1);
        CREATE VIEW names AS SELECT name FROM patients;
    """,
    "mariadb": """
        CREATE TABLE patients (id int AUTO_INCREMENT PRIMARY KEY, name text) ENGINE=InnoDB;
        INSERT INTO patients (name) SELECT md5(seq) FROM seq_1_to_50000;
        CREATE TABLE `tab\t, '' and \"\"` (a blob) ENGINE=MyISAM;
        INSERT INTO `tab\t, '' and \"\"` VALUES (unhex('00ff0a')), (NULL);
        CREATE VIEW names AS SELECT name FROM patients;
        CREATE PROCEDURE nothing() SELECT 1;
        CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DELETE FROM patients;
    """,
}
CONTENT = {
    "postgresql": "SELECT md5(string_agg(id || name, ',' ORDER BY id)) FROM patients",
    "mariadb": "SET group_concat_max_len = 100000000;"
    "SELECT md5(group_concat(id, name ORDER BY id)) FROM patients",
}
ODD = {
    "postgresql": 'CREATE DATABASE "o\'dd=/x"',
    "mariadb": "CREATE DATABASE `o'dd=/x`",
}


@pytest.fixture(scope="module", params=["postgresql", "mariadb"])
def pair(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Pair]:
    start = getattr(servers, request.param)
    with site.pair(start, tmp_path_factory.mktemp(request.param)) as found:
        found.source.server.sql("CREATE DATABASE lis")
        found.source.server.sql(FILL[request.param], "lis")
        yield found


@pytest.fixture(scope="module")
def taken(pair: Pair, tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, StoredDump]:
    """A good dump, to be damaged in copies."""
    root = tmp_path_factory.mktemp("dumps")
    return root, pair.take(root, "lis")


@contextlib.contextmanager
def writing(server: Server) -> Iterator[None]:
    """Insert and delete rows during the block, more and fewer in turn."""
    ended = threading.Event()

    def write() -> None:
        while not ended.wait(site.PAUSE_S):
            server.sql(
                "INSERT INTO patients (name) SELECT name FROM patients LIMIT 300;"
                "DELETE FROM patients WHERE id % 40 = 3",
                "lis",
            )

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        ended.set()
        writer.join()


def test_dump_is_complete_while_the_database_is_written_to(pair: Pair, tmp_path: Path) -> None:
    pair.source.server.sql(ODD[pair.source.server.engine])
    with writing(pair.source.server):
        dump = pair.take(tmp_path)

    assert {one.name for one in dump.databases} == {"lis", "o'dd=/x"}
    assert pair.verify(tmp_path, dump) == ""


def test_restored_data_is_that_of_the_dump(pair: Pair, tmp_path: Path) -> None:
    source, test = pair.source.server, pair.test.server
    dump = pair.take(tmp_path, "lis")
    expected = source.sql(CONTENT[source.engine], "lis")
    database = dump.databases[0]

    def restore(*, replace: bool = False) -> None:
        pair.test.using(
            lambda server: restorer(tmp_path, chosen, server, OFFLINE_KEY).restore(
                [(database, "lis2")], replace=replace
            )
        )

    chosen = dump
    restore()
    assert test.sql(CONTENT[test.engine], "lis2") == expected

    with pytest.raises(DumpError, match="Database lis2 already exists in guest lis-test"):
        restore()
    with pytest.raises(DumpError, match="the dump is not verified, so it may not replace it"):
        restore(replace=True)
    verified = pair.test.using(lambda server: restorer(tmp_path, dump, server).test())
    chosen = replace(dump, test=verified)
    test.sql("DROP TABLE patients", "lis2") if test.engine == "mariadb" else None
    restore(replace=True)
    assert test.sql(CONTENT[test.engine], "lis2") == expected


def cut_off(file: Path) -> None:
    file.write_bytes(file.read_bytes()[: file.stat().st_size // 2])


def change_a_byte(file: Path) -> None:
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.write_bytes(data)


@pytest.mark.parametrize("damage", [cut_off, change_a_byte, Path.unlink])
def test_damaged_dump_is_not_verified(
    pair: Pair, taken: tuple[Path, StoredDump], damage: Callable[[Path], object]
) -> None:
    root, dump = taken
    (file,) = root.rglob("lis.*.age")
    before = file.read_bytes()
    damage(file)
    try:
        problem = pair.verify(root, dump)
    finally:
        file.write_bytes(before)

    assert (
        "No such file" if damage is Path.unlink else "can't be decrypted: the encrypted data"
    ) in problem
    assert TEST_COMMENT not in pair.test.using(lambda server: server.comments()).values()


@pytest.mark.parametrize("damage", [cut_off, change_a_byte, Path.unlink])
def test_damaged_dump_does_not_replace_a_database(
    pair: Pair, taken: tuple[Path, StoredDump], damage: Callable[[Path], object]
) -> None:
    """The dump was verified before its file was damaged."""
    root, dump = taken
    verified = replace(dump, test=RestoreTest(at=dump.ended_at, guest="lis-test"))
    pair.test.server.sql("CREATE DATABASE live")
    (file,) = root.rglob("lis.*.age")
    before = file.read_bytes()
    damage(file)
    try:
        with pytest.raises((DumpError, PortError)):
            pair.test.using(
                lambda server: restorer(root, verified, server).restore(
                    [(dump.databases[0], "live")], replace=True
                )
            )
        assert "live" in names(pair.test.server)
    finally:
        file.write_bytes(before)
        pair.test.server.sql("DROP DATABASE IF EXISTS live")


def test_missing_row_is_detected(pair: Pair, taken: tuple[Path, StoredDump]) -> None:
    root, dump = taken
    rows = {name: (low + 1, high + 1) for name, (low, high) in dump.databases[0].rows.items()}
    wrong = replace(dump, databases=(replace(dump.databases[0], rows=rows),))

    assert " instead of " in pair.verify(root, wrong)


def test_failed_replacement_keeps_the_old_database(
    pair: Pair, taken: tuple[Path, StoredDump]
) -> None:
    root, dump = taken
    unknown = re.sub(r"C\.UTF-8|latin1|utf8mb4", "unknown", dump.databases[0].properties)
    wanted = [(replace(dump.databases[0], properties=unknown), "live")]
    verified = replace(dump, test=RestoreTest(at=dump.ended_at, guest="lis-test"))
    pair.test.server.sql("CREATE DATABASE live")

    with pytest.raises(DumpError, match=r"no database was changed: .* ERROR.*unknown"):
        pair.test.using(
            lambda server: restorer(root, verified, server).restore(wanted, replace=True)
        )

    assert "live" in names(pair.test.server)


def test_restored_database_that_differs_is_reported_and_kept(
    pair: Pair, taken: tuple[Path, StoredDump]
) -> None:
    root, dump = taken
    wanted = [(replace(dump.databases[0], rows={"another": (1, 1)}), "differs")]

    with pytest.raises(DumpError, match=r"was restored, but differs .* table another is missing"):
        pair.test.using(lambda server: restorer(root, dump, server).restore(wanted))

    assert int(pair.test.server.sql("SELECT count(*) FROM names", "differs")) > 0


def test_dump_of_an_earlier_version_is_verified_and_restored_on_a_newer_server(pair: Pair) -> None:
    stored, test = Path(__file__).parent / "written_by_0_2", pair.test.server
    root, key = stored / test.engine, (stored / "key").read_text()
    (dump,) = dumps_in(root)
    wanted = [(dump.databases[0], "archived")]

    async def restore(server: DatabaseServer) -> None:
        def from_version(version: str) -> StoredDump:
            return replace(dump, server_version=version, test=passed)

        passed = None
        passed = await restorer(root, from_version(await server.version()), server, key).test()
        assert passed.problem == ""
        with pytest.raises(DumpError, match=r"version 99\.1\. Use this version or a newer one"):
            await restorer(root, from_version("99.1"), server, key).restore(wanted)
        await server.create("archived", properties=dump.databases[0].properties, comment="")
        older = restorer(root, from_version("9.6"), server, key)
        await older.restore(wanted, accounts=True, replace=True)

    pair.test.using(restore)

    assert test.sql("SELECT name FROM names ORDER BY 1", "archived") == "Ani\nBudi"


def test_dump_that_a71be8c5_wrote_is_verified_and_restored(pair: Pair) -> None:
    stored, test = WRITTEN_BY / "a71be8c5" / "dumps", pair.test.server
    root, key = stored / test.engine, (stored / "key").read_text()
    (written,) = dumps_in(root)

    async def restore(server: DatabaseServer) -> None:
        dump = replace(written, server_version=await server.version())
        passed = await restorer(root, dump, server, key).test()
        assert passed.problem == ""
        verified = restorer(root, replace(dump, test=passed), server, key)
        await verified.restore([(dump.databases[0], "earlier")], accounts=True)

    pair.test.using(restore)

    assert test.sql("SELECT name FROM names ORDER BY 1", "earlier") == "Ani\nBudi"


def test_test_needs_a_server_of_the_same_major_version(
    pair: Pair, taken: tuple[Path, StoredDump]
) -> None:
    root, dump = taken

    problem = pair.verify(root, replace(dump, server_version="9.6"))

    assert problem.endswith("is from version 9.6. Both need the same major version.")


def test_wrong_key_is_reported(pair: Pair, taken: tuple[Path, StoredDump]) -> None:
    root, dump = taken

    assert pair.verify(root, dump, site.OTHER_KEY).endswith("no matching keys found.")


def test_only_what_an_interrupted_test_has_left_is_removed(
    pair: Pair, taken: tuple[Path, StoredDump]
) -> None:
    root, dump = taken
    test, properties = pair.test.server, dump.databases[0].properties
    script, accounts = {
        "postgresql": ("CREATE ROLE left_over;", "SELECT rolname FROM pg_roles"),
        "mariadb": ("CREATE USER IF NOT EXISTS `left_over`@`%`;", "SELECT user FROM mysql.user"),
    }[test.engine]

    async def interrupted(server: DatabaseServer) -> None:
        await server.create("left_over", properties=properties, comment=TEST_COMMENT)
        await server.create("qlop_restore_test_1", properties=properties, comment="of a colleague")
        await server.create_accounts(script, Purpose.TEST)

    before = {*names(test), "qlop_restore_test_1"}, test.sql(accounts)
    pair.test.using(interrupted)
    assert "left_over" in test.sql(accounts)

    assert pair.verify(root, dump) == ""
    assert ({*names(test)}, test.sql(accounts)) == before


def names(server: Server) -> list[str]:
    is_postgresql = server.engine == "postgresql"
    query = "SELECT datname FROM pg_database" if is_postgresql else "SHOW DATABASES"
    return server.sql(query).splitlines()


def test_script_without_an_end_is_stopped_at_the_limit(
    pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failure, "TEXT_BYTES_MAX", 1024**2)

    with pytest.raises(DumpError, match="An SQL script or its output is larger than 1 MiB"):
        pair.test.using(lambda server: exchange(server.shell, "yes", feed=feed_of("")))


def test_missing_database_is_reported(pair: Pair, tmp_path: Path) -> None:
    with pytest.raises(DumpError, match="Database list does not exist in guest lis-db"):
        pair.take(tmp_path, "list")

    assert dumps_in(tmp_path) == ()


def test_wrong_password_leaves_no_dump(pair: Pair, tmp_path: Path) -> None:
    refused = "password authentication failed|Access denied"
    with pair.source.server.wanting_another_password(), pytest.raises(DumpError, match=refused):
        pair.take(tmp_path)

    assert dumps_in(tmp_path) == ()


def test_hanging_server_leaves_no_dump(pair: Pair, tmp_path: Path) -> None:
    with pair.source.server.hanging(), pytest.raises(DumpError, match="does not answer"):
        pair.take(tmp_path, idle_timeout_s=1)

    assert dumps_in(tmp_path) == ()


def test_full_disk_leaves_no_dump(pair: Pair, tmp_path: Path) -> None:
    """A limit on the size of files stands for a full disk, which not every user can make."""
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, before[1]))
    try:
        with pytest.raises(PortError, match="File too large"):
            pair.take(tmp_path, "lis")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)

    assert dumps_in(tmp_path) == ()
    assert [*tmp_path.rglob("*.age")] == []


def test_lost_connection_leaves_no_dump(pair: Pair, tmp_path: Path) -> None:
    """The guest is gone when the first database has been dumped."""
    node = pair.source.node

    def stop() -> None:
        wait_until(lambda: [*tmp_path.rglob("lis.*")])
        node.stop()

    stopping = threading.Thread(target=stop)
    stopping.start()
    try:
        with pytest.raises(PortError):
            pair.take(tmp_path)
    finally:
        stopping.join()
        node.start()

    assert dumps_in(tmp_path) == ()


ACCOUNT = {
    "postgresql": "CREATE ROLE nurse LOGIN; ALTER TABLE patients OWNER TO nurse",
    "mariadb": "CREATE USER nurse@localhost IDENTIFIED BY 'x'; GRANT SELECT ON lis.* TO nurse@localhost",
}
OWNERS = {
    "postgresql": "SELECT tableowner FROM pg_tables WHERE tablename = 'patients'",
    "mariadb": "SHOW GRANTS FOR nurse@localhost",
}


def test_accounts_are_restored_and_the_account_of_qlop_keeps_its_privileges(
    pair: Pair, tmp_path: Path
) -> None:
    engine = pair.source.server.engine
    pair.source.server.sql(ACCOUNT[engine], "lis")
    dump = pair.take(tmp_path, "lis")

    async def restore(server: DatabaseServer) -> None:
        wanted = [(dump.databases[0], "lis3")]
        await restorer(tmp_path, dump, server).restore(wanted, accounts=True)

    pair.test.using(restore)

    assert "nurse" in pair.test.server.sql(OWNERS[engine], "lis3")
