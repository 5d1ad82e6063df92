"""Compare a restored database with what the dumped server had."""

from collections import Counter
from collections.abc import Mapping

from qlop.features.dumps.run.database_server import DatabaseServer, Load
from qlop.features.dumps.run.failure import DumpError
from qlop.model.features.dumps import StoredDatabase


async def compare_objects(server: DatabaseServer, database: StoredDatabase, load: Load) -> None:
    """Raise an error if the finished database lacks a trigger, routine, view or event."""
    absent = {*database.objects} - await server.objects(load.name) if database.objects else set()
    if absent and (missing := sorted(absent - await server.expiring(load))):
        more = f", and {len(missing) - 1} more" if missing[1:] else ""
        raise DumpError(f"{missing[0]} is missing{more}.")


async def compare_rows(
    server: DatabaseServer, database: StoredDatabase, name: str, *, checksums: bool
) -> None:
    """Raise the first difference. Another major version may write values as another text."""
    found = await server.contents(name, like=database.checksums)
    rows, expected = Counter[str](), dict[str, tuple[int, int]]()
    whole = {table: one.part_of or table for table, one in found.items()}
    for table in found.keys() - database.unchecked:
        rows[whole[table]] += found[table].rows
    for table, (low, high) in database.rows.items():
        least, most = expected.get(whole.get(table, table), (0, 0))
        expected[whole.get(table, table)] = least + low, most + high
    if problem := difference(expected, rows):
        raise DumpError(problem)
    gaps = Counter[str]()
    for table, checksum in database.checksums.items() if checksums else ():
        one = found[table]
        gaps[whole[table]] += (
            _sum(one.checksum) - _sum(checksum) if one.part_of else one.checksum != checksum
        )
    for table in filter(gaps.get, gaps):
        raise DumpError(f"table {table} has other values than the dumped server had.")


def _sum(checksum: str) -> int:
    """Return the sum of the hashes of the rows in a partition."""
    return int(checksum.rpartition(":")[2] or 0)


def difference(expected: Mapping[str, tuple[int, int]], found: Mapping[str, int]) -> str:
    """Return the first difference in the rows of restored and dumped tables, empty if there is none."""
    if missing := sorted(expected.keys() - found.keys()):
        return f"table {missing[0]} is missing."
    for table, count in sorted(found.items()):
        low, high = expected.get(table, (0, 0))
        if not low <= count <= high:
            wanted = f"{low:,}" if low == high else f"{low:,} to {high:,}"
            return f"table {table} has {count:,} rows instead of {wanted}."
    return ""
