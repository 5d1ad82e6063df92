"""Check the privileges of the account that dumps MariaDB.

The server hides databases, tables and triggers from an account without privileges on them.
mariadb-dump then leaves them out, and succeeds.
"""

import re
from collections.abc import Sequence
from typing import Final

from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.mariadb.mariadb_tables import quoted

NEEDED: Final = ("SELECT", "SHOW VIEW", "TRIGGER", "EVENT")
_GRANT: Final = re.compile(r"GRANT ([A-Z_, ]+) ON (?:\*|`((?:[^`]|``)+)`)\.\* TO (\S+)")
_WILDCARDS: Final = {"%": ".*", "_": "."}


def check_grants(
    grants: Sequence[str], account: str, databases: Sequence[str], *, are_all: bool
) -> None:
    """Check that the lines of ``SHOW GRANTS`` allow a complete dump of ``databases``.

    Raises:
        DumpError: with the statement that grants what is missing.
    """
    found = [match for line in grants if (match := _GRANT.match(line))]
    # Routines and accounts are in the database mysql. No database has the empty name.
    wanted = [*((one, NEEDED) for one in databases), ("mysql", NEEDED[:1])]
    for database, needed in [("", NEEDED[:1])] * are_all + wanted:
        missing = ", ".join(one for one in needed if not _is_granted(found, one, database))
        if missing:
            user, _, host = account.rpartition("@")
            where = f"database {database}" if database else "all databases"
            raise DumpError(
                f"Account {account} lacks {missing} on {where}, so a dump would be incomplete."
                f" Run: GRANT {missing} ON *.* TO {quoted(user)}@{quoted(host)};"
            )


def _is_granted(lines: Sequence[re.Match[str]], privilege: str, database: str) -> bool:
    """Return whether it is certain. Of a grantee's lines for a database, the server uses only one."""
    has: dict[str, bool] = {}
    for line in lines:
        is_named = bool({privilege, "ALL PRIVILEGES"} & {*line[1].split(", ")})
        if line[2] is None and is_named:
            return True
        if line[2] is not None and _matches(line[2].replace("``", "`"), database):
            grantee = line[3] if "`@`" in line[3] or line[3] == "PUBLIC" else "its merged roles"
            has[grantee] = is_named and has.get(grantee, True)
    return any(has.values())


def _matches(pattern: str, database: str) -> bool:
    parts = re.findall(r"\\?.", pattern)
    regex = "".join(_WILDCARDS.get(one, re.escape(one[-1])) for one in parts)
    return re.fullmatch(regex, database) is not None
