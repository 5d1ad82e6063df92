"""Only ``model/local_time.py`` reads and writes the times of people."""

import re
from pathlib import Path

import typer

import qlop
from qlop.cli import arguments, main

ROOT = Path(qlop.__file__).parent

FOR_PROGRAMS = {
    "model/local_time.py",
    "model/features/backups.py",
    "model/guest/owner_mark.py",
    "journal/run_output.py",
    "features/load_tests/run/k6_script.py",
    "cli/setup/files.py",
    "features/dumps/run/swap.py",
    "render/change_policy.py",
    "cli/commands/features/dumps.py",
}
"""Files with a format of their own: for names of files, databases and snapshots, marks, and windows."""

OWN_FORMAT = re.compile(r"strftime\(|\{[^{}]*:[^{}]*%[dH](?![^{}]*Z\})[^{}]*\}")
"""A format with a day or an hour. Those that end with Z are ISO 8601 for programs, or have a zone."""

MACHINE_ZONE = re.compile(r"\.astimezone\(\)|datetime\.now\(\)|\.today\(\)|localtime\(")
OWN_PARSER = re.compile(r"fromisoformat\([^()]*\)\.astimezone|strptime\(")


def files_with(pattern: re.Pattern[str], folder: str = "") -> set[str]:
    return {
        str(file.relative_to(ROOT))
        for file in (ROOT / folder).rglob("*.py")
        if pattern.search(file.read_text())
    }


def test_messages_have_no_time_format_of_their_own() -> None:
    assert files_with(OWN_FORMAT) <= FOR_PROGRAMS, "use utc_text of model/local_time.py"


def test_zone_of_the_machine_is_used_only_where_the_site_is_unknown() -> None:
    assert files_with(MACHINE_ZONE) == {
        "cli/arguments.py",
        "cli/commands/installation/setup.py",
    }


def test_commands_have_no_parser_for_times_of_their_own() -> None:
    assert files_with(OWN_PARSER, "cli") == set(), "use cli/arguments.py"


def test_every_option_with_a_time_says_that_it_is_in_the_zone_of_the_site() -> None:
    commands = vars(typer.main.get_command(main.application()))["commands"]
    options = {
        f"{name} {option.opts[0]}": option.help
        for name, command in commands.items()
        for inner in getattr(command, "commands", {name: command}).values()
        for option in inner.params
        if {"--at", "--until", "--since"} & {*option.opts} or option.metavar == "TIME"
    }

    assert {"restore --at", "approve --at", "suspend --until"} <= options.keys()
    assert [name for name, text in options.items() if arguments.HELP not in text] == [
        "restore-dump --at"
    ]
