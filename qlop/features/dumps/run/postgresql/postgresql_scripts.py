"""Choose the statements that a restore runs, from the scripts that PostgreSQL's programs print."""

import re
from typing import Final

from qlop.features.dumps.run.database_server import TEST_ROLE, Purpose
from qlop.model.value_class import value_class

_NAME: Final = r'(?:"(?:[^"]|"")*"|[^\s";]+)'
_PART: Final = re.compile(r"""\s+|(?:--|\\).*|((?:'[^']*'|"[^"]*"|[^;'"])*+;)|(?s:.+)""")
"""Space, a comment, a command of psql, a statement, or the rest if its statement has no end."""
_ROLE: Final = re.compile(
    rf"(?:CREATE ROLE|ALTER ROLE|COMMENT ON ROLE|GRANT {_NAME} TO) ({_NAME})"
)
_MEMBER: Final = re.compile(rf"GRANT ({_NAME}) TO ")
_TABLESPACE: Final = re.compile(rf"CREATE TABLESPACE ({_NAME})")
_GRANTOR: Final = re.compile(rf" GRANTED BY {_NAME};$")
_FIRST_WITH_STRICT_GRANTORS: Final = 16
_DATABASE: Final = re.compile(
    rf"((?:ALTER|ALTER ROLE {_NAME} IN|COMMENT ON|(?:GRANT|REVOKE) [A-Z, ]+ ON) DATABASE ){_NAME}"
)
_SETTING: Final = re.compile(
    r'ALTER DATABASE :"DBNAME" (OWNER TO|SET) (?!"?(role|session_authorization|default_tablespace'
    r'|default_transaction_\w+|\w+_timeout|\w+_preload_libraries)"? )'
)
"""The owner of a database, or a setting that the load may need. The others would hinder it."""
_SESSION: Final = (
    "SET client_encoding",
    "SET standard_conforming",
    "SET SESSION",
    "RESET SESSION",
)


@value_class
class Server:
    """The server that gets accounts. Names are quoted like in a dump."""

    roles: frozenset[str]
    tablespaces: frozenset[str]
    own_role: str
    version: int


def accounts(script: str, server: Server, purpose: Purpose) -> list[str]:
    """Return the statements of a script of pg_dumpall that ``server`` needs. None may fail."""
    chosen, created = [], []
    for statement in statements_of(script):
        role, tablespace = _ROLE.match(statement), _TABLESPACE.match(statement)
        creates = statement.startswith("CREATE ROLE")
        if role is None:
            exists = tablespace is not None and tablespace[1] in server.tablespaces
            is_wanted = statement.startswith(_SESSION) or (purpose is Purpose.USE and not exists)
        elif role[1] in server.roles:
            is_wanted = purpose is Purpose.USE and not creates and role[1] != server.own_role
        else:
            is_wanted = True
            if creates:
                created.append(role[1])
        if is_wanted:
            chosen.append(_for_version(statement, server.version))
    if purpose is Purpose.USE:
        return chosen
    marks = [f"ALTER ROLE {one} NOLOGIN; GRANT {TEST_ROLE} TO {one};" for one in created]
    return ["BEGIN;", f"CREATE ROLE {TEST_ROLE};", *chosen, *marks, "COMMIT;"]


def missing_accounts(script: str, roles: frozenset[str]) -> str:
    """Return the memberships in ``script``, and all about roles that are not among ``roles``."""
    return "\n".join(
        statement
        for statement in statements_of(script)
        if statement.startswith(_SESSION)
        or ((found := _ROLE.match(statement)) and found[1] not in roles)
        or _MEMBER.match(statement)
    )


def needed_roles(script: str, definitions: str, roles: frozenset[str]) -> list[str]:
    """Return the roles of ``script`` that ``definitions`` name, and that are not among ``roles``."""
    named = set(re.findall(r'"(?:[^"\n]|"")*"|\w+', definitions)) - roles
    found = (_ROLE.match(one) for one in statements_of(script) if one.startswith("CREATE ROLE"))
    return [one[1] for one in found if one and one[1] in named]


def settings(script: str) -> list[str]:
    """Return the statements of ``database`` that come before the load."""
    statements = database(script, Purpose.TEST)
    return [one for one in statements if one.startswith(_SESSION[:2]) or _SETTING.match(one)]


def tablespace_of(script: str) -> str:
    """Return the tablespace of the database that ``script`` creates, empty for the default one."""
    found = re.search(rf"(?m)^CREATE DATABASE .* TABLESPACE = ({_NAME});$", script)
    return found[1] if found else ""


def database(script: str, purpose: Purpose) -> list[str]:
    """Return the statements that give the connected database its owner, settings and privileges.

    ``script`` is from ``pg_restore --create``. A test keeps the comment that marks its database.
    """
    chosen = []
    for statement in statements_of(script):
        found = _DATABASE.match(statement)
        if statement.startswith(_SESSION):
            chosen.append(statement)
        elif found and (purpose is Purpose.USE or not statement.startswith("COMMENT")):
            chosen.append(f'{found[1]}:"DBNAME"{statement[found.end() :]}')
    return chosen


def own_name(name: str) -> str:
    """Return a pattern for grep: the lines in which SQL may use the name of its database.

    Of the extensions that need this name, only pg_cron is detected.
    """
    plain = re.sub(r"[^A-Za-z0-9_]+", ".+", name)
    qualified = rf"""(^|\W){plain}"?\s*\.\s*("[^"]+"|[^[:space:].,=()]+)\s*\."""
    return f"{qualified}|'{plain}'|current_(database|catalog)|^CREATE EXTENSION .*pg_cron"


def quoted(name: str) -> str:
    """Return a name for SQL."""
    return '"' + name.replace('"', '""') + '"'


def literal(text: str) -> str:
    """Return a text for SQL."""
    return "'" + text.replace("'", "''") + "'"


def _for_version(statement: str, version: int) -> str:
    """Return a membership of an older server without its grantor, which a newer one may refuse."""
    is_old = statement.startswith("GRANT") and " INHERIT " not in statement
    if is_old and version >= _FIRST_WITH_STRICT_GRANTORS:
        return _GRANTOR.sub(";", statement)
    return statement


def statements_of(script: str) -> list[str]:
    """Return the statements of a script, without its comments and commands of psql."""
    return [found for found in _PART.findall(script) if found]
