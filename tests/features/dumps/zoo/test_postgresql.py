"""A restored PostgreSQL has the contents, definitions and privileges of the dumped one."""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.features.dumps.run.database_server import Purpose
from qlop.features.dumps.run.failure import DumpError
from tests.features.dumps import servers, site
from tests.features.dumps.servers import USER, Server
from tests.features.dumps.site import Pair
from tests.features.dumps.zoo import steps

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(120),
]

VISIT = "WITH v AS (INSERT INTO visits DEFAULT VALUES RETURNING id) INSERT INTO payments TABLE v;"
SETTINGS = """
SELECT datdba::regrole, ARRAY(SELECT unnest(datacl)::text ORDER BY 1), datconnlimit,
shobj_description(oid, 'pg_database'), setrole::regrole,
setconfig FROM pg_database JOIN pg_db_role_setting ON setdatabase = oid
WHERE datname = current_database() ORDER BY setrole
"""


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    with site.pair(servers.postgresql, tmp_path_factory.mktemp("zoo")) as found:
        yield found


def folder_for_tablespace(server: Server) -> Path:
    folder = server.folder / "archive"
    folder.mkdir()
    shutil.chown(folder, server.folder.owner())
    return folder


def test_zoo_is_verified_and_restored_while_it_is_written_to(pair: Pair, tmp_path: Path) -> None:
    source, test = pair.source.server, pair.test.server
    variables = f"\\set dumper {USER}\n\\set archive {folder_for_tablespace(source)}\n"
    source.sql(variables + (steps.HERE / "postgresql.sql").read_text())
    with steps.running(source, VISIT * 50):
        dump = pair.take(tmp_path, "his_main")
    assert dump.databases[0].checksums.keys() == dump.databases[0].rows.keys()

    untouched = steps.accounts(test), test.sql("SELECT datname FROM pg_database")
    dump = steps.verified(pair, tmp_path, dump)
    assert steps.problem(dump) == ""
    assert (steps.accounts(test), test.sql("SELECT datname FROM pg_database")) == untouched

    # Both servers are on one machine, so the folder of the tablespace is in use.
    with pytest.raises(DumpError, match=r'ERROR:  directory ".*" already in use as a tablespace'):
        steps.restore(pair.test, tmp_path, dump, accounts=True)
    steps.restore(pair.test, tmp_path, dump, {"his_main": 'a "copy"'})
    assert test.sql(SETTINGS, 'a "copy"') == source.sql(SETTINGS, "his_main")
    assert test.sql("SELECT count(*) FROM audit", 'a "copy"') == "2"

    test.sql(f"CREATE TABLESPACE archive LOCATION '{folder_for_tablespace(test)}'")
    test.sql("CREATE DATABASE his_main")
    steps.restore(pair.test, tmp_path, dump, accounts=True, replace=True)
    assert steps.databases(test) == steps.databases(source)
    assert steps.accounts(test) == steps.accounts(source)
    assert test.sql(steps.UNPAID, "his_main") == "t|0"

    test.sql("DELETE FROM audit; ALTER ROLE app PASSWORD 'newer'", "his_main")
    live = steps.databases(test), steps.accounts(test)
    assert steps.problem(steps.verified(pair, tmp_path, dump)) == ""
    assert (steps.databases(test), steps.accounts(test)) == live


@pytest.fixture
def lab(pair: Pair) -> Iterator[Server]:
    """A small database."""
    pair.source.server.sql("CREATE DATABASE lab")
    pair.source.server.sql("CREATE TABLE results AS SELECT 'negative' a", "lab")
    yield pair.source.server
    pair.source.server.sql("DROP DATABASE lab WITH (FORCE)")


@pytest.mark.usefixtures("lab")
def test_dump_with_another_value_is_not_verified(pair: Pair, tmp_path: Path) -> None:
    with steps.program(pair.source, "pg_dump", '$real "$@" | sed s/negative/positive/'):
        dump = steps.verified(pair, tmp_path, pair.take(tmp_path, "lab"))

    assert steps.problem(dump).endswith(
        "table public.results has other values than the dumped server had."
    )


HASHED = """
CREATE TYPE ward AS ENUM ('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l');
CREATE TABLE beds (ward ward, state text) PARTITION BY HASH (ward);
CREATE TABLE beds_0 PARTITION OF beds FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE beds_1 PARTITION OF beds FOR VALUES WITH (MODULUS 2, REMAINDER 1) PARTITION BY LIST (state);
CREATE TABLE beds_used PARTITION OF beds_1 FOR VALUES IN ('used');
CREATE TABLE beds_other PARTITION OF beds_1 DEFAULT;
INSERT INTO beds SELECT unnest(enum_range(NULL::ward)), 'vacant';
CREATE TABLE rounds (wards ward[]) PARTITION BY HASH (wards);
CREATE TABLE rounds_0 PARTITION OF rounds FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE rounds_1 PARTITION OF rounds FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO rounds SELECT ARRAY[ward] FROM beds;
"""


def test_partitions_by_hash_are_compared_together(pair: Pair, lab: Server, tmp_path: Path) -> None:
    lab.sql(HASHED, "lab")
    assert pair.verify(tmp_path, pair.take(tmp_path, "lab")) == ""

    (other := tmp_path / "other").mkdir()
    with steps.program(pair.source, "pg_dump", '$real "$@" | sed 0,/vacant/s//broken/'):
        assert "public.beds has other values" in pair.verify(other, pair.take(other, "lab"))


KINDS = """
CREATE TABLE kinds AS SELECT true a, 1::int2 b, 2 c, 3::int8 d, 4::real e, 5::float8 f, 6.0 g,
'x'::bytea h, md5('')::uuid i, date '2026-12-19' j, time '02:15' k, timestamp '2026-12-19' l,
timestamptz '2026-12-19 02:15Z' m, 'text' n;
SELECT lo_from_bytea(7, 'scan'); GRANT SELECT ON LARGE OBJECT 7 TO PUBLIC
"""
STORED_CHECKSUMS = {
    "by row": {
        "public.kinds": "7789179744643664902",
        "public.results": "8172518268311273314",
        "pg_catalog.pg_largeobject_metadata": "7552937193992229778",
    },
    "by column": {
        "public.kinds": "2:5129342627783298594",
        "public.results": "2:-3981663267546037126",
        "pg_catalog.pg_largeobject_metadata": "2:-7386747593374074162",
    },
}


@pytest.mark.parametrize("kind", STORED_CHECKSUMS)
def test_stored_checksums_still_verify(pair: Pair, lab: Server, tmp_path: Path, kind: str) -> None:
    lab.sql(KINDS, "lab")
    dump = pair.take(tmp_path, "lab")
    stored = replace(dump.databases[0], checksums=STORED_CHECKSUMS[kind])

    assert pair.verify(tmp_path, replace(dump, databases=(stored,))) == ""


def test_different_rows_have_different_checksums(pair: Pair, lab: Server, tmp_path: Path) -> None:
    rows = [
        *("(1, 'a'), (2, 'b'), (3, 'c')", "(1, 'b'), (2, 'a'), (3, 'c')"),
        *("(1, 'c'), (2, 'b'), (3, 'a')", "(1, 'a'), (2, 'c'), (3, 'b')"),
        *("(5.5, 1)", "(-5.5, 1)", "(1, 2)", "(2, 1)", "(1, 1)", "(2, 2)"),
        *("(0::real, NULL::real)", "(NULL::real, 0::real)"),
        *("('infinity'::timestamptz, 1)", "('-infinity'::timestamptz, 1)"),
        *(f"({'1, ' * 1599}{last})" for last in (1, 2)),
    ]
    lab.sql("".join(f"CREATE TABLE t{n} AS VALUES {one};" for n, one in enumerate(rows)), "lab")

    checksums = pair.take(tmp_path, "lab").databases[0].checksums

    assert len({checksums[f"public.t{n}"] for n in range(len(rows))}) == len(rows)


@pytest.mark.usefixtures("lab")
def test_guest_without_stdbuf_is_dumped(pair: Pair, tmp_path: Path) -> None:
    with steps.program(pair.source, "stdbuf", "exit 127"):
        dump = pair.take(tmp_path, "lab")

    assert pair.verify(tmp_path, dump) == ""


@pytest.mark.usefixtures("lab")
def test_missing_program_is_named(pair: Pair, tmp_path: Path) -> None:
    without = '[ "$2" = true ] || PATH=/nowhere exec -a stdbuf $real "$@"'
    with (
        steps.program(pair.source, "stdbuf", without),
        pytest.raises(DumpError, match=r"not installed in the guest: .*pg_dump"),
    ):
        pair.take(tmp_path, "lab")


def test_table_with_hidden_rows_stops_the_dump(pair: Pair, lab: Server, tmp_path: Path) -> None:
    lab.sql(
        f'ALTER TABLE results ENABLE ROW LEVEL SECURITY; ALTER ROLE "{USER}" NOBYPASSRLS', "lab"
    )

    with pytest.raises(DumpError, match=r"public.results .* row-level security policy"):
        pair.take(tmp_path, "lab")


def test_account_that_may_not_create_accounts_is_an_error(pair: Pair) -> None:
    with pytest.raises(DumpError, match="psql failed: ERROR:  permission denied to create role"):
        pair.source.using(lambda server: server.create_accounts("CREATE ROLE new;", Purpose.USE))
