"""Find the table that a person names, and recognize the copies that ``restore-dump --table`` makes."""

import difflib
import re
from collections.abc import Collection, Iterable
from typing import Final

from qlop.model.messages.text import first_names

COPY_MARK: Final = "_qlop_"
_COPY: Final = re.compile(rf'{COPY_MARK}\d{{8}}_\d{{4}}(_\d+)?["`]?$')
_PART: Final = re.compile(r'`((?:[^`]|``)*)`|"((?:[^"]|"")*)"|([^.]+)')
_LISTED_MAX: Final = 20


def is_copy(table: str) -> bool:
    """Return whether a table, quoted for SQL, is a copy from a dump."""
    return _COPY.search(table) is not None


def parts(table: str) -> list[str]:
    """Return the schema, if there is one, and the name of a table that is quoted for SQL."""
    found = _PART.findall(table)
    return [
        ticked.replace("``", "`") + quoted.replace('""', '"') + bare
        for ticked, quoted, bare in found
    ]


def plain(table: str) -> str:
    """Return the name of a table without quotes."""
    return ".".join(parts(table))


def matching(typed: str, tables: Collection[str]) -> list[str]:
    """Return the tables that a person can mean. Quotes are optional, and so is the schema."""
    if typed in tables:
        return [typed]
    whole = [one for one in tables if plain(one) == typed]
    return sorted(whole or (one for one in tables if parts(one)[-1] == typed))


def listed(typed: str, tables: Iterable[str]) -> str:
    """Return names of tables for a message, first those that are most like the typed one."""

    def likeness(table: str) -> float:
        return difflib.SequenceMatcher(None, typed.lower(), parts(table)[-1].lower()).ratio()

    ordered = sorted(sorted(tables), key=likeness, reverse=True)
    return first_names([plain(one) for one in ordered], _LISTED_MAX) or "none"
