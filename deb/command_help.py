"""Write the help texts of all commands as man pages and as completion for bash."""

import gzip
import inspect
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from typer.main import get_command

from qlop import __version__, paths
from qlop.cli import main

_FILES = {
    str(paths.SETTINGS): "The settings.",
    str(paths.DESIRED_STATE): "The manifests, unless they come from a git server.",
    str(paths.JOURNAL): "The journal of all changes. Do not delete it.",
    "/usr/share/doc/qlop/docs": "All guides. Start with tutorial.md.",
    "/usr/share/qlop": "Examples of manifests, and alert rules.",
}
_COMPLETION = """\
_qlop() {
    local -A commands=(%s)
    local -A options=(%s)
    local command=qlop word typed=${COMP_WORDS[COMP_CWORD]}
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        [[ " ${commands[$command]} " != *" $word "* ]] || command+=" $word"
    done
    local choices=${commands[$command]}
    [[ $typed != -* ]] || choices=${options[$command]}
    mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$typed")
}
complete -o default -F _qlop qlop
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameter:
    """An option, or an argument if ``options`` is empty."""

    usage: str
    text: str
    options: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    """A command. ``name`` is everything that a person types: ``qlop heal status``."""

    name: str
    text: str
    epilog: str
    parameters: tuple[Parameter, ...]
    subcommands: tuple["Command", ...]


def write(share: Path) -> None:
    """Write all files below ``share``, which is installed as ``/usr/share``."""
    commands = all_commands()
    files = {"bash-completion/completions/qlop": _completion(commands).encode()}
    for command in commands:
        page = "\n".join([*_man_page(command), ""]).encode()
        files[f"man/man1/{_page_name(command)}.1.gz"] = gzip.compress(page, mtime=0)
    for name, content in files.items():
        (share / name).parent.mkdir(parents=True, exist_ok=True)
        (share / name).write_bytes(content)


def all_commands() -> list[Command]:
    """Return ``qlop`` itself, then all its commands in the order of the help text."""
    return [*_with_subcommands(_command("qlop", get_command(main.application())))]


def _with_subcommands(command: Command) -> Iterator[Command]:
    yield command
    for inner in command.subcommands:
        yield from _with_subcommands(inner)


def _command(name: str, found: Any) -> Command:
    inner = getattr(found, "commands", {})
    return Command(
        name=name,
        text=inspect.cleandoc(found.help or ""),
        epilog=found.epilog or "",
        parameters=tuple(_parameter(one) for one in found.params if one.name != "help"),
        subcommands=tuple(_command(f"{name} {word}", one) for word, one in inner.items()),
    )


def _parameter(found: Any) -> Parameter:
    text = " ".join((found.help or "").split())
    if found.param_type_name == "argument":
        return Parameter(usage=found.name.upper(), text=text, options=())
    options = (*found.opts, *found.secondary_opts)
    value = "" if found.is_flag else f" {found.metavar or 'VALUE'}"
    return Parameter(usage=", ".join(options) + value, text=text, options=options)


def _completion(commands: list[Command]) -> str:
    """Return a script with all words. Typer's own starts qlop for each key, which is slow."""
    inner, options = "", ""
    for command in commands:
        words = [one.name.split()[-1] for one in command.subcommands]
        names = [name for one in command.parameters for name in one.options]
        inner += f"\n        ['{command.name}']='{' '.join(words)}'"
        options += f"\n        ['{command.name}']='{' '.join([*names, '--help'])}'"
    return _COMPLETION % (inner, options)


def _man_page(command: Command) -> Iterator[str]:
    name = _page_name(command)
    arguments = {one.usage: one.text for one in command.parameters if not one.options}
    usage = ["COMMAND"] if command.subcommands else arguments
    yield f'.TH {name.upper()} 1 "" "qlop {__version__}" "qlop manual"\n.nh\n.ad l'
    yield f".SH NAME\n{name} \\- {_roff(_summary(command))}"
    yield f".SH SYNOPSIS\n.B {_roff(command.name)}\n{' '.join(['[OPTIONS]', *usage])}"
    yield ".SH DESCRIPTION"
    yield "\n.PP\n".join(map(_roff, f"{command.text}\n\n{command.epilog}".strip().split("\n\n")))
    yield from _section("ARGUMENTS", arguments)
    yield from _section("OPTIONS", {p.usage: p.text for p in command.parameters if p.options})
    yield from _section(
        "COMMANDS", {f"{_page_name(one)}(1)": _summary(one) for one in command.subcommands}
    )
    yield from _section("FILES", _FILES) if name == "qlop" else [".SH SEE ALSO\n.BR qlop (1)"]


def _page_name(command: Command) -> str:
    return command.name.replace(" ", "-")


def _summary(command: Command) -> str:
    return command.text.partition("\n\n")[0]


def _section(title: str, entries: dict[str, str]) -> Iterator[str]:
    if entries:
        yield f".SH {title}"
    for term, text in entries.items():
        yield f".TP\n\\fB{_roff(term)}\\fR\n{_roff(text)}"


def _roff(text: str) -> str:
    """Return a paragraph as one line of a man page. Text in backticks is bold."""
    text = " ".join(text.split()).replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq")
    return "\\&" + re.sub(r"`([^`]+)`", r"\\fB\1\\fR", text)


if __name__ == "__main__":
    write(Path(sys.argv[1]))
