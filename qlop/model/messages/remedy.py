"""Describe what a person can do, with each command as a value that a test can run."""

import shlex
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Self


@dataclass(frozen=True, slots=True)
class Command:
    """A command for a shell. All but those of qlop are for root on a node."""

    words: tuple[str, ...]

    @property
    def text(self) -> str:
        """Return the command as a person types it. No word can become a second command."""
        return shlex.join(self.words)


def command(*words: object) -> Command:
    """Return a command, such as ``command("qlop", "backup", name)``."""
    return Command(tuple(map(str, words)))


class Remedy(str):  # noqa: SLOT000 - a subclass of str can't have slots
    """A text that knows its commands. It is a text because JSON and the journal store it as one."""

    commands: tuple[Command, ...]
    warns: bool
    """It names a risk of the start that it advises."""

    def __new__(cls, *parts: str | Command, warns: bool = False) -> Self:
        """Join the parts, as in ``Remedy("Run ", command("qlop", "doctor"), ".")``."""
        texts = (f"`{part.text}`" if isinstance(part, Command) else part for part in parts)
        remedy = super().__new__(cls, "".join(texts))
        remedy.commands = tuple(one for part in parts for one in commands_in(part))
        remedy.warns = warns or any(map(has_warning, parts))
        return remedy


def chained(commands: Sequence[Command]) -> Remedy:
    """Return commands as one line for a shell, which stops at the first failure."""
    remedy = Remedy(f"`{' && '.join(step.text for step in commands)}`")
    remedy.commands = tuple(commands)
    return remedy


def joined(sentences: Collection[str]) -> Remedy:
    """Return sentences as one text, which warns if one of them does."""
    return Remedy(" ".join(filter(None, sentences)), warns=any(map(has_warning, sentences)))


def commands_in(remedy: str | Command) -> tuple[Command, ...]:
    """Return the commands of a remedy. A plain text has none."""
    if isinstance(remedy, Command):
        return (remedy,)
    return remedy.commands if isinstance(remedy, Remedy) else ()


def has_warning(remedy: str | Command) -> bool:
    """Return whether a remedy names a risk of its start."""
    return isinstance(remedy, Remedy) and remedy.warns
