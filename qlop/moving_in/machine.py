"""Run the functions of ``machine.sh`` and ``databases.sh`` on the source or in the guest."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, partial
from importlib import resources
from ipaddress import IPv4Interface

from qlop.model.value_class import value_class
from qlop.moving_in import file_rules
from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_record import Database, Engine
from qlop.ports import GuestShell

TIMEOUT_S = 1800.0
"""A large database server can take minutes to stop."""
ERROR_CHARS_MAX = 600


@value_class
class Address:
    """An IPv4 address of a machine."""

    device: str
    address: IPv4Interface
    is_from_dhcp: bool = False


@value_class
class Facts:
    """The state of a machine. ``mounts`` has the type of each file system by its folder."""

    system: str
    reached_at: str
    macs: tuple[str, ...]
    addresses: tuple[Address, ...]
    mounts: Mapping[str, str]
    programs: frozenset[str]
    active: frozenset[str]
    database_processes: tuple[str, ...]
    copy_id: str
    is_used: bool
    fstab: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Machine:
    """A machine on which qlop is root. Each method raises ``CopyError`` or ``PortError``."""

    name: str
    shell: GuestShell

    async def do(self, function: str, *arguments: str, timeout_s: float = TIMEOUT_S) -> list[str]:
        """Run a function, and return the lines of its output."""
        result = await self.shell.run(command(function, *arguments), timeout_s=timeout_s)
        if result.status:
            reason = shortened(result.errors) or f"{function} ended with status {result.status}."
            raise CopyError(f"{self.name}: {reason}")
        return result.output.splitlines()

    async def facts(self, units: Iterable[str] = ()) -> Facts:
        """Return the state of the machine, and which of ``units`` are active."""
        return parsed(self.name, parse_facts, await self.do("facts", *units))

    async def databases(self, facts: Facts, units: Iterable[str] = ()) -> tuple[Database, ...]:
        """Return the database servers that run in a unit with their name, or in ``units``."""
        lines = await self.do("databases", *units)
        return parsed(self.name, partial(parse_databases, facts), lines)

    async def claim(self, copy_id: str) -> None:
        """Mark the machine as a part of this copy, and store the script there."""
        await self.do("claim", copy_id, _script("machine.sh"))


def parsed[T](name: str, parse: Callable[[list[str]], T], lines: list[str]) -> T:
    """Return the result of a parser for the output of a function on a machine.

    Raises:
        CopyError: if the output is invalid.
    """
    try:
        return parse(lines)
    except (ValueError, LookupError) as error:
        raise CopyError(
            f"{name}: its output is invalid: {shortened(' '.join(lines))}."
            " Check that root's login scripts print nothing."
        ) from error


def parse_facts(lines: list[str]) -> Facts:
    """Return the output of the function ``facts``."""
    found: dict[str, list[str]] = defaultdict(list)
    for text in lines:
        key, _, value = text.partition(" ")
        found[key].append(value)
    return Facts(
        system="".join(found["system"]),
        reached_at="".join("".join(found["connection"]).split()[2:3]),
        macs=tuple(found["mac"]),
        addresses=tuple(_address(one.split()) for one in found["address"]),
        mounts=_mounts(found["mount"]),
        fstab=_mounts(found["fstab"]),
        programs=frozenset(found["program"]),
        active=frozenset(found["active"]),
        database_processes=tuple(one.partition(" ")[0] for one in found["process"]),
        copy_id="".join(found["id"]),
        is_used=bool(found["used"]),
    )


def parse_databases(facts: Facts, lines: list[str]) -> tuple[Database, ...]:
    """Return the output of the function ``databases``."""
    found: list[tuple[str, list[str]]] = []
    for text in lines:
        if text.startswith("file "):
            found[-1][1].append(text.removeprefix("file "))
        else:
            found.append((text, []))
    return tuple(_database(text, files, facts) for text, files in sorted(found))


def command(function: str, *arguments: str) -> list[str]:
    """Return the command that runs a function of the scripts."""
    script = _script("databases.sh") + _script("machine.sh")
    return ["sh", "-c", script, "qlop-copy", function, *arguments]


def shortened(errors: str) -> str:
    """Return the beginning of the errors of a program, in one line."""
    return " ".join(errors.split())[:ERROR_CHARS_MAX]


@cache
def _script(name: str) -> str:
    return resources.files("qlop.moving_in").joinpath(name).read_text("utf-8")


def _database(text: str, files: Iterable[str], facts: Facts) -> Database:
    engine, unit, program, folder = text.split(" ", 3)
    outside = file_rules.database_files(folder, files)
    return Database(
        engine=Engine(engine),
        unit=unit,
        program=program,
        folder=folder,
        outside=outside,
        mounts=file_rules.related(facts.mounts, (folder, *outside)),
    )


def _mounts(rows: Iterable[str]) -> dict[str, str]:
    return {_unescaped(path): kind for kind, _, path in (one.partition(" ") for one in rows)}


def _address(words: Sequence[str]) -> Address:
    return Address(
        device=words[0], address=IPv4Interface(words[2]), is_from_dhcp="dynamic" in words
    )


def _unescaped(path: str) -> str:
    """Return a path from ``findmnt --raw``, which writes unusual bytes as numbers."""
    raw = re.sub(rb"\\x(\w\w)", lambda found: bytes([int(found[1], 16)]), path.encode())
    return raw.decode(errors="replace")
