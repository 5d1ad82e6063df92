"""Describe what a person wants from a backup, and write the commands for the next step."""

import os
import shlex
from pathlib import Path, PurePosixPath
from typing import override

from qlop.cli.options import command_text
from qlop.model.messages.remedy import Command, Remedy
from qlop.model.value_class import value_class

ROOT = PurePosixPath("/")


@value_class
class Request:
    """A path in a guest, or in ``file_system``. ``options`` are repeated in each command."""

    name: str
    path: PurePosixPath
    file_system: str | None = None
    options: tuple[str, ...] = ()
    config: Path | None = None

    def command(self, path: PurePosixPath, file_system: str | None, *more: str) -> Remedy:
        """Return the command for another path in the same backup."""
        chosen = ("--file-system", file_system) if file_system else ()
        options = (word for word in self.options if word not in more)
        words = ("restore", self.name, *options, *chosen, "--file", str(path), *more)
        program, *settings = shlex.split(command_text("", self.config))
        return Remedy(_BashCommand((program, *words, *settings)))


class _BashCommand(Command):
    """A command with the name of a guest's file, which may have any characters."""

    @property
    @override
    def text(self) -> str:
        return " ".join(map(quoted, self.words))


def quoted(word: str) -> str:
    """Return a word for bash, with escapes for characters that can't be printed."""
    if word.isprintable():
        return shlex.quote(word)
    plain = frozenset(range(32, 127)) - set(b"\\'")
    text = "".join(chr(byte) if byte in plain else f"\\x{byte:02x}" for byte in os.fsencode(word))
    return f"$'{text}'"
