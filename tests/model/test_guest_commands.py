"""The list of the commands that take guests agrees with the command line."""

import importlib
import inspect

import pytest
from typer.models import ArgumentInfo

from qlop.cli.help.command_table import COMMANDS
from qlop.model.messages.guest_commands import FOR_ONE, FOR_SEVERAL

OTHER_ARGUMENTS = {
    "claim", "copy-server", "copy-vms", "drain", "dump", "dumps", "failback", "guests", "import",
    "maintain", "new", "not-ours", "plan", "rename", "rename-cluster", "report", "restore-dump",
    "setup", "token", "validate",
}  # fmt: skip
"""These take nodes, dumps, paths, unmanaged guests, or names as the manifests have them."""


def first_argument(path):
    """Return the type of a command's first argument, None if it has only options."""
    module, _, name = path.rpartition(".")
    function = getattr(importlib.import_module(f"qlop.cli.commands.{module}"), name)
    if not inspect.isfunction(function):
        return None
    for parameter in inspect.signature(function).parameters.values():
        match getattr(parameter.annotation, "__metadata__", ()):
            case [ArgumentInfo()]:
                return str(parameter.annotation.__origin__)
    return None


@pytest.mark.slow(reason="imports all commands")
def test_each_command_with_arguments_is_listed_as_it_takes_them():
    types = {name: first_argument(path) for name, (path, _) in COMMANDS.items()}
    listed = {name: text for name, text in types.items() if text and name not in OTHER_ARGUMENTS}

    assert {name for name in listed if "list[" in listed[name]} == FOR_SEVERAL
    assert {name for name in listed if "list[" not in listed[name]} == FOR_ONE
