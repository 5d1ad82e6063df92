"""Decide whether a new dump is unusually small, as that of a database that was emptied."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from qlop.model.features.dumps import StoredDump
from qlop.model.units import rounded_size

USUAL_AFTER: Final = timedelta(days=7)
"""After this time without a larger dump, the small size is the usual one."""
_FEW_ROWS: Final = 10


def small(dump: StoredDump, earlier: Sequence[StoredDump]) -> str:
    """Return what has shrunk to half or less since the last dump of the usual size, if anything."""
    usual = [one for one in earlier if not one.small]
    if not usual:
        return ""
    before = ([one for one in usual if one.was_restored] or usual)[-1]
    if earlier[-1].small and dump.began_at - before.began_at > USUAL_AFTER:
        return ""
    databases = {one.name: one for one in dump.databases}
    for old in before.databases:
        new = databases.get(old.name)
        unchecked = new.unchecked if new is not None else ()
        had = sum(low for table, (low, _) in old.rows.items() if table not in unchecked)
        has = sum(high for _, high in new.rows.values()) if new is not None else 0
        if had >= _FEW_ROWS and 2 * has <= had:
            return f"Database {old.name} has {has:,} rows in the dump instead of {had:,}."
    if 2 * dump.size <= before.size:
        return f"The dump has {rounded_size(dump.size)} instead of {rounded_size(before.size)}."
    return ""
