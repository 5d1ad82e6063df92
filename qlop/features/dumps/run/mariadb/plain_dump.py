"""Dump a database with the mysqldump of any version, and count the rows in its snapshot.

No connection can share the snapshot of mysqldump. So the guest counts the rows that mysqldump prints,
and the number must be within the limits that ``Dumper`` finds in the snapshots around it. A lower one
means that a table was emptied, or that mysqldump has left rows out.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, override

from qlop.features.dumps.run.database_server import (
    DumpedDatabase,
    Store,
    checked,
    exchange,
    feed_of,
)
from qlop.features.dumps.run.failure import ChangedError
from qlop.features.dumps.run.mariadb.mariadb_dump import COMPRESS, OPTIONS, Dumper, Seen
from qlop.features.dumps.run.mariadb.mariadb_tables import Table

_ROWS: Final = r"""
/^DELIMITER ;;$/,/^DELIMITER ;$/d
/^CREATE TABLE `/,/;$/d
/^-- Dumping data for table /{s//\n/p; d}
/^(INSERT INTO `|\()/!d
s/^INSERT INTO (`[^`]*`)+ (\(((`[^`]*`)+(, )?)+\) )?VALUES/ /
p
"""
"""A program for sed: an empty line, the name of a table, and its lines of rows."""
_COUNT: Final = r"""
$0 == "" { getline table; next }
{
    text = substr($0, 1 + is_escaped); gsub(/\\./, "", text); is_escaped = sub(/\\$/, "", text)
    parts = split(text " ", part, "'")
    for (at = 1 + is_in_text; at <= parts; at += 2) rows[table] += gsub(/\(/, "", part[at])
    is_in_text = (is_in_text + parts - 1) % 2
}
END { for (table in rows) printf "%.0f %s\n", rows[table], table }
"""
"""A program for awk. Each parenthesis outside a text begins a row.

Lines are folded first, also within a text, because mawk needs minutes for one very long line.
"""


@dataclass(frozen=True, kw_only=True)
class PlainDumper(Dumper):
    """Dumps a database with the mysqldump of any version.

    ``program`` has its own options. ``counts`` is a free file in the guest.
    """

    program: Sequence[str]
    counts: str

    @override
    async def dump(self, store: Store) -> DumpedDatabase:
        dumped = await super().dump(store)
        result = await exchange(self.shell, 'cat -- "$1"', self.counts, feed=feed_of(""))
        lines = (line.partition(" ") for line in checked("cat", result).split("\n")[:-1])
        counted = {table: int(rows) for rows, _, table in lines}
        for table, (low, high) in dumped.rows.items():
            if not low <= counted.setdefault(table, 0) <= high:
                raise ChangedError(
                    f"{self.program[0]} has written {counted[table]:,} rows of table {table}, but"
                    f" the server had {low if counted[table] < low else high:,}. If the table was not"
                    " changed, check the options for mysqldump in my.cnf."
                )
        rows = {table: (counted[table], counted[table]) for table in dumped.rows}
        return replace(dumped, rows=rows, checksums={}, objects=frozenset(), comment="")

    @override
    def _command(self, options: Sequence[str], without_rows: Sequence[str]) -> Sequence[str]:
        """Return the script. Only a second run of mysqldump can print tables without their rows."""
        program = (*self.program, *OPTIONS)
        ignored = [f"--ignore-table={self.database}.{one}" for one in without_rows]
        dump = shlex.join([*program, *options, *ignored, "--", self.database])
        if without_rows:
            empty = ("--no-data", "--skip-routines", "--skip-events", "--", self.database)
            dump += f" && {shlex.join([*program, *empty, *without_rows])}"
        count = f"sed -nE {shlex.quote(_ROWS)} | fold -bw 65536 | awk {shlex.quote(_COUNT)}"
        script = (
            "set -o pipefail; exec 4>&1;"
            f" {{ {{ {dump}; }} | tee /dev/fd/3 | {COMPRESS} >&4; }} 3>&1 |"
            f" (export LC_ALL=C; {count}) >{shlex.quote(self.counts)}"
        )
        return (script, self.program[0])

    @override
    async def _dump(
        self, store: Store, tables: Sequence[Table], command: Sequence[str], *, history: bool
    ) -> tuple[list[Seen], list[Table]]:
        """Store the dump, and spare the server the checksums."""
        counted = [replace(one, columns=()) for one in tables]
        return await super()._dump(store, counted, command, history=history)

    @override
    async def _last_writes(self) -> tuple[int, Mapping[str, int]]:
        """Take each table as being in use. Not each server knows the time of the last write."""
        return 0, {}
