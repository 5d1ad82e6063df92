"""A verified dump has what the database had, whatever its clients do meanwhile."""

import asyncio
import contextlib
import itertools
import os
import shlex
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.features.dumps.run.failure import DumpError
from qlop.model.features.dumps import StoredDump
from tests.e2e.served import wait_until
from tests.features.dumps import servers, site
from tests.features.dumps.servers import ADMIN, USER, Server
from tests.features.dumps.site import Pair
from tests.features.dumps.zoo import steps
from tests.sampling import Sample

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(300),
]
POSTGRESQL = pytest.mark.parametrize("pair", ["postgresql"], indirect=True)
MARIADB = pytest.mark.parametrize("pair", ["mariadb"], indirect=True)
BOTH = pytest.mark.parametrize("pair", ["postgresql", "mariadb"], indirect=True)
THOUSAND = "VALUES " + ", ".join(f"({n})" for n in range(1000))
CLIENT = {
    "postgresql": ("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", ADMIN, "lab"),
    "mariadb": ("mariadb", "-u", ADMIN, "lab"),
}
DUMP = {"postgresql": "pg_dump", "mariadb": "mariadb-dump"}
WAITING = "SELECT count(*) FROM pg_locks WHERE NOT granted"


@pytest.fixture(scope="module")
def pairs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Pair]]:
    with (
        site.pair(servers.postgresql, tmp_path_factory.mktemp("postgresql")) as postgresql,
        site.pair(servers.mariadb, tmp_path_factory.mktemp("mariadb")) as mariadb,
    ):
        yield {"postgresql": postgresql, "mariadb": mariadb}


@pytest.fixture
def pair(pairs: dict[str, Pair], request: pytest.FixtureRequest) -> Iterator[Pair]:
    """The source has the database lab, with 1,000 patients."""
    found = pairs[request.param]
    found.source.server.sql("CREATE DATABASE lab")
    sql(found, f"CREATE TABLE patient (id int); INSERT INTO patient {THOUSAND}")
    yield found
    force = " WITH (FORCE)" * (request.param == "postgresql")
    for guest in (found.source, found.test):
        guest.server.sql(f"DROP DATABASE IF EXISTS lab{force}")


def sql(pair: Pair, script: str) -> str:
    return pair.source.server.sql(script, "lab")


def restored(pair: Pair, root: Path, dump: StoredDump, query: str) -> str:
    """Return the answer of a restored dump, which must be verified."""
    assert pair.verify(root, dump) == ""
    steps.restore(pair.test, root, dump)
    return pair.test.server.sql(query, "lab")


@contextlib.contextmanager
def open_transaction(server: Server, script: str) -> Iterator[None]:
    """Run a script in a transaction of PostgreSQL, which is committed at the end of the block."""
    with subprocess.Popen(
        CLIENT["postgresql"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        env=os.environ | dict(server.environment),
    ) as client:  # fmt: skip
        assert client.stdin is not None
        assert client.stdout is not None
        print(f"BEGIN; {script}; SELECT 'done';", file=client.stdin, flush=True)
        assert client.stdout.readline() == "done\n"
        yield
        client.communicate("COMMIT;")
    assert client.returncode == 0


def before_the_dump_program(
    pair: Pair, root: Path, script: str, *, once: bool = True, then: str = ""
) -> contextlib.AbstractContextManager[None]:
    """Run a script after qlop's snapshot. With ``then``, it goes on beside that command."""
    engine = pair.source.server.engine
    client = f"echo {shlex.quote(script)} | {shlex.join(CLIENT[engine])} >/dev/null 2>&1"
    first = f"mkdir {root}/done 2>/dev/null" if once else "true"
    run = f"({client}) >/dev/null 2>&1 & {then}" if then else client
    wrapper = f'[[ $* == *lab* ]] && {first} && {{ {run}; }}; exec $real "$@"'
    return steps.program(pair.source, DUMP[engine], wrapper)


@POSTGRESQL
@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE patient ADD uid uuid DEFAULT gen_random_uuid()",
        f"TRUNCATE patient; INSERT INTO patient {THOUSAND}",
        "CREATE TABLE new AS TABLE patient; DROP TABLE patient; ALTER TABLE new RENAME TO patient",
        (
            "CREATE TABLE new AS TABLE patient; TRUNCATE patient; ALTER TABLE patient RENAME TO old;"
            "ALTER TABLE new RENAME TO patient"
        ),
        "DROP TABLE other",
    ],
    ids=["rewritten", "reloaded", "replaced", "swapped", "dropped"],
)
def test_table_that_changes_while_the_dump_waits_for_it_keeps_its_rows(
    pair: Pair, tmp_path: Path, change: str
) -> None:
    sql(pair, "CREATE TABLE other (a int)")
    with ThreadPoolExecutor() as pool, open_transaction(pair.source.server, change):
        taking = pool.submit(pair.take, tmp_path, "lab")
        wait_until(lambda: sql(pair, WAITING) == "1")

    assert restored(pair, tmp_path, taking.result(), "SELECT count(*) FROM patient") == "1000"


@POSTGRESQL
def test_table_that_is_created_after_the_list_and_rewritten_keeps_its_rows(
    pair: Pair, tmp_path: Path
) -> None:
    source = pair.source.server
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as rewrite:
        with open_transaction(source, "LOCK patient"):
            taking = pool.submit(pair.take, tmp_path, "lab")
            wait_until(lambda: sql(pair, WAITING) == "1")
            sql(pair, f"CREATE TABLE late AS {THOUSAND}")
            rewrite.enter_context(open_transaction(source, "ALTER TABLE late ADD n serial"))
        wait_until(lambda: sql(pair, f"{WAITING} AND relation = 'late'::regclass") == "1")

    assert restored(pair, tmp_path, taking.result(), "SELECT count(*) FROM late") == "1000"


@POSTGRESQL
def test_reload_between_the_snapshot_and_pg_dump_loses_no_row(pair: Pair, tmp_path: Path) -> None:
    reload = f"BEGIN; TRUNCATE patient; INSERT INTO patient {THOUSAND}, (1000); COMMIT"
    waits = f"until [ $({shlex.join([*CLIENT['postgresql'], '-c', WAITING])}) = 1 ]; do sleep 0.05; done"
    with before_the_dump_program(pair, tmp_path, reload, then=waits):
        dump = pair.take(tmp_path, "lab")

    assert restored(pair, tmp_path, dump, "SELECT count(*) FROM patient") == "1001"


SWAP = {
    "postgresql": "ALTER SCHEMA public RENAME TO old; ALTER SCHEMA new RENAME TO public",
    "mariadb": "RENAME TABLE patient TO old, new.patient TO patient; DROP DATABASE new",
}


@BOTH
def test_table_that_is_swapped_after_the_snapshot_keeps_its_rows(
    pair: Pair, tmp_path: Path
) -> None:
    sql(pair, "CREATE SCHEMA new; CREATE TABLE new.patient (id int)")
    swap = f"INSERT INTO new.patient {THOUSAND}, (1000); {SWAP[pair.source.server.engine]}"
    with before_the_dump_program(pair, tmp_path, swap):
        dump = pair.take(tmp_path, "lab")

    assert restored(pair, tmp_path, dump, "SELECT count(*) FROM patient") == "1001"


@MARIADB
def test_table_that_is_altered_during_each_attempt_is_a_flaw(pair: Pair, tmp_path: Path) -> None:
    sql(pair, "CREATE TABLE other (id int)")
    swap = "RENAME TABLE patient TO x, other TO patient, x TO other"
    with before_the_dump_program(pair, tmp_path, swap, once=False):
        dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))

    assert (dump.is_verified, dump.is_restorable) == (False, True)
    assert dump.flaws[1].startswith("Table `lab`.`patient` was created, altered or renamed")


@BOTH
def test_no_committed_row_is_lost_silently_while_clients_insert_alter_and_truncate(
    pair: Pair, tmp_path: Path, sample: Sample
) -> None:
    """Each round commits a visit. At each moment, a table has all 1,000 imported rows."""
    sql(pair, "CREATE TABLE visit (id int); CREATE TABLE imported AS SELECT * FROM patient")
    changes = {
        "postgresql": [
            "ALTER TABLE patient ADD n serial",
            "BEGIN; TRUNCATE imported; INSERT INTO imported SELECT id FROM patient; COMMIT",
            "ALTER TABLE patient DROP n",
        ],
        "mariadb": [
            "ALTER TABLE patient ADD n int, FORCE",
            (
                "CREATE TABLE IF NOT EXISTS new LIKE imported; TRUNCATE new;"
                "INSERT INTO new SELECT id FROM patient;"
                "RENAME TABLE imported TO old, new TO imported, old TO new; TRUNCATE new"
            ),
            "ALTER TABLE patient DROP n",
        ],
    }[pair.source.server.engine]
    visits: list[int] = []
    ended = threading.Event()
    allowed = threading.Semaphore(0)

    def client() -> None:
        pending = itertools.cycle(changes)
        while not ended.wait(site.PAUSE_S):
            sql(pair, f"INSERT INTO visit VALUES ({len(visits)})")
            visits.append(len(visits))
            if len(visits) % 3 == 0 and allowed.acquire(blocking=False):
                sql(pair, next(pending))

    taken = []
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(client)
        try:
            for number in sample.part(range(4), one_in=2):
                (root := tmp_path / str(number)).mkdir()
                wait_until(lambda: visits)
                committed = len(visits)
                while allowed.acquire(blocking=False):  # The last dump has left them over.
                    pass
                allowed.release(2)  # Fewer changes than a dump has attempts.
                taken.append((root, pair.take(root, "lab"), committed))
        finally:
            ended.set()
        writing.result()

    for root, dump, committed in taken:
        counts = (
            f"SELECT count(*) FROM visit WHERE id < {committed};"
            "SELECT count(*) FROM patient; SELECT count(*) FROM imported"
        )
        if dump.flaws:  # Changes that one dump left over can hit the next one.
            assert pair.verify(root, dump).startswith(dump.flaws[0])
            continue
        assert restored(pair, root, dump, counts).split() == [str(committed), "1000", "1000"]
        pair.test.server.sql("DROP DATABASE lab")
    assert not taken[0][1].flaws


OBJECTS = {
    "postgresql": """
        CREATE FUNCTION noted(int) RETURNS int LANGUAGE sql AS 'SELECT 1';
        CREATE TRIGGER noted BEFORE UPDATE ON patient FOR EACH ROW
        EXECUTE FUNCTION suppress_redundant_updates_trigger();
        CREATE VIEW noted AS TABLE patient;
        CREATE TYPE span AS RANGE (subtype = float8); CREATE EXTENSION pg_trgm
    """,
    "mariadb": """
        CREATE FUNCTION noted() RETURNS int RETURN 1; CREATE PROCEDURE noted() DO 1;
        CREATE TRIGGER noted BEFORE UPDATE ON patient FOR EACH ROW DO 1;
        CREATE VIEW noted AS SELECT * FROM patient;
        CREATE EVENT noted ON SCHEDULE EVERY 1 DAY DO DO 1
    """,
}
NAMES = {
    "postgresql": [
        "routine public.noted(integer)",
        "trigger public.patient.noted",
        "view public.noted",
    ],
    "mariadb": [f"{one} `noted`" for one in ("event", "function", "procedure", "trigger", "view")],
}
WITHOUT_TRIGGERS = {
    "postgresql": '$real "$@" --section=pre-data --section=data',
    "mariadb": '[[ $* == *lab* ]] && set -- "${@/#--triggers/--skip-triggers}"; $real "$@"',
}


@BOTH
def test_dump_without_a_trigger_is_not_verified(pair: Pair, tmp_path: Path) -> None:
    engine = pair.source.server.engine
    sql(pair, OBJECTS[engine])
    with steps.program(pair.source, DUMP[engine], WITHOUT_TRIGGERS[engine]):
        dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))

    assert [*dump.databases[0].objects] == NAMES[engine]
    assert not dump.is_restorable
    assert dump.problem.endswith(f"{NAMES[engine][-2]} is missing.")


@pytest.mark.parametrize(
    ("pair", "privilege"),
    [
        ("postgresql", "pg_read_all_data"),
        *(("mariadb", f"{one} ON *.*") for one in ("TRIGGER", "EVENT", "SHOW VIEW", "SELECT")),
    ],
    indirect=["pair"],
)
def test_missing_privilege_stops_the_dump_and_the_remedy_works(
    pair: Pair, tmp_path: Path, privilege: str
) -> None:
    account = f'"{USER}"' if privilege == "pg_read_all_data" else f"'{USER}'@localhost"
    sql(pair, f"REVOKE {privilege} FROM {account}")

    with pytest.raises(DumpError, match="Run: GRANT ") as caught:
        pair.take(tmp_path)

    assert site.dumps_in(tmp_path) == ()
    sql(pair, str(caught.value).partition("Run: ")[2])
    assert pair.take(tmp_path).row_count == 1000


@POSTGRESQL
def test_objects_that_only_a_superuser_dumps_are_flaws(pair: Pair, tmp_path: Path) -> None:
    sql(
        pair,
        "CREATE FOREIGN DATA WRAPPER w; CREATE SERVER far FOREIGN DATA WRAPPER w;"
        "CREATE SERVER near FOREIGN DATA WRAPPER w; CREATE USER MAPPING FOR admin SERVER near;"
        "CREATE USER MAPPING FOR admin SERVER far OPTIONS (password 'p');"
        "CREATE SUBSCRIPTION feed CONNECTION '' PUBLICATION p WITH (connect = off, slot_name = NONE)",
    )
    try:
        mapping, subscription = pair.take(tmp_path, "lab").flaws
        assert ("server far" in mapping, "subscription feed" in subscription) == (True, True)
        sql(pair, mapping.partition("Run: ")[2])
        (other := tmp_path / "other").mkdir()
        assert pair.take(other, "lab").flaws == ()
    finally:
        sql(pair, f'DROP SUBSCRIPTION feed; ALTER ROLE "{USER}" NOSUPERUSER')


@MARIADB
def test_folder_of_the_file_system_is_no_database(pair: Pair) -> None:
    (folder := pair.source.server.folder / "data/lost+found").mkdir()
    found = pair.source.using(lambda server: server.survey()).databases
    folder.rmdir()

    assert "lab" in found
    assert not any("lost" in one for one in found)


@MARIADB
def test_privileges_of_a_role_on_one_database_are_enough(pair: Pair, tmp_path: Path) -> None:
    account = f"'{USER}'@localhost"
    sql(
        pair,
        f"REVOKE TRIGGER ON *.* FROM {account}; CREATE ROLE dumps; GRANT dumps TO {account};"
        f"GRANT TRIGGER ON `l_b%`.* TO dumps; SET DEFAULT ROLE dumps FOR {account};"
        "CREATE DATABASE other; CREATE TRIGGER t BEFORE UPDATE ON patient FOR EACH ROW DO 1",
    )
    try:
        with pytest.raises(DumpError, match="lacks TRIGGER on database other"):
            pair.take(tmp_path)
        assert pair.take(tmp_path, "lab").databases[0].objects == ("trigger `t`",)
        sql(pair, "GRANT SELECT ON lab.* TO dumps")  # The server uses only the most specific line.
        with pytest.raises(DumpError, match="lacks TRIGGER on database lab"):
            pair.take(tmp_path, "lab")
    finally:
        sql(
            pair,
            f"GRANT TRIGGER ON *.* TO {account}; SET DEFAULT ROLE NONE FOR {account};"
            "DROP ROLE dumps; DROP DATABASE other",
        )


@pytest.mark.parametrize(
    ("pair", "options"),
    [("postgresql", ""), ("mariadb", "ENGINE=MyISAM"), ("mariadb", "ENGINE=InnoDB")],
    indirect=["pair"],
)
def test_scratch_table_may_change_during_the_dump(
    pair: Pair, tmp_path: Path, options: str
) -> None:
    sql(pair, f"CREATE TABLE temporary_2 (id int) {options}")
    refill = "TRUNCATE temporary_2; INSERT INTO temporary_2 VALUES (1), (2)"
    with before_the_dump_program(pair, tmp_path, refill, once=False):
        dump = pair.take(tmp_path, "lab", scratch=("temporary*", "other.patient"))

    assert ["temporary_2" in one for one in dump.unchecked] == [True]
    assert restored(pair, tmp_path, dump, "SELECT count(*) FROM patient") == "1000"


@MARIADB
def test_stale_views_are_flaws_and_the_rest_is_restored(pair: Pair, tmp_path: Path) -> None:
    sql(
        pair,
        "CREATE TABLE old (a int); CREATE VIEW `v.1` AS SELECT * FROM old;"
        "CREATE VIEW w AS SELECT * FROM `v.1`; DROP TABLE old;"
        "CREATE VIEW good AS SELECT * FROM patient",
    )

    dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))
    steps.restore(pair.test, tmp_path, dump)

    assert [one.partition(" is not in the dump")[0] for one in dump.flaws] == [
        "View `lab`.`v.1`",
        "View `lab`.`w`",
    ]
    assert (dump.is_verified, dump.is_restorable) == (False, True)
    assert pair.test.server.sql("SELECT count(*) FROM lab.good") == "1000"


@MARIADB
def test_busy_table_is_named_and_its_changed_values_are_found(pair: Pair, tmp_path: Path) -> None:
    sql(
        pair,
        "SET sql_mode = ''; CREATE TABLE result (note text CHARSET ascii, fine text CHARSET ucs2,"
        " a enum('', 'x'), b enum('', 'x'), c enum('x'));"
        "INSERT INTO result VALUES (_binary x'b5672f644c', 'g/dL', 'invalid', '', 'invalid')",
    )
    with before_the_dump_program(pair, tmp_path, "INSERT INTO result () VALUES ()"):
        dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))

    assert dump.only_counted == ("lab.`result`",)
    assert dump.problem.startswith("Column `note` of table `lab`.`result` has bytes that are")
    assert len(dump.flaws) == 1
    (note,) = dump.databases[0].notes
    assert note.startswith("Column `a` of table `lab`.`result` has the invalid ENUM value 0.")


@POSTGRESQL
def test_failed_read_withdraws_the_word_until_a_test_passes(pair: Pair, tmp_path: Path) -> None:
    folder = site.folder_in(tmp_path)

    def test() -> None:
        (stored,) = site.dumps_in(tmp_path)
        result = steps.verified(pair, tmp_path, stored).test
        assert result is not None
        asyncio.run(folder.note_test(stored, result))

    dump = pair.take(tmp_path, "lab")
    test()
    assert pair.verify(tmp_path, dump, site.OTHER_KEY) != ""
    assert site.dumps_in(tmp_path)[0].is_verified

    (file,) = tmp_path.rglob("lab.*.age")
    good = file.read_bytes()
    file.write_bytes(good[:-1] + bytes([good[-1] ^ 1]))
    with pytest.raises(DumpError, match="can't be decrypted"):
        steps.restore(pair.test, tmp_path, dump)
    assert not site.dumps_in(tmp_path)[0].is_restorable

    file.write_bytes(good)
    test()
    assert site.dumps_in(tmp_path)[0].is_verified


@POSTGRESQL
def test_dump_of_an_emptied_database_is_small(pair: Pair, tmp_path: Path) -> None:
    folder, first = site.folder_in(tmp_path), pair.take(tmp_path, "lab")
    earlier = replace(first, began_at=first.began_at - timedelta(days=1))
    asyncio.run(folder.finish(folder.path_of(first), earlier))
    sql(pair, "TRUNCATE patient")

    dump = pair.take(tmp_path, "lab")

    assert dump.small == "Database lab has 0 rows in the dump instead of 1,000."
