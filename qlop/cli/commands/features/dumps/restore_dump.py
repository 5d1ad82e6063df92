"""``qlop restore-dump NAME``: restore databases from a dump into a guest."""

import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from pathlib import Path
from typing import Annotated
from zoneinfo import ZoneInfo

import typer

from qlop.cli import options, order_options
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.dumps import dump_tasks
from qlop.features.dumps.plan.choose import instead_of_replacing, is_plain, small_in
from qlop.model.features.dumps import CheckRequest, RestoreRequest, TableRequest
from qlop.model.ids import GuestName
from qlop.model.text.json_value import Plain, texts_in
from qlop.model.text.line import Span, Tone, line
from qlop.model.times.local_time import local_text, parse_typed
from qlop.reporting import tty

Name = Annotated[str, typer.Argument(help="Name of a DatabaseDump.")]
At = Annotated[
    str | None,
    typer.Option(
        "--at",
        metavar="TIME",
        help="Use the newest dump from this time or before. The time is in the time zone"
        " of the site. [default: the newest verified one]",
        show_default=False,
    ),
]
Into = Annotated[
    str | None,
    typer.Option(
        "--into",
        metavar="GUEST",
        help="The guest whose database server gets the data, or its service. With"
        " --table, the default is the guest from which the dump was taken.",
        show_default=False,
    ),
]
Table = Annotated[
    str | None,
    typer.Option(
        "--table",
        metavar="DATABASE.TABLE",
        help="Only restore this table, under a free name beside the existing one. For PostgreSQL"
        " also DATABASE.SCHEMA.TABLE.",
        show_default=False,
    ),
]
Databases = Annotated[
    list[str] | None,
    typer.Option(
        "--database",
        metavar="NAME",
        help="Restore only this database. May be given several times. [default: all]",
        show_default=False,
    ),
]
As = Annotated[
    str | None,
    typer.Option("--as", metavar="NAME", help="New name of the database.", show_default=False),
]
Replace = Annotated[
    bool,
    typer.Option(
        "--replace",
        help="Replace databases that exist under these names, and disconnect their"
        " clients. The old ones are kept under other names. The dump must have passed its"
        " restore test. With --yes, you must also give --database.",
    ),
]
Accounts = Annotated[
    bool,
    typer.Option(
        "--accounts",
        help="First create the accounts of the dump. Existing accounts get the passwords from the dump.",
    ),
]


def restore_dump(
    name: Name,
    into: Into = None,
    *,
    at: At = None,
    table: Table = None,
    databases: Databases = None,
    new_name: As = None,
    replace: Replace = False,
    accounts: Accounts = False,
    yes: options.Yes = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
) -> int:
    """Restore databases from a dump into a guest.

    Existing databases are not changed without `--replace`.
    `--table` adds a copy of one table, and prints the SQL that copies its rows back.
    """
    named = [*dict.fromkeys(databases or ())]
    database = _only_one(named, is_required=table is not None or new_name is not None)
    if table is not None:
        if new_name is not None or replace or accounts:
            raise typer.BadParameter(
                "--table chooses a free name and changes nothing else, so it can't be used with"
                " --as, --replace or --accounts"
            )
        return _restore_table(
            name, options.socket_of(config, overrides), table, database, into, at
        )
    if into is None:
        raise typer.BadParameter("--into is required without --table")
    if new_name is not None and database is None:
        raise typer.BadParameter("--as needs --database")
    if yes and replace and not named:
        raise typer.BadParameter("--yes --replace needs --database: name what may be replaced")
    socket = options.socket_of(config, overrides)
    chosen, zone, newer = chosen_dump(name, socket, at, *named)
    into = order_options.state_if_possible(
        OrderOptions(config=config, overrides=overrides)
    ).one_guest(into)
    names = named or texts_in(chosen.get("databases"))
    if replace and is_plain(chosen):
        raise CommandError(
            f"Nothing was changed. {instead_of_replacing(next(iter(names), 'NAME'))}"
        )
    request = RestoreRequest(
        dump=name,
        began_at=_began_at(chosen),
        into=GuestName(into),
        databases=tuple((one, new_name or one) for one in names),
        replace=replace,
        accounts=accounts,
    )
    _show(request, zone, chosen)
    if not yes and tty.can_ask():  # Otherwise the restore checks this first.
        dump_tasks.do(
            CheckRequest(dump=name, began_at=request.began_at, into=request.into), socket
        )
    if not yes:
        _confirm(request)
    note = dump_tasks.do(request, socket)
    text = f": {', '.join(new for _, new in request.databases)} in {into}, with all rows"
    if chosen.get("flaws"):
        text += " of this dump, which has flaws"
    terminal.say(Span("restored", Tone.GOOD), text)
    if note:
        dump_tasks.warn(note)
    return _exit_code(newer)


def _only_one(named: Sequence[str], *, is_required: bool) -> str | None:
    """Return the database if exactly one is named.

    Raises:
        typer.BadParameter: if several are named for an option that needs one.
    """
    if named[1:] and is_required:
        raise typer.BadParameter("--as and --table need only one --database")
    return named[0] if len(named) == 1 else None


def _restore_table(  # noqa: PLR0917
    name: str, socket: Path, typed: str, database: str | None, into: str | None, at: str | None
) -> int:
    """Restore a copy of one table. This changes no existing data, so nothing is asked."""
    if database is None:
        database, typed = _database_and_table(typed, dump_tasks.dumps_of(name, socket)[0])
    chosen, zone, newer = chosen_dump(name, socket, at, database)
    request = TableRequest(
        dump=name,
        began_at=_began_at(chosen),
        database=database,
        table=typed,
        into=GuestName(into) if into else None,
    )
    when = Span(local_text(request.began_at, zone.key), Tone.STRONG)
    terminal.show_on_stderr([line("Dump from ", when, f", table {database}.{typed}")])
    _show_doubts(chosen, [database])
    result, _, advice = dump_tasks.do(request, socket).partition("\n")
    terminal.say(Span("restored", Tone.GOOD), f": {result}")
    terminal.show_text(f"{advice}\n")  # Times in SQL must not be converted.
    return _exit_code(newer)


def _database_and_table(typed: str, dumps: Sequence[Mapping[str, Plain]]) -> tuple[str, str]:
    """Split the value of --table. The name of a database may contain dots.

    Raises:
        CommandError: if it begins with no database of the dumps, or with several.
    """
    known = sorted({one for dump in dumps for one in texts_in(dump.get("databases"))})
    found = [one for one in known if typed.startswith(f"{one}.")]
    if len(found) != 1:
        raise CommandError(
            f"--table {typed} begins with {'several databases' if found else 'no database'} of the"
            f" dumps: {', '.join(found or known)}.",
            "write --table DATABASE.TABLE, or --database DATABASE --table TABLE",
        )
    return found[0], typed.removeprefix(f"{found[0]}.")


def _exit_code(newer: str) -> int:
    if newer:
        dump_tasks.warn(f"Newer rows were left out. {newer}")
    return options.HELD if newer else options.CONVERGED


def chosen_dump(
    name: str, socket: Path, at: str | None, *databases: str
) -> tuple[Mapping[str, Plain], ZoneInfo, str]:
    """Return the dump to restore, the time zone of the site, and a warning about a newer dump.

    A dump in which a wanted database is small needs ``at``.
    """
    dumps, zone = dump_tasks.dumps_of(name, socket)
    chosen = _chosen(dumps, at, zone)

    def option(dump: Mapping[str, Plain]) -> str:
        return f'--at "{local_text(_began_at(dump), zone.key)}"'

    newer = ""
    if at is None and chosen is not dumps[-1]:
        newer = f"A newer dump exists, but it is not verified. To use it: {option(dumps[-1])}"
        dump_tasks.warn(newer)
    if at is None and (small := _small(chosen, *databases)):
        usual = [one for one in dumps if one.get("restorable") and not _small(one, *databases)]
        raise CommandError(
            f"The dump is unusually small: {small} Nothing was changed.",
            f"To use it, add {option(chosen)}"
            + "".join(
                f". For the last one of the usual size: {option(one)}" for one in usual[-1:]
            ),
        )
    return chosen, zone, newer


def _small(dump: Mapping[str, Plain], *databases: str) -> str:
    """Return why one of the databases is small in a dump. Without names, why any is."""
    if not databases:
        return str(dump.get("small") or "")
    return next(filter(None, map(small_in(dump).get, databases)), "")


def _time(text: str, zone: ZoneInfo) -> datetime:
    try:
        at = parse_typed(text, lambda: zone, today=datetime.now(zone))
    except ValueError as error:
        raise typer.BadParameter(f"--at {text}: {error}") from None
    terminal.note_typed_time("--at", at)
    return at


def _began_at(dump: Mapping[str, Plain]) -> datetime:
    return datetime.fromisoformat(str(dump["began_at"]))


def _chosen(
    dumps: Sequence[Mapping[str, Plain]], typed: str | None, zone: ZoneInfo
) -> Mapping[str, Plain]:
    """Return the newest verified dump, or the newest one of the time ``typed`` or before.

    A time without seconds means the whole minute.

    Raises:
        CommandError: if there is none.
    """
    if typed is None:
        good = [one for one in dumps if one.get("verified")]
        return (good or [one for one in dumps if one.get("restorable")] or dumps)[-1]
    at = _time(typed, zone)
    has_seconds = at.second or re.search(r"\d:\d\d:\d\d", typed)
    end = at + (timedelta(seconds=1) if has_seconds else timedelta(minutes=1))
    older = [one for one in dumps if _began_at(one) < end]
    if not older:
        raise CommandError(f"There is no dump from {local_text(at, zone.key)} or before.")
    return older[-1]


def _show(request: RestoreRequest, zone: ZoneInfo, dump: Mapping[str, Plain]) -> None:
    """Show what will be restored."""
    when = Span(local_text(request.began_at, zone.key), Tone.STRONG)
    terminal.show_on_stderr([line("Dump from ", when, f", into guest {request.into}:")])
    for old, new in request.databases:
        terminal.show_on_stderr([line(f"  {old}" if old == new else f"  {old} as {new}")])
    _show_doubts(dump, [old for old, _ in request.databases])


def _show_doubts(dump: Mapping[str, Plain], databases: Sequence[str]) -> None:
    if not dump.get("verified"):
        dump_tasks.warn("This dump is not verified. It may be incomplete.")
    for small in dict.fromkeys(filter(None, (_small(dump, one) for one in databases))):
        dump_tasks.warn(f"This dump is unusually small: {small}")
    for flaw in texts_in(dump.get("flaws")):
        dump_tasks.warn(flaw)


def _confirm(request: RestoreRequest) -> None:
    """Ask for the name of the guest, and of each database that may be replaced.

    Raises:
        CommandError: if the answer is another one.
    """
    words: str = request.into
    question = "Type the name of the guest to restore into it"
    if request.replace:
        words = " ".join(new for _, new in request.databases)
        question = (
            "Existing databases are replaced, and their clients are disconnected meanwhile."
            f" To agree, type: {words}"
        )
    flag = "--yes and --database NAME" if request.replace else "--yes"
    if not terminal.is_confirmed(words, question, flag=flag):
        raise CommandError("Nothing was changed.")
