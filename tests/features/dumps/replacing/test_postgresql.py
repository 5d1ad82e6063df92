"""A restore copes with the roles, names, subscriptions and tablespaces of PostgreSQL."""

import asyncio
import os
import signal
import subprocess
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.features.dumps.run import process, swap
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.load_record import LoadRecord
from qlop.features.dumps.run.postgresql.postgresql_scripts import own_name
from qlop.features.dumps.run.postgresql.server import database_options
from tests.e2e.served import wait_until
from tests.features.dumps import site
from tests.features.dumps.replacing.ward import (
    Ward,
    beside,
    clients,
    numbers,
    other_disk,
    own_dump,
    taken,
)
from tests.features.dumps.servers import USER
from tests.features.dumps.site import Pair, folder_in
from tests.features.dumps.test_worker import worker
from tests.features.dumps.zoo import steps

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(300),
]


@pytest.fixture(scope="module")
def engine() -> str:
    return "postgresql"


def test_postgresql_gets_the_roles_and_settings_that_the_load_needs(ward: Ward) -> None:
    note = ward.restore()

    assert "created without login: report." in note
    assert ward.live.sql(
        "TABLE here; SELECT extowner::regrole FROM pg_extension WHERE extname = 'citext';"
        "SELECT rolname, rolcanlogin FROM pg_roles WHERE rolname IN ('report', 'unrelated')",
        "ward",
    ).split() == ["a", "admin", "report|f"]


def test_database_postgres_can_be_replaced(ward: Ward) -> None:
    ward.restore(name="postgres")

    assert numbers(ward.live, "postgres") == {1}
    ward.live.sql("DROP OWNED BY report")


def test_rules_of_a_collation_are_restored() -> None:
    row = """{"encoding": 6, "datcollate": "C", "datctype": "C", "datlocprovider": "i",
    "daticulocale": "id", "daticurules": "&a < 'g'"}"""

    assert database_options(row)[-1] == "ICU_RULES '&a < ''g'''"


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


def test_replication_slot_is_named_with_its_remedy(ward: Ward) -> None:
    ward.live.sql("SELECT pg_create_logical_replication_slot('s', 'pgoutput')", "ward")
    with pytest.raises(DumpError, match="no database was changed") as refusal:
        ward.restore()
    ward.live.sql(str(refusal.value).rpartition(": ")[2])
    assert ward.live.sql("TABLE pg_replication_slots") == ""


def test_client_of_the_loaded_database_is_no_obstacle(ward: Ward) -> None:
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


def test_read_only_server_gives_the_name_back_after_a_crash(named: Ward) -> None:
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


def test_view_without_its_source_stops_no_table(ward: Ward, tmp_path: Path) -> None:
    script = "CREATE ROLE gone; CREATE MATERIALIZED VIEW m AS SELECT pg_has_role('gone', 'USAGE')"
    own = taken(ward, tmp_path, script)
    ward.live.sql("DROP ROLE gone; DELETE FROM reg", "ward")
    with pytest.raises(DumpError, match=r"run in it: REFRESH MATERIALIZED VIEW public\.m;"):
        own.restore()
    assert numbers(ward.live) == {2}


def test_pg_cron_needs_the_name_of_its_database() -> None:
    line = b"CREATE EXTENSION IF NOT EXISTS pg_cron WITH SCHEMA public;"
    assert not subprocess.run(["grep", "-qE", own_name("a")], input=line, check=False).returncode
