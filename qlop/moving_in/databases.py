"""Copy the databases of a server by dump, into a guest with another system.

A whole server needs no dump: its stopped data folders are copied. No dump is written to a disk.
"""

import re
from collections.abc import Callable

from qlop.model.messages.text import first_names
from qlop.model.units import counted
from qlop.moving_in import machine, rsync
from qlop.moving_in.failure import CopyError
from qlop.moving_in.machine import Machine
from qlop.moving_in.server_record import Engine

_NAMES_MAX = 5
_NEXT_TABLE = re.compile(r"\n(?=[0-9]{1,19} )")
_LOSSES = {
    "float": "A dump rounds FLOAT values to six digits: {}. To keep them, change these columns to"
    " DOUBLE, or copy the whole server without --path.",
    "bytes": "A dump writes ? for bytes that are invalid in their character set: {}. Correct these"
    " values, or copy the whole server without --path.",
    "history": "The dump leaves out the history of these tables: {}. To keep it, copy the whole"
    " server without --path.",
}


async def losses(engine: Engine, source: Machine) -> list[str]:
    """Return a warning for each kind of data that a dump of this server does not keep."""
    lines = await source.do("dump_losses") if engine is Engine.MARIADB else []
    return machine.parsed(source.name, parse_losses, lines)


async def other_settings(engine: Engine, source: Machine, guest: Machine) -> list[str]:
    """Return a warning for each important setting that differs in the guest."""
    old, new = [
        dict(text.partition("=")[::2] for text in await one.do("settings", engine.value))
        for one in (source, guest)
    ]
    return [
        f"Setting {name} of {engine.value} is '{old[name]}' on the source, but '{new[name]}' in the"
        " guest. It is not copied: change it in the guest before the switch."
        for name in sorted(old.keys() & new.keys())
        if old[name] != new[name]
    ]


def parse_losses(lines: list[str]) -> list[str]:
    """Return the warnings for the output of the function ``dump_losses``."""
    found: dict[str, list[str]] = {}
    for text in lines:
        kind, _, name = text.partition(".")
        found.setdefault(kind, []).append(name)
    return [
        _LOSSES[kind].format(first_names(sorted(names), _NAMES_MAX))
        for kind, names in found.items()
    ]


def parse_row_counts(lines: list[str]) -> set[tuple[str, int]]:
    """Return each table with its number of rows. The name of a table may have several lines."""
    tables = _NEXT_TABLE.split("\n".join(lines)) if lines else []
    return {(name, int(rows[:20])) for rows, name in (one.split(" ", 1) for one in tables)}


async def copy(
    engine: Engine, source: Machine, guest: Machine, say: Callable[[str], None]
) -> None:
    """Copy all databases and accounts. Databases of the same name are from an earlier attempt.

    Raises:
        CopyError: if a program of the server fails, or if rows are missing.
    """

    async def pass_on(what: str, *arguments: str) -> str:
        dumping = machine.command(f"dump_{what}", engine.value, *arguments)
        loading = machine.command(f"load_{what}", engine.value)
        dumped, loaded = await rsync.connect(source, dumping, guest, loading, say)
        errors = [
            f"{one.name}: {machine.shortened(_error_lines(result.errors))}"
            for one, result in ((guest, loaded), (source, dumped))
            if result.status
        ]
        if errors:
            raise CopyError(f"The {what} were not copied. {' '.join(errors)}")
        return loaded.errors

    names = await source.do("database_names", engine.value)
    await guest.do("make_tablespaces", engine.value, *await source.do("tablespaces", engine.value))
    await pass_on("accounts", "first")  # Views and owners need their accounts.
    if engine is Engine.POSTGRESQL:
        for name in names:
            await pass_on("databases", name)
    elif names:
        await pass_on("databases", *names)
    for name in names:
        old, new = [
            machine.parsed(
                one.name, parse_row_counts, await one.do("row_counts", engine.value, name)
            )
            for one in (source, guest)
        ]
        if different := sorted({table for table, _ in old ^ new}):
            raise CopyError(
                f"Database {name} is incomplete in {guest.name}. These tables have other rows: {first_names(different, _NAMES_MAX)}."
            )
        rows = sum(count for _, count in new)
        say(f"Database {name}: {counted(rows, 'row')}, as on the source.")
    # A privilege on a table requires the table.
    for error in (await pass_on("accounts", "last")).splitlines():
        if "ERROR" in error and "already exists" not in error:
            say(f"An account, privilege or plugin was not copied: {error}")


def _error_lines(errors: str) -> str:
    """Return the errors without the failed statements, which contain data and passwords."""
    return " ".join(one for one in errors.splitlines() if "error" in one.lower()[:40]) or errors
