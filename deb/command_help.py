"""Write the help texts of all commands as man pages and as completion for bash."""

import gzip
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from typer.main import get_command

from qlop import __version__
from qlop.adapters.system import paths
from qlop.cli import main
from qlop.cli.help import completion
from qlop.cli.help.command_table import DAILY, GROUPS
from qlop.cli.help.command_text import Command, described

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
    local command=qlop listed=qlop word typed=${COMP_WORDS[COMP_CWORD]}
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        if [[ ${options["$command $word"]-} ]]; then
            command+=" $word" listed=$command
        elif [[ $listed == qlop && ${commands["qlop $word"]-} ]]; then
            listed+=" $word"  # A group only lists commands.
        fi
    done
    local choices=${commands[$listed]-}
    [[ $typed != -* ]] || choices=${options[$command]}
    mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$typed")
}
complete -o default -F _qlop qlop
"""


def write(share: Path) -> None:
    """Write all files below ``share``, which is installed as ``/usr/share``."""
    program: Any = get_command(main.application())
    files = {"bash-completion/completions/qlop": _completion().encode()}
    for command in described("qlop", program).with_subcommands():
        page = "\n".join([*_man_page(command), ""]).encode()
        files[f"man/man1/{_page_name(command)}.1.gz"] = gzip.compress(page, mtime=0)
    for name, content in files.items():
        (share / name).parent.mkdir(parents=True, exist_ok=True)
        (share / name).write_bytes(content)


def _completion() -> str:
    """Return a script with all words, so that no key starts qlop."""
    inner, options = "", ""
    for typed, words in completion.read_words().items():
        if names := [word for word in words if word.startswith("-")]:
            options += f"\n        ['{typed}']='{' '.join(names)}'"
        if others := [word for word in words if word not in names]:
            inner += f"\n        ['{typed}']='{' '.join(others)}'"
    return _COMPLETION % (inner, options)


def _man_page(command: Command) -> Iterator[str]:
    name = _page_name(command)
    arguments = {one.usage: one.text for one in command.parameters if not one.options}
    yield f'.TH {name.upper()} 1 "" "qlop {__version__}" "qlop manual"\n.nh\n.ad l'
    yield f".SH NAME\n{name} \\- {_roff(command.summary)}"
    yield f".SH SYNOPSIS\n.B {_roff(command.name)}\n{command.usage}"
    yield ".SH DESCRIPTION"
    yield "\n.PP\n".join(map(_roff, command.text.split("\n\n")))
    yield from _section("ARGUMENTS", arguments)
    yield from _section("OPTIONS", {p.usage: p.text for p in command.parameters if p.options})
    sections = {"COMMANDS": DAILY, **GROUPS} if name == "qlop" else {}
    for title, group in sections.items():
        texts = {f"qlop-{word}(1)": text for word, (_, text) in group.items()}
        yield from _section(title.upper(), texts)
    inner = () if sections else command.subcommands
    yield from _section("COMMANDS", {f"{_page_name(one)}(1)": one.summary for one in inner})
    yield from _section("FILES", _FILES) if name == "qlop" else [".SH SEE ALSO\n.BR qlop (1)"]


def _page_name(command: Command) -> str:
    return command.name.replace(" ", "-")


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
