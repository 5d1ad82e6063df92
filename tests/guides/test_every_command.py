"""A test runs each block of commands in the documentation."""

import ast
import functools
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import typer

from qlop.cli import main
from qlop.cli.help.command_table import GROUPS
from tests.guides import blocks, not_run
from tests.guides.blocks import Block

pytestmark = pytest.mark.slow  # reads all tests and all pages

_COMMAND = re.compile(r"^(qlop [a-z]|(sudo|pve[a-z]+|qm|pct|git|apt\S*|systemctl|curl) |scripts/)")


@functools.cache
def claimed() -> frozenset[Block]:
    """Return the blocks in all ``guide`` markers. Their tests fail if they leave one out."""
    sources = [file.read_text() for file in (blocks.ROOT / "tests").rglob("test_*.py")]
    return frozenset(
        block
        for source in sources
        if "mark.guide" in source
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "pytest.mark.guide"
        for block in blocks.with_commands(*map(ast.literal_eval, node.args))
    )


def all_blocks() -> list[Block]:
    return [block for page in blocks.PAGES for block in blocks.of_page(page)]


def test_every_block_of_commands_is_run_by_a_test() -> None:
    untested = [
        block.place
        for block in all_blocks()
        if block not in claimed() and not all(map(not_run.is_listed, block.script.splitlines()))
    ]

    assert not untested, "tests/guides/guide.py shows how to run these:\n" + "\n".join(untested)


def test_commands_are_in_shell_blocks() -> None:
    assert [one.place for one in all_blocks() if not one.script and _COMMAND.match(one.text)] == []


@pytest.mark.real
@pytest.mark.parametrize("beginning", not_run.BEGINNINGS)
def test_command_that_is_not_run_is_in_use_and_valid_shell(beginning: str) -> None:
    lines = [line for block in all_blocks() for line in block.script.splitlines()]
    found = [line for line in lines if not_run.begins_with(line, beginning)]

    assert found, (
        "No page has this command. Remove it from the table in docs/development/testing.md."
    )
    subprocess.run(["bash", "-n"], input="\n".join(found), text=True, check=True)


@pytest.mark.real
def test_packages_in_commands_exist() -> None:
    """The tests use the same programs as the guides, so they are installed."""
    scripts = "".join(block.script for block in all_blocks())
    words = " ".join(re.findall(r"apt(?:-get)? install ([^#&\n]+)", scripts)).split()
    packages = [word for word in words if word[0].isalpha()]

    assert packages
    subprocess.run(["dpkg-query", "--show", *packages], check=True)


@pytest.mark.real
def test_verbs_and_units_of_systemctl_exist() -> None:
    scripts = "".join(block.script for block in all_blocks())
    calls = re.findall(r"^systemctl (\S+) (?:--\S+ )*([\w-]+)", scripts, re.MULTILINE)
    usage = subprocess.check_output(["systemctl", "--help"], text=True)
    folders = (blocks.ROOT / "systemd", Path("/lib/systemd/system"))
    units = {file.stem for folder in folders for file in folder.iterdir()}

    assert calls
    assert [
        (verb, unit) for verb, unit in calls if f"  {verb} " not in usage or unit not in units
    ] == []


def test_commands_and_options_in_sentences_exist() -> None:
    program = typer.main.get_command(main.application())
    mentions = [
        (page, words)
        for page in blocks.PAGES
        for words in re.findall(r"`qlop\s([a-z][^`|]*)`", (blocks.DOCS / page).read_text())
        if words not in GROUPS  # The name of a group shows its help.
    ]

    assert len(mentions) > 100
    assert [(page, words) for page, words in mentions if not exists(program, words.split())] == []


def exists(command: Any, words: list[str]) -> bool:
    if hasattr(command, "commands") and words and words[0][0].islower():
        return words[0] in command.commands and exists(command.commands[words[0]], words[1:])
    known = {name for one in command.params for name in (*one.opts, *one.secondary_opts)}
    return {word.partition("=")[0] for word in words if word.startswith("--")} <= {
        *known,
        "--help",
    }
