"""Choose the statements that a restore runs, from the scripts that mariadb-dump prints.

The dump of a database is large, so sed filters it in the guest. The script of the accounts is small,
and has one statement in each line.
"""

import re
import secrets
from collections.abc import Collection
from dataclasses import replace
from typing import Final

from qlop.features.dumps.run.database_server import LEFT_OUT, TEST_ROLE
from qlop.features.dumps.run.failure import failed_command
from qlop.features.dumps.run.mariadb.mariadb_dump import PACKET
from qlop.features.dumps.run.mariadb.mariadb_tables import literal, quoted
from qlop.ports import CommandResult

CLIENT: Final = ("--batch", "--comments", "--default-character-set=utf8mb4", PACKET)
MISSING_OBJECT: Final = ("ERROR 1054 ", "ERROR 1146 ", "ERROR 1305 ")
"""A privilege names a column, table or routine that is not restored, or was dropped long ago."""

_FIRST_VIEW: Final = "-- Final view structure for view "
_VIEWS: Final = f"/^{_FIRST_VIEW}/,$"
TABLES: Final = f"{_VIEWS}d\n/^LOCK TABLES `.*` WRITE;$/d"
"""A program for sed: everything but the views. With locks, a table could not use a sequence."""
VIEWS: Final = rf"{_VIEWS}!{{/^\/\*M?![0-9]+ SET (@OLD_|NAMES )/!d}}"
"""A program for sed: the views, and the settings of the session."""
EXPIRING: Final = (
    r'/^\/\*!50106 CREATE\*\//s/.*50106 EVENT [`"](.+)[`"] ON SCHEDULE (AT|EVERY .* ENDS)'
    r" '[^']*' ON COMPLETION NOT PRESERVE .*/event `\1`/p"
)
"""A program for sed: the events that the server deletes, also at their creation, if they are over."""
_HEADER: Final = re.compile(r"^/\*M?!\d+(?:\\-| SET @OLD_| SET NAMES ).*\n", re.MULTILINE)
_AFTER_TABLES: Final = (
    r"/^(ALTER DATABASE |\/\*!50003 SET @saved_"
    "|-- (Temporary (table|view) structure|Final view structure|Dumping events|Dumping routines) )/"
)
ONLY_TABLES: Final = rf"""
/^DELIMITER ;;$/,/^DELIMITER ;$/d
/^-- (Table|Sequence) structure for /,{_AFTER_TABLES}!{{
    /^\/\*M?![0-9]+ SET (@OLD_|NAMES |TIME_ZONE='\+)/!d
}}
{_AFTER_TABLES}d"""
"""A program for sed: the settings of the session, the tables and their rows, and nothing that runs."""
_OUTER_KEY: Final = r"  CONSTRAINT [^\n]* REFERENCES `([^`]|``)+`\.`"
"""The start of a foreign key to another database."""
_SEQUENCE: Final = r"(next|last|set)val\((`[^`]+`\.?)+[^()]*\)"
_FAILING: Final = "exp(1000 + rand())"
"""This default refuses new rows until all sequences are in their places."""
_GAP: Final = r"(\s|\/\*([^*]|\*+[^*/])*\*+\/|(--|#)[^\n]*\n)*"
"""Space and comments."""
_DIRECTORY: Final = r" (DATA|INDEX) DIRECTORY ?= ?'\/[^']*'"
"""RENAME TABLE does not move such files to another database. After a restart, the table is lost."""
HAD_DIRECTORY: Final = "-- qlop: a table had its own directory"

_NAME: Final = r"`(?:[^`]|``)*+`"
_ACCOUNT: Final = rf"{_NAME}(?:@{_NAME})?"
_USER: Final = re.compile(rf"CREATE USER IF NOT EXISTS ({_ACCOUNT})")
_GRANT: Final = re.compile(rf"GRANT ((?:{_NAME}|[^`])+?) TO ({_ACCOUNT}|PUBLIC)")
_MEMBERSHIP: Final = re.compile(
    rf"(?:/\*M!\d+ )?((?:GRANT {_NAME} TO |SET DEFAULT ROLE ').*?)(?: \*/)?;"
)
"""Only the administrator of an existing role can grant it."""
UNWANTED: Final = ("/*M!100005 GRANT ", "GRANT PROXY ON ``@", "GRANT PROXY ON ''@")
"""The first is repeated by a later line. The others are from MariaDB's installer, for root: 10.11.18
writes single quotes."""


def renaming(original: str, name: str) -> str:
    """Return a program for sed that makes a dump of ``original`` a harmless copy called ``name``.

    Events are disabled. Tables lose their directories, sequences, and keys to other databases.
    The bodies of triggers and routines stay as they are.
    """
    old, new = _old_and_new(original, name)
    typed = rf'({old}|"?{_pattern(original)}"?){_GAP}\.'
    trigger = f"50003 TRIGGER{_GAP}(IF{_GAP}NOT{_GAP}EXISTS{_GAP})?"
    event = f"(BEFORE|AFTER)({_GAP}(INSERT|UPDATE|DELETE|OR))+"
    return rf"""
/^(INSERT INTO `|\()/b
s/^ALTER DATABASE {old} /ALTER DATABASE {new} /
/^CREATE TABLE `/{{
    :table
    /;$/!{{N; b table
    }}
    s/{_SEQUENCE}/{_FAILING}/g
    s/{_DIRECTORY}//g
    s/,\n{_OUTER_KEY}[^\n]*[^,\n]//g
}}
/^\/\*!50106 CREATE\*\//s/ PRESERVE ENABLE / PRESERVE DISABLE /
/^\/\*!50001 VIEW /{{
    s/{old}(\.`[^`]+`[.(])/{new}\1/g
    s/((from|join) \(*|(next|last|set)val\(){old}\./\1{new}./g
}}
/^\/\*!50003 CREATE\*\//{{
    :trigger
    /;;$/!{{N; b trigger
    }}
    s/({trigger}){typed}/\1/I
    s/({trigger}((`[^`]*`)+|("[^"]*")+|\S+){_GAP}{event}{_GAP}ON{_GAP}){typed}/\1 /I
}}"""


def without_tables(original: str, name: str) -> str:
    """Return a program for sed that leaves out the tables, but gives them their sequences.

    Under the original name, they also get their keys to other databases.
    """
    old, new = _old_and_new(original, name)
    alter = r"s/,?$/;/; G; s/(.*)\n(.*)/\2\1/; p"
    keys = f"/^{_OUTER_KEY}/{{s/^/ADD/; {alter}}}" if name == original else ""
    return rf"""
/^DELIMITER ;;$/,/^DELIMITER ;$/!{{
    /^-- (Table|Sequence) structure for /,{_AFTER_TABLES}{{
        /^CREATE TABLE `/{{s/^CREATE (.*) \($/ALTER \1 /; h}}
        /^  `.*{_SEQUENCE}/{{s/val\({old}\./val({new}./g; s/^/MODIFY/; {alter}}}
        {keys}
        s/^(\) | *\(?(SUB)?PARTITION ).*{_DIRECTORY}.*/{HAD_DIRECTORY}/p
        {_AFTER_TABLES}!d
    }}
}}"""


def with_directory(script: str) -> list[str]:
    """Return the tables of a dump that have their own directory, quoted."""
    tables = re.findall(rf"(?ms)^CREATE TABLE ({_NAME})(.*?);$", script)
    return [name for name, definition in tables if re.search(_DIRECTORY, definition)]


def code_and_views(script: str) -> tuple[str, str]:
    """Return the two parts of a dump, as ``TABLES`` and ``VIEWS`` do it."""
    code, first, rest = script.partition(f"\n{_FIRST_VIEW}")
    # The placeholder of a view would answer with an invented row.
    placeholder = r"(?ms)^(/\*!50001 CREATE VIEW .*?)\*/;$"
    code = re.sub(placeholder, rf"\1 FROM DUAL WHERE {_FAILING} */;", code)
    return code, "".join(_HEADER.findall(code.partition("\nDELIMITER")[0])) + first + rest


def database_options(properties: str, comment: str | None = None) -> str:
    """Return the options of a database with these ``properties``."""
    charset, collation = properties.split(" ")
    options = f"CHARACTER SET {charset} COLLATE {collation}"
    return options if comment is None else f"{options} COMMENT {literal(comment)}"


def as_invoker(but: Collection[str]) -> str:
    """Return a program for sed that lets views run as their reader, ``but`` for these definers."""
    kept = "|".join(map(_pattern, but)) or "nobody"
    return rf"""
/^\/\*!50013 DEFINER=({kept}) /!s/^(\/\*!50013 .* SQL SECURITY) DEFINER /\1 INVOKER /"""


def accounts(script: str, present: str, own: str) -> list[str]:
    """Return the lines of ``script`` that the server needs.

    ``present`` is the same script of that server. The account ``own`` of qlop is not changed.
    """
    done = set(present.split("\n"))
    return [
        line
        for line in script.split("\n")
        if not line.startswith(UNWANTED)
        and _grantee(line) != own
        and not (line in done and (_grantee(line) or "SET DEFAULT ROLE" in line))
    ]


def missing_accounts(script: str, present: str) -> str:
    """Return ``script`` without the passwords, roles and global privileges of existing accounts."""
    existing = set(_accounts_in(present))
    lines, is_known = [], False
    for line in script.split("\n"):
        found = _GRANT.match(line)
        is_known = found[2] in existing if found else is_known
        if found and is_known:
            is_new_role = re.fullmatch(_NAME, found[1]) and found[1] not in existing
            is_wanted = is_new_role or (privileges([line]) and not found[1].endswith(" *.*"))
        else:
            is_wanted = not (is_known and "DEFAULT ROLE" in line)
        if is_wanted:
            lines.append(line)
        elif (member := _MEMBERSHIP.fullmatch(line)) and line not in present:
            lines.append(f"{LEFT_OUT}{member[1]};")
    return "\n".join(lines)


def password() -> str:
    """Return a random password. Servers can require each kind of character."""
    return f"{secrets.token_hex(24)}-aA1"


def test_accounts(script: str, present: str) -> list[str]:
    """Return statements that create the missing accounts, locked and marked, with their privileges."""
    existing = set(_accounts_in(present))
    new = dict.fromkeys(one for one in _accounts_in(script) if one not in existing)
    created = [
        f"CREATE USER {one} IDENTIFIED BY '{password()}' ACCOUNT LOCK; GRANT {TEST_ROLE} TO {one};"
        if re.fullmatch(f"{_NAME}@{_NAME}", one)
        else f"CREATE ROLE {one}; GRANT {TEST_ROLE} TO {one};"
        for one in new
    ]
    roles = [
        line
        for line in script.split("\n")
        if (found := _GRANT.match(line)) and found[1] in new and found[2] in new
    ]
    return [f"CREATE ROLE {TEST_ROLE};", *created, *roles, *privileges_of(script, new)]


def privileges(lines: Collection[str]) -> list[str]:
    """Return the lines that grant privileges on databases and their objects."""
    return [
        line
        for line in lines
        if (found := _GRANT.match(line))
        and not re.fullmatch(_NAME, found[1])
        and not found[1].startswith("PROXY ")
    ]


def privileges_of(script: str, wanted: Collection[str]) -> list[str]:
    """Return the lines of ``script`` that grant privileges to the accounts ``wanted``."""
    return [line for line in privileges(script.split("\n")) if _grantee(line) in wanted]


def account(user: str, host: str) -> str:
    """Return an account as a dump writes it. A role has no host."""
    return f"{quoted(user)}@{quoted(host)}" if host else quoted(user)


def check_output(
    result: CommandResult, ignored: tuple[str, ...] = (), program: str = "mariadb"
) -> None:
    """Raise the errors in the output of ``mariadb --force``, which has exit status 0 after them."""
    lines = result.output.encode(errors="replace").decode().splitlines()
    errors = [one for one in lines if one.startswith("ERROR") and not one.startswith(ignored)]
    if errors or result.status != 0:
        raise failed_command(program, replace(result, errors="\n".join([*errors, result.errors])))


def _accounts_in(script: str) -> list[str]:
    found = (
        user[1] if (user := _USER.match(line)) else _grantee(line) for line in script.split("\n")
    )
    return [one for one in dict.fromkeys(found) if one not in {"", "PUBLIC", quoted(TEST_ROLE)}]


def _grantee(line: str) -> str:
    found = _GRANT.match(line)
    return found[2] if found else ""


def _old_and_new(original: str, name: str) -> tuple[str, str]:
    return _pattern(quoted(original)), re.sub(r"[\\/&]", r"\\\g<0>", quoted(name))


def _pattern(text: str) -> str:
    return re.sub(r"[][\\/.^$*+?(){}|]", r"\\\g<0>", text)
