"""What a server says about itself and about a database that it has dumped."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """The version of a server, and the databases of its users."""

    version: str
    databases: tuple[str, ...]
    own_account: str = ""
    """The account that dumps, if ``dump_accounts`` needs to know it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DumpedDatabase:
    """Facts about a dumped database.

    The number of rows in the dump of each table is between two counts, which are the same where
    the server can count exactly what it dumps. ``properties`` are needed to create it again.
    """

    rows: Mapping[str, tuple[int, int]]
    properties: str
    checksums: Mapping[str, str]
    comment: str = ""
    flaws: tuple[str, ...] = ()
    objects: frozenset[str] = frozenset()
    unchecked: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()


def is_scratch(patterns: Sequence[str], owner: str, table: str) -> bool:
    """Return whether a pattern names a table, with or without its database or schema ``owner``."""
    return any(
        re.fullmatch(
            re.escape(one).replace(r"\*", ".*"), f"{owner}.{table}" if "." in one else table
        )
        for one in patterns
    )
