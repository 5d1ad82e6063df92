"""Describe a command of typer, for its ``--help``, its man page and the manual."""

import inspect
import shutil
import textwrap
from collections.abc import Iterator, Mapping
from typing import Any, override

from typer.core import TyperCommand, TyperGroup

from qlop.model.value_class import value_class

WIDTH_MAX = 100
TEXT_COLUMN = 24


@value_class
class Parameter:
    """An option, or an argument if ``options`` is empty."""

    usage: str
    text: str
    options: tuple[str, ...] = ()
    choices: tuple[str, ...] = ()


@value_class
class Command:
    """A command. ``name`` is everything that a person types: ``qlop vpn peers``."""

    name: str
    text: str
    parameters: tuple[Parameter, ...]
    subcommands: tuple[Command, ...]

    @property
    def word(self) -> str:
        """Return the last word of the name."""
        return self.name.rpartition(" ")[2]

    @property
    def summary(self) -> str:
        """Return the first paragraph of the text."""
        return " ".join(self.text.partition("\n\n")[0].split())

    @property
    def usage(self) -> str:
        """Return what follows the name."""
        arguments = (one.usage for one in self.parameters if not one.options)
        return " ".join(["[OPTIONS]", *(["COMMAND"] if self.subcommands else arguments)])

    def with_subcommands(self) -> Iterator[Command]:
        """Yield this command, then all commands below it."""
        yield self
        for inner in self.subcommands:
            yield from inner.with_subcommands()


def described(name: str, found: Any) -> Command:
    """Return a command without its old forms, which are hidden."""
    inner = getattr(found, "commands", {})
    return Command(
        name=name,
        text=inspect.cleandoc(found.help or ""),
        parameters=tuple(_parameter(one) for one in found.params if not one.hidden),
        subcommands=tuple(
            described(f"{name} {word}", one) for word, one in inner.items() if not one.hidden
        ),
    )


def _parameter(found: Any) -> Parameter:
    """Return a parameter from typer's own object, so that help and parser always agree."""
    text = " ".join((found.help or "").split())
    if found.param_type_name == "argument":
        usage = (found.metavar or found.name.upper()) + ("..." if found.nargs < 0 else "")
        return Parameter(usage=usage if found.required else f"[{usage}]", text=text)
    options = (*found.opts, *found.secondary_opts)
    if found.is_flag:
        return Parameter(usage=", ".join(options), text=text, options=options)
    choices = tuple(getattr(one, "value", one) for one in found.type_descriptor.choices or ())
    value = "|".join(choices) or found.metavar or options[0].rpartition("-")[2].upper()
    if found.required:
        text += " [required]"
    elif found.default and found.show_default:
        text += f" [default: {getattr(found.default, 'value', found.default)}]"
    usage = f"{', '.join(options)} {value}"
    return Parameter(usage=usage, text=text, options=options, choices=choices)


def help_text(command: Command, width: int) -> str:
    """Return what ``--help`` prints."""
    parts = [f"Usage: {command.name} {command.usage}"]
    parts += (
        textwrap.fill(one, width, break_on_hyphens=False) for one in command.text.split("\n\n")
    )
    sections = {
        "Arguments": {one.usage: one.text for one in command.parameters if not one.options},
        "Options": {one.usage: one.text for one in command.parameters if one.options},
        "Commands": {one.word: one.summary for one in command.subcommands},
    }
    parts += (
        "\n".join([f"{title}:", *_rows(rows, width)]) for title, rows in sections.items() if rows
    )
    return "\n\n".join(parts)


def _rows(texts: Mapping[str, str], width: int) -> Iterator[str]:
    indent = " " * TEXT_COLUMN
    for usage, text in texts.items():
        first = f"  {usage}  ".ljust(TEXT_COLUMN)
        if len(first) > TEXT_COLUMN:
            yield first.rstrip()
            first = indent
        yield textwrap.fill(
            text, width, initial_indent=first, subsequent_indent=indent, break_on_hyphens=False
        )


def _write_help(found: Any, context: Any, formatter: Any) -> None:
    width = max(2 * TEXT_COLUMN, min(shutil.get_terminal_size().columns - 1, WIDTH_MAX))
    formatter.write(help_text(described(context.command_path, found), width))


class PlainCommand(TyperCommand):
    """A command with plain help."""

    @override
    def format_help(self, ctx: Any, formatter: Any) -> None:
        _write_help(self, ctx, formatter)


class PlainGroup(TyperGroup):
    """A command with subcommands and plain help."""

    @override
    def format_help(self, ctx: Any, formatter: Any) -> None:
        _write_help(self, ctx, formatter)
