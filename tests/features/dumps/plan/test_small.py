"""A dump with half the rows or half the size is small, until that is the usual size."""

from dataclasses import replace

import pytest

from qlop.features.dumps.plan.small import small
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
        (sized(0, 50, 2**20), [sized(1, 50, 2**22)], "The dump has 1.00 MiB instead of 4.00 MiB."),
    ],
)  # fmt: skip
def test_dump_is_compared_with_the_last_usual_one(
    new: StoredDump, earlier: list[StoredDump], text: str
) -> None:
    assert small(new, earlier) == text


def test_rows_of_a_new_scratch_table_are_not_missed() -> None:
    database = replace(sized(0, 0).databases[0], rows={}, unchecked=("p",))

    assert small(replace(dump(0), databases=(database,)), [sized(1, 2000)]) == ""
