"""Decide for each database of a new dump whether it is unusually small, as if it was emptied."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.features.dumps.plan import table_names
from qlop.model.features.dumps import StoredDatabase, StoredDump
from qlop.model.units import rounded_size

USUAL_AFTER: Final = timedelta(days=7)
"""After this time without a larger dump, the small size is the usual one."""
_FEW_ROWS: Final = 10
_FEW_BYTES: Final = 16 * 1024


def judged(dump: StoredDump, earlier: Sequence[StoredDump], *, has_all: bool = True) -> StoredDump:
    """Return a new dump with its copies and its small databases.

    Without ``has_all``, the manifest names the databases, so a person has left the others out.
    """
    databases = tuple(replace(one, is_copy=_is_copy(one, earlier)) for one in dump.databases)
    expected_from = earlier if has_all else [dump]
    names: set[str] = set()
    for stored in expected_from:
        names.update(database.name for database in stored.databases)
    found = {name: text for name in sorted(names) if (text := _shrinkage(name, dump, earlier))}
    return _with_small(replace(dump, databases=databases), found)


def by_database(dumps: Sequence[StoredDump]) -> tuple[StoredDump, ...]:
    """Return the dumps, with the small databases of those that an older version judged as a whole."""
    found: list[StoredDump] = []
    for one in dumps:
        again = judged(one, found) if one.small and not one.small_databases else one
        found.append(again if again.small else one)
    return tuple(found)


def accepted(dump: StoredDump, names: Collection[str]) -> StoredDump:
    """Return a dump in which these databases have their usual size, also for later dumps."""
    rest = {name: text for name, text in dump.shrunk.items() if name not in names}
    return _with_small(replace(dump, accepted=(*dump.accepted, *names)), rest)


def _with_small(dump: StoredDump, found: Mapping[str, str]) -> StoredDump:
    return replace(dump, small=" ".join(dict.fromkeys(found.values())), small_databases=found)


def _shrinkage(name: str, dump: StoredDump, earlier: Sequence[StoredDump]) -> str:
    """Return how a database has shrunk to half or less of its last usual size, empty if it has not."""
    usual = [one for one in earlier if name not in one.shrunk]
    if not usual:
        return ""
    before = ([one for one in usual if one.was_restored or name in one.accepted] or usual)[-1]
    old, new = before.database(name), dump.database(name)
    if old is None or old.is_copy:
        return ""
    if name in earlier[-1].shrunk and dump.began_at - before.began_at > USUAL_AFTER:
        return ""
    unchecked = new.unchecked if new is not None else ()
    had = sum(low for table, (low, _) in _own(old).items() if table not in unchecked)
    has = _rows(new) if new is not None else 0
    if had >= _FEW_ROWS and 2 * has <= had:
        return f"Database {name} has {has:,} rows in the dump instead of {had:,}."
    size = new.file.size if new is not None else 0
    # The share of a dropped copy in the old file is unknown.
    had_copy = new is not None and any(map(table_names.is_copy, old.rows.keys() - new.rows.keys()))
    if not had_copy and old.file.size >= _FEW_BYTES and 2 * size <= old.file.size:
        sizes = f"{rounded_size(size)} in the dump instead of {rounded_size(old.file.size)}"
        return f"Database {name} has {sizes}."
    return ""


def _is_copy(database: StoredDatabase, earlier: Sequence[StoredDump]) -> bool:
    """Return whether a database began with the tables of another one in a dump, and has not grown."""
    if earlier and (last := earlier[-1].database(database.name)):
        return last.is_copy and _rows(database) <= _rows(last)
    return bool(_rows(database)) and any(
        other.name != database.name
        and all(_has_table(other, database, table) for table in database.rows)
        for one in earlier
        for other in one.databases
    )


def _has_table(original: StoredDatabase, copy: StoredDatabase, table: str) -> bool:
    if table not in original.rows:
        return table in original.unchecked
    if table in original.checksums:
        return original.checksums[table] == copy.checksums.get(table)
    return original.rows[table][0] <= copy.rows[table][0] <= original.rows[table][1]


def _rows(database: StoredDatabase) -> int:
    return sum(high for _, high in _own(database).values())


def _own(database: StoredDatabase) -> dict[str, tuple[int, int]]:
    """Return the rows of each table, without the copies of ``restore-dump --table``."""
    return {name: rows for name, rows in database.rows.items() if not table_names.is_copy(name)}
