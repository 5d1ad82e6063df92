"""A restore keeps the old database until the new one is proven, and loses no committed row."""

import asyncio
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import pytest

from qlop.features.dumps.run import archive, process, swap
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.job import Access, Job, JobResult, Restore
from qlop.features.dumps.run.load_record import LoadRecord
from qlop.features.dumps.run.postgresql.postgresql_scripts import own_name
from qlop.features.dumps.run.postgresql.server import database_options
from qlop.model.features.dumps import LocalFolder, RestoreRequest, RestoreTest, StoredDump
from tests.e2e.served import wait_until
from tests.features.dumps import servers, site
from tests.features.dumps.plan.test_due import NIGHTLY
from tests.features.dumps.servers import USER, Server
from tests.features.dumps.site import OFFLINE_KEY, RECIPIENTS, Pair, folder_in
from tests.features.dumps.test_dumps import names
from tests.features.dumps.test_worker import guest_of, worker
from tests.features.dumps.zoo import steps
from tests.guides.guide import Guide
from tests.remote import sshd

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(300),
]

TABLES = """
CREATE TABLE reg (no int PRIMARY KEY); CREATE TABLE audit (no int); CREATE TABLE queue (a int);
CREATE VIEW highest AS SELECT max(no) FROM reg;
"""
TRIGGER = {
    "postgresql": """
        CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO audit VALUES (NEW.no); RETURN NEW; END';
        CREATE TRIGGER noted AFTER INSERT ON reg FOR EACH ROW EXECUTE FUNCTION noted();
    """,
    "mariadb": "CREATE TRIGGER noted AFTER INSERT ON reg FOR EACH ROW INSERT audit VALUES (NEW.no);",
}
NEWER = {
    "postgresql": """
        CREATE ROLE report LOGIN; GRANT SELECT ON reg TO report; CREATE ROLE unrelated LOGIN;
        ALTER DATABASE ward SET app.site = 'a'; SET app.site = 'a'; CREATE EXTENSION citext;
        ALTER DATABASE ward SET statement_timeout = '1h';
        CREATE MATERIALIZED VIEW here AS SELECT current_setting('app.site');
    """,
    "mariadb": """
        CREATE USER report@localhost IDENTIFIED BY 'x'; GRANT SELECT ON reg TO report@localhost;
        CREATE TABLE scans AS SELECT repeat(x'00', 9 * 1024 * 1024) image;
    """,
}
"""What only the dump has."""


def fill(server: Server, number: int) -> None:
    latin1 = " CHARACTER SET latin1" if server.engine == "mariadb" else ""
    server.sql(f"CREATE DATABASE ward{latin1}")
    server.sql(f"{TABLES}{TRIGGER[server.engine]} INSERT INTO reg VALUES ({number})", "ward")


def numbers(server: Server, database: str = "ward", table: str = "reg") -> set[int]:
    return {int(one) for one in server.sql(f"SELECT no FROM {table}", database).split()}


def beside(server: Server) -> list[str]:
    return [one for one in names(server) if swap.is_side_name(one)]


@dataclass(frozen=True)
class Ward:
    """The dump has row 1. The database in use has row 2."""

    pair: Pair
    root: Path
    dump: StoredDump

    @property
    def live(self) -> Server:
        return self.pair.test.server

    def restore(self, dump: StoredDump | None = None, name: str = "ward", **options) -> str:
        dump = dump or self.dump
        return self.pair.test.using(
            lambda server: site.restorer(self.root, dump, server).restore(
                [(dump.databases[0], name)], replace=True, **options
            )
        )

    def job(self, folder: Path, record: LoadRecord) -> Job:
        """Return the job for an ordered dump, with only the offline key."""
        key = folder / "offline.key"
        key.write_text(OFFLINE_KEY)
        key.chmod(0o600)
        request = RestoreRequest(
            dump="db",
            began_at=self.dump.began_at,
            into="lis-db",
            databases=(("ward", "ward"),),
            replace=True,
        )
        guest = guest_of(self.pair.test.node)
        return Job(
            cluster="hospital",
            dump=replace(
                NIGHTLY,
                name="db",
                engine=self.dump.engine,
                to=LocalFolder(path=str(self.root)),
                test_recipient=RECIPIENTS[0],
                offline_recipient=RECIPIENTS[1],
            ),
            access=Access(
                key_file=key, sftp_key_file=key, sftp_known_hosts=key, lock_file=folder / "lock"
            ),
            steps=(
                Restore(
                    request=request, guest=guest, record=record, ordered_at=self.dump.ended_at
                ),
            ),
        )


@pytest.fixture(scope="module", params=["postgresql", "mariadb"])
def dumped(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Ward]:
    with site.pair(getattr(servers, request.param), tmp_path_factory.mktemp("ward")) as pair:
        source, root = pair.source.server, tmp_path_factory.mktemp("dumps")
        fill(source, 1)
        source.sql(NEWER[source.engine], "ward")
        if source.engine == "mariadb":
            source.sql(
                ";".join(
                    f"ALTER USER {one}@localhost IDENTIFIED BY 'secret'"
                    for one in (USER, servers.ADMIN)
                )
            )
            with (source.folder / "my.cnf").open("a") as settings:
                settings.write("password=secret\n")
        dump = pair.take(root, "ward")
        asyncio.run(folder_in(root).note_test(dump, RestoreTest(at=dump.ended_at, guest="test")))
        yield Ward(pair, root, site.dumps_in(root)[0])


@pytest.fixture
def ward(dumped: Ward) -> Iterator[Ward]:
    live = dumped.live
    fill(live, 2)
    yield dumped
    for name in {*names(live)} & {"ward", "copy", "bills", *beside(live)}:
        dumped.pair.test.using(lambda server, name=name: server.drop(name))
    is_postgresql = live.engine == "postgresql"
    live.sql(f"DROP USER IF EXISTS report{', unrelated' if is_postgresql else '@localhost'}")


@contextlib.contextmanager
def clients(server: Server) -> Iterator[set[int]]:
    """Let clients insert, alter and truncate. Yield the rows that the server has confirmed."""
    ended, confirmed, following = threading.Event(), set[int](), itertools.count(100)

    def work(change: str) -> None:
        while not ended.wait(0.05):
            number = next(following)
            with contextlib.suppress(AssertionError):  # The client was kept out.
                server.sql(f"{change.format(number)}; INSERT INTO reg VALUES ({number})", "ward")
                confirmed.add(number)

    changes = ("SELECT 1", "TRUNCATE queue", "ALTER TABLE queue ALTER a SET DEFAULT {}")
    threads = [threading.Thread(target=work, args=(one,)) for one in changes]
    for one in threads:
        one.start()
    try:
        wait_until(lambda: len(confirmed) > 3)
        yield confirmed
        before = len(confirmed)
        wait_until(lambda: len(confirmed) > before + 3)
    finally:
        ended.set()
        for one in threads:
            one.join()


def test_confirmed_rows_are_in_the_new_database_or_in_the_named_old_one(ward: Ward) -> None:
    live, during = ward.live, []
    with clients(live) as confirmed:
        note = ward.restore(report=lambda _: during.append(len(confirmed)))

    [kept] = beside(live)
    assert f"The old database ward is kept as {kept}." in note
    assert numbers(live) & {1, 2} == {1}
    assert {2, *confirmed} <= numbers(live) | numbers(live, kept)
    assert numbers(live, table="audit") == numbers(live)
    assert during[-1] - during[0] <= 3  # Each client may have had one answer on its way.
    assert live.sql("SELECT * FROM highest", "ward") == str(max(numbers(live)))


def test_connected_client_is_disconnected_and_named(ward: Ward) -> None:
    live = ward.live
    command = ["psql", "-XAtU", "admin", "ward"]
    if live.engine == "mariadb":
        command = ["mariadb", "-Nnu", "admin", "--skip-reconnect", "ward"]
    with subprocess.Popen(
        command, env=os.environ | dict(live.environment), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
    ) as client:  # fmt: skip
        print("BEGIN; INSERT INTO reg VALUES (3); SELECT 'open';", file=client.stdin, flush=True)
        assert "open\n" in iter(client.stdout.readline, "")
        note = ward.restore()
        client.communicate("COMMIT;")

    assert "These clients were disconnected: admin@localhost." in note
    assert client.returncode != 0
    assert (numbers(live), numbers(live, *beside(live))) == ({1}, {2})


def test_account_that_only_reads_is_told_what_to_grant_and_to_take_back(dumped: Ward) -> None:
    guest, wanted = dumped.pair.source, [(dumped.dump.databases[0], "copy")]

    def restore() -> str:
        return guest.using(
            lambda one: site.restorer(dumped.root, dumped.dump, one).restore(wanted)
        )

    with pytest.raises(DumpError, match="lacks the privileges to restore") as refusal:
        restore()
    grant, revoke = str(refusal.value).split("`")[1::2]
    guest.server.sql(grant)
    restore()
    note = guest.using(lambda one: site.restorer(dumped.root, dumped.dump, one).revocation())
    assert numbers(guest.server, "copy") == {1}
    guest.server.sql(f"DROP DATABASE copy; {revoke}")

    assert revoke in note
    guest.using(lambda one: one.check_privileges(()))
    with pytest.raises(DumpError, match="lacks the privileges to restore"):
        restore()


def test_databases_of_two_dumps_are_replaced_together(ward: Ward, tmp_path: Path) -> None:
    live, pair = ward.live, Pair(source=ward.pair.test, test=ward.pair.test)
    shutil.copytree(ward.root, root := tmp_path / "dumps")
    live.sql("CREATE DATABASE bills")
    live.sql("CREATE TABLE reg (no int); INSERT INTO reg VALUES (7)", "bills")
    newest = pair.take(root, "bills")
    asyncio.run(folder_in(root).note_test(newest, ward.dump.test))
    live.sql("DELETE FROM reg", "bills")
    job = Ward(ward.pair, root, newest).job(tmp_path, LoadRecord(tmp_path / "record"))
    request = replace(
        job.steps[0].request,
        databases=(("bills", "bills"), ("ward", "ward")),
        earlier=(("ward", ward.dump.began_at),),
    )
    steps = (replace(job.steps[0], request=request),)

    assert asyncio.run(process.run(replace(job, steps=steps))).problem == ""
    assert (numbers(live), numbers(live, "bills")) == ({1}, {7})


def test_database_that_differs_from_the_dump_replaces_nothing(ward: Ward) -> None:
    [database] = ward.dump.databases
    wrong = replace(database, rows=dict.fromkeys(database.rows, (7, 7)))
    records = []

    with (
        clients(ward.live) as confirmed,
        pytest.raises(DumpError, match=r"no database was changed: .* instead of 7"),
    ):
        ward.restore(replace(ward.dump, databases=(wrong,)), record=records.append)

    assert {2, *confirmed} <= numbers(ward.live) == numbers(ward.live, table="audit")
    assert (beside(ward.live), records) == ([], [None])


def killed(job: Job, record: LoadRecord, step: str) -> JobResult:
    """Run a job, and kill it at a step. Without one, when it has recorded the start of its swap."""

    def report(text: str) -> None:
        if text.startswith(step or "putting"):
            number = worker()
            if not step:
                wait_until(record.path.exists)
            with contextlib.suppress(ProcessLookupError):
                os.kill(number, signal.SIGKILL)

    return asyncio.run(process.run(job, report))


@pytest.mark.parametrize("step", ["restoring ward", "putting", ""])
def test_killed_restore_leaves_a_whole_database_and_lets_clients_in(
    ward: Ward, tmp_path: Path, step: str
) -> None:
    live, record = ward.live, LoadRecord(tmp_path / "record")

    with clients(live) as confirmed:
        killed(ward.job(tmp_path, record), record, step)

    def is_whole() -> bool:
        with contextlib.suppress(AssertionError):
            return live.sql("SELECT * FROM highest", "ward").isdigit()
        return False

    wait_until(is_whole)
    kept = [one for one in beside(live) if swap.KEPT.fullmatch(one)]
    assert {2, *confirmed} <= numbers(live).union(*(numbers(live, one) for one in kept))
    assert numbers(live, table="audit") == numbers(live)
    assert bool(kept) == (1 in numbers(live))
    assert record.read() is not None or not kept


def test_order_creates_missing_accounts_with_the_offline_key_and_replaces_once(
    ward: Ward, tmp_path: Path
) -> None:
    live, record = ward.live, LoadRecord(tmp_path / "record")
    job = ward.job(tmp_path, record)

    result = asyncio.run(process.run(job))

    assert result.problem == ""
    assert (record.read().problem, record.read().note) == ("", result.note)
    if live.engine == "postgresql":
        assert live.sql("SET ROLE report; SELECT no FROM reg", "ward") == "1"
        assert live.sql("SELECT rolcanlogin FROM pg_roles WHERE rolname = 'report'") == "t"
    else:
        assert "SELECT ON `ward`.`reg`" in live.sql("SHOW GRANTS FOR report@localhost")

    live.sql("INSERT INTO reg VALUES (3)", "ward")
    record.write(None)
    assert "may be restored already" in asyncio.run(process.run(job)).problem
    assert numbers(live) == {1, 3}


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_postgresql_gets_the_roles_and_settings_that_the_load_needs(ward: Ward) -> None:
    note = ward.restore()

    assert "created without login: report." in note
    assert ward.live.sql(
        "TABLE here; SELECT extowner::regrole FROM pg_extension WHERE extname = 'citext';"
        "SELECT rolname, rolcanlogin FROM pg_roles WHERE rolname IN ('report', 'unrelated')",
        "ward",
    ).split() == ["a", "admin", "report|f"]


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_database_postgres_can_be_replaced(ward: Ward) -> None:
    ward.restore(name="postgres")

    assert numbers(ward.live, "postgres") == {1}
    ward.live.sql("DROP OWNED BY report")


def test_rules_of_a_collation_are_restored() -> None:
    row = """{"encoding": 6, "datcollate": "C", "datctype": "C", "datlocprovider": "i",
    "daticulocale": "id", "daticurules": "&a < 'g'"}"""

    assert database_options(row)[-1] == "ICU_RULES '&a < ''g'''"


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_foreign_keys_between_databases_stay_with_those_in_use(ward: Ward, tmp_path: Path) -> None:
    live = ward.live
    live.sql(
        "CREATE DATABASE bills; CREATE TABLE bills.bill (no int, other int,"
        " FOREIGN KEY (no) REFERENCES ward.reg (no) ON DELETE CASCADE, CHECK (other > 0))"
    )
    pair = Pair(source=ward.pair.test, test=ward.pair.test)
    dump = replace(pair.take(tmp_path, "bills"), test=ward.dump.test)
    keys = (
        "SELECT constraint_schema, unique_constraint_schema, delete_rule"
        " FROM information_schema.REFERENTIAL_CONSTRAINTS"
    )

    ward.restore()
    assert live.sql(keys).split() == ["bills", "ward", "CASCADE"]
    steps.restore(pair.test, tmp_path, dump, {"bills": "copy"})
    steps.restore(pair.test, tmp_path, dump, replace=True)
    assert live.sql(keys).split() == ["bills", "ward", "CASCADE"]


def own_dump(ward: Ward, root: Path, script: str) -> Callable[[], object]:
    """Change the database in use, and verify a dump of it. Return what replaces it by this dump."""
    ward.live.sql(script, "ward")
    pair = Pair(source=ward.pair.test, test=ward.pair.test)
    dump = pair.take(root, "ward")
    assert pair.verify(root, dump) == ""
    return lambda: steps.restore(pair.test, root, replace(dump, test=ward.dump.test), replace=True)


OWN_NAME = """
CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM Ward.public.reg';
CREATE MATERIALIZED VIEW summary AS SELECT total(), current_database();
CREATE FUNCTION waits() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
    WHILE EXISTS (SELECT FROM pg_roles WHERE rolname = 'unrelated' AND rolcreatedb) LOOP
        PERFORM pg_sleep(0.05);
    END LOOP;
    RETURN ward.public.total() >= 0 AND to_regrole('unrelated') IS NULL;
END $$;
CREATE TABLE checked (a int CHECK (waits())); INSERT INTO checked VALUES (1);
"""
"""The load fails if the role ``unrelated`` exists, and waits while that may create databases."""


@pytest.fixture
def named(ward: Ward, tmp_path: Path) -> Ward:
    """The load of this dump needs the name of its database. The dump has row 2."""
    ward.live.sql(OWN_NAME, "ward")
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(tmp_path, "ward")
    asyncio.run(folder_in(tmp_path).note_test(dump, ward.dump.test))
    return Ward(ward.pair, tmp_path, site.dumps_in(tmp_path)[0])


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_dump_that_needs_its_own_name_is_verified_and_replaces(named: Ward) -> None:
    live = named.live
    with clients(live) as confirmed:
        named.restore()

    assert live.sql("TABLE summary", "ward") == "1|ward"
    assert {2, *confirmed} <= numbers(live) | numbers(live, *beside(live))
    with pytest.raises(
        DumpError, match=r"no database was changed: .* guest without database ward"
    ):
        named.restore(name="copy")
    live.sql("DROP DATABASE ward")
    assert named.pair.verify(named.root, named.dump) == ""


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_old_database_gets_its_name_back_after_a_failure_or_a_kill(named: Ward) -> None:
    live, record = named.live, LoadRecord(named.root / "record")
    live.sql("INSERT INTO reg VALUES (3); CREATE ROLE unrelated", "ward")
    with pytest.raises(DumpError, match=r"no database was changed: .* check constraint"):
        named.restore()
    assert (numbers(live), beside(live)) == ({2, 3}, [])

    def kill(text: str) -> None:
        if text.startswith("restoring ward"):
            wait_until(lambda: "PgSleep" in live.sql("SELECT wait_event FROM pg_stat_activity"))
            os.kill(worker(), signal.SIGKILL)

    live.sql("ALTER ROLE unrelated CREATEDB")
    asyncio.run(process.run(named.job(named.root, record), kill))
    with pytest.raises(AssertionError, match=r"qlop restores this database.* qlop_old_"):
        live.sql("SELECT 1", "ward")
    live.sql("DROP ROLE unrelated")
    wait_until(lambda: not any(map(swap.KEPT.fullmatch, beside(live))))
    assert (numbers(live), record.read()) == ({2, 3}, None)


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_dump_that_a_restore_cannot_load_is_not_verified(ward: Ward, tmp_path: Path) -> None:
    ward.live.sql(
        """
        CREATE FUNCTION hidden() RETURNS int LANGUAGE plpgsql
        AS $$ BEGIN EXECUTE 'TABLE ' || reverse('draw') || '.public.reg'; RETURN 1; END $$;
        CREATE MATERIALIZED VIEW summary AS SELECT hidden()
        """,
        "ward",
    )
    pair = Pair(source=ward.pair.test, test=ward.pair.test)
    dump = pair.take(tmp_path, "ward")
    ward.live.sql("DROP DATABASE ward")

    assert "The load needs the name of its database" in pair.verify(tmp_path, dump)


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_subscription_does_not_feed_the_old_database(ward: Ward, tmp_path: Path) -> None:
    live = ward.live
    live.sql(
        f"CREATE SUBSCRIPTION feed CONNECTION 'host={live.folder} dbname=none' PUBLICATION p"
        " WITH (connect = off); ALTER SUBSCRIPTION feed ENABLE",
        "ward",
    )
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(tmp_path, "ward")
    fed = Ward(ward.pair, tmp_path, replace(dump, test=ward.dump.test))

    with pytest.raises(DumpError, match="no database was changed") as refusal:
        fed.restore()
    live.sql(str(refusal.value).rpartition(": ")[2], "ward")

    assert "Subscription feed of database ward is disabled" in fed.restore()
    ward.pair.test.using(lambda server: server.drop("ward"))  # As after a failed load.


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_reader_from_another_database_is_named_before_the_load(ward: Ward) -> None:
    reports = []
    with subprocess.Popen(
        ["mariadb", "-Nnu", "admin"], env=os.environ | dict(ward.live.environment), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    ) as client:  # fmt: skip
        print("BEGIN; SELECT connection_id() FROM ward.reg;", file=client.stdin, flush=True)
        number = client.stdout.readline().strip()
        with pytest.raises(DumpError, match=rf"admin@localhost \(KILL {number}\)\.$"):
            ward.restore(report=reports.append)

    assert (reports, numbers(ward.live)) == ([], {2})


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_loader_that_waits_for_a_table_with_the_name_of_its_database_stays_connected(
    ward: Ward, tmp_path: Path
) -> None:
    live = ward.live
    live.sql("CREATE TABLE ward_1 AS SELECT seq no FROM seq_1_to_3", "ward")
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(tmp_path, "ward")
    live.sql("DELETE FROM ward_1", "ward")
    with subprocess.Popen(
        ["mariadb", "-Nnu", "admin"], env=os.environ | dict(live.environment), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    ) as client:  # fmt: skip

        def hold_up(step: str) -> None:
            if step.startswith("restoring"):
                lock = (
                    f"BACKUP LOCK {beside(live)[0]}.ward_1; SELECT 1; DO sleep(2); BACKUP UNLOCK;"
                )
                print(lock, file=client.stdin, flush=True)
                client.stdout.readline()

        Ward(ward.pair, tmp_path, replace(dump, test=ward.dump.test)).restore(report=hold_up)

    assert numbers(live, table="ward_1") == {1, 2, 3}


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_only_waiting_clients_that_use_the_database_are_disconnected(ward: Ward) -> None:
    live = ward.live
    live.sql(
        "CREATE DATABASE bills; CREATE TABLE bills.ward (a text); CREATE TABLE bills.reg (a int)"
    )
    is_disconnected = {
        "SELECT ward.a FROM ward": False,
        "INSERT ward VALUES ('see ward.reg') /* ward.reg */": False,
        'INSERT ward VALUES ("see ward.reg")': False,
        "SELECT * FROM reg AS WARD WHERE WARD.a OR a IN (SELECT a FROM bills.ward)": False,
        "INSERT ward SELECT no FROM ward.reg": True,
        "INSERT ward SELECT 'it''s' FROM `ward` . `highest`": True,
    }
    start = partial(
        subprocess.Popen, env=os.environ | dict(live.environment), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    command = ["mariadb", "-Nncu", "admin", "--skip-reconnect", "bills"]
    waiting = (
        "SELECT count(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for t%'"
    )
    with contextlib.ExitStack() as stack, start(command) as holder:
        print("LOCK TABLES ward WRITE; SELECT 1;", file=holder.stdin, flush=True)
        holder.stdout.readline()
        found = {one: stack.enter_context(start([*command, "-e", one])) for one in is_disconnected}
        wait_until(lambda: live.sql(waiting) == str(len(found)))
        ward.restore()
        holder.communicate()

        assert {one: client.wait() != 0 for one, client in found.items()} == is_disconnected


def test_dump_is_loaded_after_the_server_got_stricter_settings(tmp_path: Path) -> None:
    settings = "SELECT @@log_bin_trust_function_creators, @@innodb_force_primary_key"
    (root := tmp_path / "dumps").mkdir()
    with (
        servers.mariadb(servers.ALL, "--log-bin=binlog") as live,
        sshd.guest(tmp_path, live.environment) as node,
    ):
        guest = site.Guest(node=node, server=live)
        live.sql("SET GLOBAL log_bin_trust_function_creators = 1")
        fill(live, 1)
        live.sql("CREATE FUNCTION f(a int) RETURNS int RETURN a + 1", "ward")
        dump = Pair(source=guest, test=guest).take(root, "ward")
        live.sql(
            "SET GLOBAL log_bin_trust_function_creators = 0, GLOBAL innodb_force_primary_key = 1"
        )
        dump = replace(dump, test=RestoreTest(at=dump.ended_at, guest="test"))

        steps.restore(guest, root, dump, replace=True)

        assert live.sql(f"SELECT f(no) FROM reg; {settings}", "ward") == "2\n0\t1"


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_view_that_is_missing_after_the_swap_is_named(ward: Ward, tmp_path: Path) -> None:
    restore = own_dump(
        ward,
        tmp_path,
        "CREATE DATABASE bills; CREATE TABLE bills.b (a int); CREATE VIEW v AS SELECT a FROM bills.b",
    )
    ward.live.sql("DROP DATABASE bills")

    with pytest.raises(DumpError, match="view `v` is missing"):
        restore()


def test_order_restores_a_membership_of_old_accounts_or_names_it(
    ward: Ward, tmp_path: Path
) -> None:
    live, is_mariadb = ward.live, ward.live.engine == "mariadb"
    user = "report@localhost" if is_mariadb else "report"
    default = f"SET DEFAULT ROLE {{}} FOR {user};" * is_mariadb
    show = (
        f"SHOW GRANTS FOR {user}" if is_mariadb else "SELECT pg_has_role('report', 'rd', 'USAGE')"
    )
    live.sql(f"CREATE ROLE rd; CREATE USER {user}; GRANT rd TO {user}; {default.format('rd')}")
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(tmp_path, "ward")
    before = live.sql(f"{show}; {default.format('NONE')} REVOKE rd FROM {user}")

    ordered = Ward(ward.pair, tmp_path, replace(dump, test=ward.dump.test))
    remedy = ordered.restore(ordered_at=dump.ended_at).partition("run: ")[2]

    assert live.sql(f"{remedy} {show}; DROP ROLE rd") == before


def other_disk(server: Server) -> Path:
    folder = server.folder / "big"
    folder.mkdir()
    shutil.chown(folder, server.folder.owner())
    return folder


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_load_has_the_owner_and_tablespace_and_fires_no_trigger(
    ward: Ward, tmp_path: Path
) -> None:
    live = ward.live
    live.sql(
        f"CREATE TABLESPACE big LOCATION '{other_disk(live)}'; CREATE ROLE report;"
        "ALTER DATABASE ward SET TABLESPACE big; ALTER DATABASE ward OWNER TO report"
    )
    restore = own_dump(
        ward,
        tmp_path,
        """
        REVOKE ALL ON SCHEMA public FROM PUBLIC; SET ROLE report; CREATE TABLE log (tag text);
        CREATE FUNCTION n() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM public.log';
        CREATE MATERIALIZED VIEW m AS SELECT n(); RESET ROLE;
        CREATE FUNCTION logged() RETURNS event_trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO public.log VALUES (tg_tag); END';
        CREATE EVENT TRIGGER logged ON ddl_command_end EXECUTE FUNCTION logged();
        """,
    )

    restore()

    assert live.sql("SELECT pg_relation_filepath('reg')", "ward").startswith("pg_tblspc/")


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_comments_and_foreign_sequences_reach_a_read_only_server(
    ward: Ward, tmp_path: Path
) -> None:
    live, show = ward.live, "SHOW CREATE TABLE queue"
    live.sql(
        """
        CREATE DATABASE bills; CREATE SEQUENCE bills.s; CREATE SEQUENCE own;
        ALTER TABLE queue ADD n int DEFAULT (nextval(bills.s) + nextval(own)) COMMENT 'é, b';
        EXECUTE IMMEDIATE 'CREATE TRIGGER /* a */ ward.odd -- for each row, after insert on ward.x
        BEFORE INSERT # b
        ON /* c */ ward.queue FOR EACH ROW SET NEW.a = 7';
        """,
        "ward",
    )
    pair, before = Pair(source=ward.pair.test, test=ward.pair.test), live.sql(show, "ward")
    dump = pair.take(tmp_path, "ward", "bills")
    live.sql("DROP DATABASE ward; DROP DATABASE bills; SET GLOBAL read_only = 1")
    try:
        steps.restore(pair.test, tmp_path, dump)
    finally:
        live.sql("SET GLOBAL read_only = 0")

    assert live.sql(show, "ward") == before
    assert live.sql("INSERT queue () VALUES (); SELECT * FROM queue", "ward") == "7\t2"


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_files_on_another_disk_stay_with_their_database(ward: Ward, tmp_path: Path) -> None:
    """Otherwise the server does not find them after its next start."""
    live = ward.live
    place = f"DATA DIRECTORY '{other_disk(live)}'"
    live.sql(
        f"""
        CREATE TABLE scan (no int REFERENCES reg (no), b int,
            CONSTRAINT of_reg FOREIGN KEY (b) REFERENCES reg (no)) {place};
        CREATE TABLE part (no int) PARTITION BY HASH (no) (PARTITION a, PARTITION b {place});
        CREATE TABLE plain (no int) ENGINE=MyISAM {place};
        INSERT scan VALUES (2, 2)
        """,
        "ward",
    )
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(tmp_path, "ward")
    live.sql("INSERT reg VALUES (3); INSERT scan VALUES (3, 3)", "ward")

    note = Ward(ward.pair, tmp_path, replace(dump, test=ward.dump.test)).restore()

    files = "SELECT name FROM information_schema.INNODB_SYS_TABLES WHERE flag & 64"
    links = (live.folder / "data").rglob("*.isl")
    assert {*live.sql(files).split()} == {f"{one.parent.name}/{one.stem}" for one in links}
    [old] = re.findall(r"`scan` is kept as (\S+),", note)
    assert (numbers(live, table="scan"), numbers(live, table=old)) == ({2}, {2, 3})
    assert "in the server's data directory" in note
    live.sql(f"DROP DATABASE {beside(live)[0]}")


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_remains_of_a_failed_restore_do_not_stop_the_next(ward: Ward) -> None:
    ward.live.sql("CREATE DATABASE qlop_new_20260101_000000_a")
    (stray := ward.live.folder / "data/qlop_new_20260101_000000_a/stray").touch()
    try:
        ward.restore(replace(ward.dump, damage="A file was unreadable at the last restore."))
    finally:
        stray.unlink()

    assert numbers(ward.live) == {1}


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_tables_with_triggers_keep_the_names_of_their_foreign_keys(
    ward: Ward, tmp_path: Path
) -> None:
    live, show = ward.live, "SHOW CREATE TABLE visit; SHOW CREATE TABLE bed"
    restore = own_dump(
        ward,
        tmp_path,
        """
        CREATE TABLE visit (id int PRIMARY KEY, no int, earlier int, n int REFERENCES reg (no),
            CONSTRAINT of_reg FOREIGN KEY (no) REFERENCES reg (no) ON DELETE CASCADE,
            CONSTRAINT follows FOREIGN KEY (earlier) REFERENCES visit (id), KEY (id, no));
        CREATE TABLE bed (a int, b int, CONSTRAINT used FOREIGN KEY (a, b) REFERENCES visit (id, no));
        CREATE TRIGGER seen BEFORE INSERT ON visit FOR EACH ROW SET NEW.n = NEW.no;
        """,
    )
    before = live.sql(show, "ward")
    live.sql("CREATE TRIGGER later BEFORE INSERT ON bed FOR EACH ROW SET NEW.a = 1", "ward")

    restore()

    assert live.sql(show, "ward") == live.sql(show, *beside(live)) == before
    assert live.sql("INSERT visit (id, no) VALUES (1, 2); SELECT n FROM visit", "ward") == "2"


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_dump_with_expired_events_is_verified_and_replaces(ward: Ward, tmp_path: Path) -> None:
    restore = own_dump(
        ward,
        tmp_path,
        """
        SET timestamp = 1000; CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1;
        CREATE EVENT `just once` ON SCHEDULE AT now() + INTERVAL 1 DAY DO DO 1;
        SET sql_mode = ANSI_QUOTES;
        CREATE EVENT ended ON SCHEDULE EVERY 1 HOUR ENDS now() + INTERVAL 1 DAY DO DO 1;
        """,
    )
    events = "SELECT name FROM mysql.event ORDER BY 1"
    assert ward.live.sql(events) == "daily\nended\njust once"

    restore()

    assert ward.live.sql(events) == "daily"


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_failed_rename_leaves_the_old_tables_with_their_triggers(ward: Ward) -> None:
    live, show = ward.live, "SHOW FULL TABLES; SHOW TRIGGERS"  # It says when each was created.
    before, stray = live.sql(show, "ward"), live.folder / "data/ward/scans.ibd"
    stray.touch()

    with (
        clients(live) as confirmed,
        pytest.raises(DumpError, match=r"no database was changed: .*scans"),
    ):
        ward.restore()

    stray.unlink()
    assert numbers(live, table="audit") == numbers(live) >= {2, *confirmed}
    assert (live.sql(show, "ward"), beside(live)) == (before, [])


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_old_view_gives_way_to_a_dumped_table_of_its_name(ward: Ward) -> None:
    live = ward.live
    live.sql(
        "CREATE SEQUENCE s; ALTER TABLE reg ADD n int DEFAULT nextval(s);"
        "RENAME TABLE reg TO person; CREATE VIEW reg AS SELECT * FROM person",
        "ward",
    )

    ward.restore()

    assert (numbers(live), numbers(live, *beside(live), "person")) == ({1}, {2})
    assert live.sql("SHOW TABLES", "ward").split() == ["audit", "highest", "queue", "reg", "scans"]


@pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
def test_damaged_table_is_named_and_a_stale_view_is_no_obstacle(ward: Ward) -> None:
    live = ward.live
    live.sql(
        "CREATE TABLE gone (a int); CREATE VIEW stale AS SELECT a FROM gone; DROP TABLE gone;"
        "CREATE PROCEDURE old() SELECT 1; CREATE TABLE bad ENGINE=MyISAM AS SELECT 1; FLUSH TABLES",
        "ward",
    )
    (live.folder / "data/ward/bad.MYI").write_bytes(b"damaged")

    with pytest.raises(DumpError, match=r"no database was changed: .*'bad'.* drop that table"):
        ward.restore()
    live.sql("DROP TABLE bad", "ward")
    ward.restore()

    [kept] = beside(live)
    assert live.sql("SHOW TABLES; SHOW PROCEDURE STATUS LIKE 'old'", "ward").split() == [
        *("audit", "highest", "queue", "reg", "scans")
    ]
    assert "PROCEDURE `old`" in live.sql("SELECT script FROM qlop_definitions", kept)


@pytest.mark.guide("emergencies.md#only-a-dump-and-the-offline-key-are-left")
def test_commands_in_the_folder_restore_a_dump_without_qlop(
    guide: Guide, dumped: Ward, tmp_path: Path
) -> None:
    (tmp_path / "offline.key").write_text(OFFLINE_KEY)
    [file] = dumped.root.rglob(archive.RESTORE_SCRIPT)
    script = re.sub(r"/mnt/\S+Z", str(file.parent), guide.take()).replace("/root", str(tmp_path))

    with getattr(servers, dumped.live.engine)(servers.ALL) as new:
        first, second = (
            subprocess.run(
                ["bash", "-ec", script], env=os.environ | dict(new.environment),
                capture_output=True, text=True, check=False,
            )
            for _ in range(2)
        )  # fmt: skip

        assert (first.returncode, first.stderr) == (0, "")
        assert "ERROR" not in first.stdout
        assert second.returncode != 0
        if new.engine == "mariadb":  # The accounts have the passwords of the dumped server now.
            with (new.folder / "my.cnf").open("a") as settings:
                settings.write("password=secret\n")
        new.sql("INSERT INTO reg VALUES (3)", "ward")
        assert numbers(new, table="audit") == {1, 3}
        assert new.sql("SELECT * FROM highest", "ward") == "3"
        if new.engine == "postgresql":
            assert new.sql("TABLE here; SET ROLE report; TABLE reg", "ward").split() == [*"a13"]
        else:
            assert new.sql(
                "SELECT length(image), @@character_set_database, @@max_allowed_packet FROM scans",
                "ward",
            ).split() == [str(9 * 1024**2), "latin1", str(16 * 1024**2)]
            assert "SELECT ON `ward`.`reg`" in new.sql("SHOW GRANTS FOR report@localhost")
            assert new.sql("SELECT password('secret')") in new.sql(
                f"SHOW CREATE USER {USER}@localhost"
            )


@pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
def test_commands_in_the_folder_create_the_role_that_dumped(dumped: Ward, tmp_path: Path) -> None:
    source, key = dumped.pair.source.server, tmp_path / "offline.key"
    source.sql(f'CREATE DATABASE lab; GRANT CONNECT ON DATABASE lab TO "{USER}"')
    dumped.pair.take(tmp_path, "lab", "ward")
    key.write_text(OFFLINE_KEY)

    with servers.postgresql(servers.ALL) as new:
        new.sql(f'DROP ROLE "{USER}"')
        run = partial(
            subprocess.run, ["bash", *tmp_path.rglob(archive.RESTORE_SCRIPT), key],
            env=os.environ | dict(new.environment) | {"PGUSER": servers.ADMIN},
            capture_output=True, text=True, check=False,
        )  # fmt: skip

        done = run()
        assert (done.returncode, done.stderr, numbers(new)) == (0, "", {1})
        assert new.sql(f"SELECT rolcanlogin FROM pg_roles WHERE rolname = '{USER}'") == "f"

        new.sql("DROP DATABASE lab; ALTER ROLE report NOLOGIN")
        assert "already exists" in run().stderr
        assert new.sql("SELECT rolcanlogin FROM pg_roles WHERE rolname = 'report'") == "f"


def taken(ward: Ward, root: Path, script: str, *others: str) -> Ward:
    """Change the database in use, and dump it."""
    ward.live.sql(script, "ward")
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(root, *others, "ward")
    return Ward(ward.pair, root, replace(dump, test=ward.dump.test))


class TestUnusualServers:
    @pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
    def test_replication_slot_is_named_with_its_remedy(self, ward: Ward) -> None:
        ward.live.sql("SELECT pg_create_logical_replication_slot('s', 'pgoutput')", "ward")
        with pytest.raises(DumpError, match="no database was changed") as refusal:
            ward.restore()
        ward.live.sql(str(refusal.value).rpartition(": ")[2])
        assert ward.live.sql("TABLE pg_replication_slots") == ""

    @pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
    def test_client_of_the_loaded_database_is_no_obstacle(self, ward: Ward) -> None:
        with subprocess.Popen(
            ["psql", "-XAtqU", "admin", "postgres"], env=os.environ | dict(ward.live.environment),
            text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        ) as client:  # fmt: skip

            def connect(text: str) -> None:
                if text.startswith("putting"):
                    print(f"\\c {beside(ward.live)[0]}\nSELECT 1;", file=client.stdin, flush=True)
                    assert client.stdout.readline() == "1\n"

            ward.restore(report=connect)
        assert numbers(ward.live) == {1}

    @pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
    def test_read_only_server_gives_the_name_back_after_a_crash(self, named: Ward) -> None:
        live = named.live
        waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"

        def crash() -> None:
            found = []
            wait_until(lambda: found.extend(live.sql(waiting).split()) or found)
            os.kill(int(found[0]), signal.SIGKILL)

        live.sql(f'ALTER ROLE "{USER}" SET default_transaction_read_only = on')
        live.sql("INSERT INTO reg VALUES (3); CREATE ROLE unrelated CREATEDB", "ward")
        threading.Thread(target=crash, daemon=True).start()
        down = named.root / "down"
        slow_start = f"""[[ $* = *pg_advisory* ]] && {{ rmdir {down} || mkdir {down}; }}
        [ -d {down} ] && exit 2; exec $real "$@" """
        try:
            with (
                steps.program(named.pair.test, "psql", slow_start),
                pytest.raises(DumpError, match=r"no database was changed: pg_restore"),
            ):
                named.restore()
        finally:
            live.sql(f'ALTER ROLE "{USER}" RESET default_transaction_read_only')
        assert (numbers(live), beside(live)) == ({2, 3}, [])

    @pytest.mark.parametrize("dumped", ["postgresql"], indirect=True)
    def test_view_without_its_source_stops_no_table(self, ward: Ward, tmp_path: Path) -> None:
        script = (
            "CREATE ROLE gone; CREATE MATERIALIZED VIEW m AS SELECT pg_has_role('gone', 'USAGE')"
        )
        own = taken(ward, tmp_path, script)
        ward.live.sql("DROP ROLE gone; DELETE FROM reg", "ward")
        with pytest.raises(DumpError, match=r"run in it: REFRESH MATERIALIZED VIEW public\.m;"):
            own.restore()
        assert numbers(ward.live) == {2}

    def test_pg_cron_needs_the_name_of_its_database(self) -> None:
        line = b"CREATE EXTENSION IF NOT EXISTS pg_cron WITH SCHEMA public;"
        assert not subprocess.run(
            ["grep", "-qE", own_name("a")], input=line, check=False
        ).returncode

    def test_script_restores_archives_and_shared_sequences(
        self, ward: Ward, tmp_path: Path
    ) -> None:
        live, key = ward.live, tmp_path / "offline.key"
        key.write_text(OFFLINE_KEY)
        script = {
            "postgresql": "ALTER DATABASE ward SET default_transaction_read_only = on",
            "mariadb": "CREATE SEQUENCE s; CREATE TABLE bills.b (a int DEFAULT nextval(ward.s))",
        }[live.engine]
        taken(ward, tmp_path, f"CREATE DATABASE bills; {script}", "bills")
        live.sql("DROP DATABASE bills; DROP DATABASE ward")
        command = ["bash", *tmp_path.rglob(archive.RESTORE_SCRIPT), key]
        subprocess.run(command, env=os.environ | dict(live.environment), check=True)
        assert numbers(live) == {2}

    @pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
    @pytest.mark.parametrize("index", ["KEY", "UNIQUE KEY"])
    def test_kept_table_does_not_follow_a_restored_parent(self, ward: Ward, index: str) -> None:
        ward.live.sql(
            f"SET foreign_key_checks = 0; CREATE TABLE visit (no int, {index} k (no),"
            " CONSTRAINT k FOREIGN KEY (no) REFERENCES reg (no) ON DELETE CASCADE);"
            "INSERT visit VALUES (1); DROP TABLE reg",
            "ward",
        )
        ward.restore()
        ward.live.sql("DELETE FROM ward.reg")
        assert numbers(ward.live, *beside(ward.live), "visit") == {1}

    @pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
    def test_unfinished_tables_and_views_refuse_clients(self, ward: Ward) -> None:
        script = """[[ $1 = --force ]] || exec $real "$@"
        sed 's/TRIGGER noted/invalid/; /^-- Final view/,$d' | $real "$@" """
        with steps.program(ward.pair.test, "mariadb", script), pytest.raises(DumpError):
            ward.restore()
        with pytest.raises(AssertionError, match="qlop restores this database"):
            ward.live.sql("INSERT ward.reg VALUES (3)")
        with pytest.raises(AssertionError, match="out of range"):
            ward.live.sql("SELECT * FROM ward.highest")

    @pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
    def test_early_reader_does_not_stop_the_triggers(self, ward: Ward) -> None:
        script = """[[ $1 = --force ]] || exec $real "$@"
        text=$(cat)
        [[ $text = *'TRIGGER noted'* ]] &&
            read -r < <($real -Nnu admin ward -e 'BEGIN; SELECT no FROM reg; DO sleep(15)' 2>&1)
        $real "$@" <<< "${text/lock_wait_timeout = 60/lock_wait_timeout = 10}" """
        with steps.program(ward.pair.test, "mariadb", script):
            ward.restore()
        ward.live.sql("INSERT ward.reg VALUES (3)")
        assert numbers(ward.live, table="audit") == {1, 3}

    @pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
    def test_password_check_is_named_with_its_remedy(self, ward: Ward, tmp_path: Path) -> None:
        own = taken(ward, tmp_path, "CREATE USER report@localhost IDENTIFIED BY 'x'")
        ward.live.sql("DROP USER report@localhost")
        plugin = """[[ $1 = --force ]] || exec $real "$@"
        text=$(cat); strict=$($real -Ne 'SELECT @@strict_password_validation')
        [[ $strict$text = 1*'BY PASSWORD'* ]] && echo 'ERROR 1290 --strict-password-validation' && exit
        [[ $text = *'` ACCOUNT LOCK; GRANT'* ]] && echo 'ERROR 1819' && exit
        $real "$@" <<< "$text" """  # It answers like simple_password_check.
        with steps.program(ward.pair.test, "mariadb", plugin):
            with pytest.raises(DumpError, match="SET GLOBAL") as refusal:
                own.restore(accounts=True)
            ward.live.sql(str(refusal.value).rpartition(": ")[2])
            assert own.pair.verify(tmp_path, own.dump) == ""

    @pytest.mark.parametrize("dumped", ["mariadb"], indirect=True)
    def test_database_on_its_own_disk_is_refused_before_the_load(self, ward: Ward) -> None:
        link, reports = ward.live.folder / "data/copy", []
        with tempfile.TemporaryDirectory(dir="/var/tmp") as disk:
            if Path(disk).stat().st_dev == link.parent.stat().st_dev:
                pytest.skip("needs two file systems")
            shutil.chown(disk, link.parent.owner())
            link.symlink_to(disk)
            try:
                with pytest.raises(DumpError, match=r"no database was changed: .* own disk"):
                    ward.restore(name="copy", report=reports.append)
            finally:
                link.unlink()
        assert (reports, beside(ward.live)) == ([], [])
