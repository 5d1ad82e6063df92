"""A database with half the rows or half the size is small, until that is the usual size."""

from dataclasses import replace

import pytest

from qlop.features.dumps.plan.small import accepted, by_database, judged
from qlop.features.dumps.run.archive import kept
from qlop.model.archives.retention import Retention
from qlop.model.features.dumps import StoredDump
from tests.features.dumps.test_archive import BAD, FILE, dump


def sized(days_ago: int, rows: int, size: int = 4000, name: str = "lis") -> StoredDump:
    database = replace(
        dump(0).databases[0], name=name, rows={"p": (rows, rows)}, file=replace(FILE, size=size)
    )
    return replace(dump(days_ago), databases=(database,))


HALF = "Database lis has 1,000 rows in the dump instead of 2,000."
SMALL = replace(sized(1, 1000), small=HALF)


@pytest.mark.parametrize(
    ("new", "earlier", "text"),
    [
        (sized(0, 0), [], ""),
        (sized(0, 1001), [sized(1, 2000)], ""),
        (sized(0, 0), [sized(1, 9)], ""),
        (sized(0, 1000), [sized(1, 2000)], HALF),
        (sized(0, 1000), [sized(30, 2000)], HALF),
        (sized(0, 1000), [sized(7, 2000), SMALL], HALF),
        (sized(0, 1000), [sized(8, 2000), SMALL], ""),
        (sized(0, 1000), [sized(2, 2000), replace(sized(1, 1100), test=BAD)], HALF),
        (sized(0, 50, name="other"), [sized(1, 50)], "Database lis has 0 rows in the dump instead of 50."),
        (sized(0, 50, 2**20), [sized(1, 50, 2**22)], "Database lis has 1.00 MiB in the dump instead of 4.00 MiB."),
    ],
)  # fmt: skip
def test_dump_is_compared_with_the_last_usual_one(
    new: StoredDump, earlier: list[StoredDump], text: str
) -> None:
    assert judged(new, earlier).small == text


def test_rows_of_a_new_scratch_table_are_not_missed() -> None:
    database = replace(sized(0, 0).databases[0], rows={}, unchecked=("p",))

    assert judged(replace(dump(0), databases=(database,)), [sized(1, 2000)]).small == ""


def history(*days: dict[str, int]) -> list[StoredDump]:
    """Return a judged dump for each day. Databases with as many rows have the same rows."""
    dumps: list[StoredDump] = []
    for number, rows in enumerate(days):
        databases = tuple(
            replace(sized(0, count, name=name).databases[0], checksums={"p": str(count)})
            for name, count in rows.items()
        )
        dumps.append(judged(replace(dump(len(days) - 1 - number), databases=databases), dumps))
    return dumps


@pytest.mark.parametrize(
    ("days", "names"),
    [
        pytest.param([{"a": 90, "b": 20}, {"a": 99}], ["b"], id="dropped"),
        pytest.param([{"a": 90, "b": 20}, {"a": 200, "b": 1}, {"a": 95, "b": 1}], ["a", "b"], id="each-has-its-usual-size"),
        pytest.param([{"a": 90}, {"a": 95, "b": 90}, {"a": 97, "b": 90}, {"a": 99}], [], id="copy"),
        pytest.param([{"a": 90}, {"a": 95, "b": 90}, {"b": 90}], ["a"], id="original"),
        pytest.param([{"a": 90}, {"a": 90, "b": 90}, {"a": 90, "b": 91}, {"a": 90}], ["b"], id="copy-in-use"),
        pytest.param([{"a": 90, "b": 90}, {"a": 90, "b": 90}, {"a": 90}], ["b"], id="twins"),
    ],
)  # fmt: skip
def test_each_database_is_judged_alone(days: list[dict[str, int]], names: list[str]) -> None:
    assert [*history(*days)[-1].shrunk] == names


def test_database_that_the_manifest_no_longer_names_is_not_missed() -> None:
    assert judged(sized(0, 50, name="other"), [sized(1, 50)], has_all=False).small == ""


@pytest.mark.parametrize("test", [dump(0).test, BAD])
def test_accepted_size_is_the_usual_one_of_that_database(test) -> None:
    first, second = history({"a": 90, "b": 80}, {"a": 30, "b": 20})
    earlier = [first, accepted(replace(second, test=test), ["a"])]

    assert earlier[-1].small == "Database b has 20 rows in the dump instead of 80."
    assert [*judged(second, earlier).shrunk] == ["b"]


def test_last_usual_dump_of_each_database_is_kept() -> None:
    dumps = history({"a": 90, "b": 80}, {"a": 1, "b": 85}, {"a": 1, "b": 2}, {"a": 1, "b": 2})

    assert kept(dumps, Retention(last=1), "UTC") == {dumps[one].began_at for one in (0, 1, 3)}


def test_small_dump_of_an_older_version_gets_its_small_databases() -> None:
    first, second = history({"a": 90, "b": 80}, {"a": 95})
    old = replace(second, small_databases={})

    assert [*by_database([first, old])[-1].shrunk] == ["b"]
    assert [*by_database([old])[-1].shrunk] == ["a"]


@pytest.mark.parametrize("copy", ["`p_qlop_20260301_0215`", "public.p_qlop_20260301_0215_2"])
def test_copy_of_a_table_neither_causes_nor_hides_a_small_dump(copy: str) -> None:
    def with_copy(found: StoredDump) -> StoredDump:
        [one] = found.databases
        return replace(found, databases=(replace(one, rows={**one.rows, copy: (2000, 2000)}),))

    assert judged(sized(0, 2000, 2**20), [with_copy(sized(1, 2000, 2**21))]).small == ""
    assert judged(with_copy(sized(0, 1000)), [sized(1, 2000)]).small == HALF
