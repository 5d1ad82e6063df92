"""Run a command or a query inside a guest, as its health check.

If the agent or the login refuses the check, the application may still work, so the health is unknown.
``CheckRunner`` decides whether silence is a failure. The output is never shown: it may have secrets
or patient data.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from math import ceil

from qlop.model.guest import agent_limits
from qlop.model.guest.guest_run import RunPlace
from qlop.model.guest.health import GOOD, Answer, CommandCheck, ProgramCheck, QueryCheck, Reply
from qlop.observer.health.checked_guest import CheckedGuest
from qlop.ports import Clock, CommandResult, ErrorKind, GuestLogins, PortError, PveApi
from qlop.pve.reads import guest_agent

_SPARE_S = 7
"""The time for the result to arrive, after the guest has ended the program."""
_FIRST_POLL = timedelta(milliseconds=250)
_TOO_LATE = frozenset({124, 137, 143, -1})
_NOT_STARTED = frozenset({125, 126, 127})
"""Exit statuses of ``timeout``, also that of BusyBox."""

_SQL_ERROR = re.compile(r"^(?:ERROR (\d+)|\w+:  ([0-9A-Z]{5})$)", re.MULTILINE)
"""The number of an error of MariaDB, or the SQLSTATE of PostgreSQL."""
_NO_CONNECTION = re.compile(
    r"^ERROR (2002|2003|2006|2013) |Is the server running|server closed the connection",
    re.MULTILINE,
)
_BUSY = re.compile(
    r"Too many connections|too many clients|remaining connection slots|the database system is"
)
_SLOW_QUERY = frozenset({"1969", "57014"})
_REFUSED = frozenset(
    {"1044", "1045", "1130", "1142", "1143", "1203", "1226", "1227", "1370", "1698", "1820"}
    | {"1862", "4150", "4151", "42501"}
)
"""Errors about qlop's account. Other users are not affected, and a restart would not help."""


@dataclass(frozen=True, slots=True)
class Programs:
    """Runs checks in guests. ``logins`` is None without the setting ``guest_ssh``."""

    clock: Clock
    logins: GuestLogins | None = None

    async def through_agent(
        self, api: PveApi, checked: CheckedGuest, check: ProgramCheck
    ) -> Answer:
        """Run a check through the guest agent."""
        vm, command = (checked.node, checked.vmid), _command(checked, check)
        try:
            program = await guest_agent.start(api, vm, command, only_reads=True)
            await self.clock.sleep(_FIRST_POLL)
            result = await program.wait(self.clock, [1.0] * (_limit_s(check) + _SPARE_S))
        except PortError as error:
            remedy = agent_limits.remedy(str(error)) or "`qlop doctor` checks it and the token."
            reply = Reply.SILENT if agent_limits.SILENT in str(error) else Reply.NOT_SENT
            text = f"the guest agent can't run the check: {error}. {remedy}"
            return Answer(reply=reply, text=text)
        return _too_late(check) if result is None else _answer_of(check, result)

    async def over_ssh(self, address: str, checked: CheckedGuest, check: ProgramCheck) -> Answer:
        """Run a check with the login of dumps."""
        if self.logins is None:
            return _unknown("the setting guest_ssh is missing; see docs/backups.md#set-it-up")
        place = RunPlace(
            name=checked.name,
            vmid=checked.vmid,
            kind=checked.kind,
            node=checked.node,
            address=address,
            macs=checked.macs,
        )
        try:
            async with self.logins(place) as shell:
                timeout_s = _limit_s(check) + _SPARE_S
                result = await shell.run(_command(checked, check), timeout_s=timeout_s)
        except PortError as error:
            checked.found = ""  # The guest may have another address now.
            reply = Reply.NOT_SENT if error.kind is ErrorKind.DENIED else Reply.SILENT
            return Answer(reply=reply, text=f"the check can't run over SSH: {error}")
        return _answer_of(check, result)


def _limit_s(check: ProgramCheck) -> int:
    return ceil(check.timeout.total_seconds())


def _command(checked: CheckedGuest, check: ProgramCheck) -> tuple[str, ...]:
    """Return the command. The guest ends it in time, so that hung checks do not add up."""
    script = 'timeout -k 1 "$@" >/dev/null'
    if isinstance(check, CommandCheck):
        return ("sh", "-c", f"{script} 2>&1", "sh", str(_limit_s(check)), *check.words)
    limit = str(_limit_s(check) + 2)  # A working server ends a slow query first.
    return ("sh", "-c", script, "sh", limit, "env", "LC_ALL=C", *_client(checked.engine, check))


def _client(engine: str, check: QueryCheck) -> tuple[str, ...]:
    """Return the client for a query. The server would not end a query whose client was killed."""
    limit_s = _limit_s(check)
    if engine == "postgresql":
        return (
            f"PGOPTIONS=-c statement_timeout={limit_s}s -c default_transaction_read_only=on",
            *("PGCLIENTENCODING=UTF8", "psql", "--no-psqlrc", "--no-password"),
            *("--set=VERBOSITY=sqlstate", "--dbname=postgres", f"--command={check.sql}"),
        )
    session = f"SET max_statement_time={limit_s}; SET SESSION TRANSACTION READ ONLY;"
    return (
        *("mariadb", "--batch", "--skip-force", "--default-character-set=utf8mb4"),
        f"--execute={session} {check.sql}",
    )


def _answer_of(check: ProgramCheck, result: CommandResult) -> Answer:
    if result.status == 0:
        return GOOD
    if result.status in _TOO_LATE:
        return _too_late(check)
    if result.status in _NOT_STARTED:
        return _unknown("its program, or `timeout`, is missing in the guest or is not executable")
    if isinstance(check, QueryCheck):
        return _failed_query(check, result.errors)
    return Answer(reply=Reply.WRONG, text=f"it ends with the status {result.status}")


def _failed_query(check: QueryCheck, errors: str) -> Answer:
    found = _SQL_ERROR.search(errors)
    code = (found[1] or found[2]) if found else ""
    is_forbidden = "Permission denied" in errors or errors.rstrip().endswith("(13)")
    if _BUSY.search(errors):
        text = "the database server is starting or stopping, or has too many connections"
        return Answer(reply=Reply.DECLINED, text=text)
    if _NO_CONNECTION.search(errors) and not is_forbidden:
        return Answer(reply=Reply.WRONG, text="the database server accepts no connection")
    if code in _SLOW_QUERY:
        return Answer(reply=Reply.DECLINED, text=_too_late(check).text)
    if code and code not in _REFUSED and not is_forbidden:
        return Answer(reply=Reply.DECLINED, text=f"the database server answers with error {code}")
    return _unknown("qlop's account can't log in or run the query; `qlop doctor` checks it")


def _too_late(check: ProgramCheck) -> Answer:
    return Answer(reply=Reply.WRONG, text=f"it does not end in {_limit_s(check)} s")


def _unknown(why: str) -> Answer:
    return Answer(reply=Reply.NOT_SENT, text=why)
