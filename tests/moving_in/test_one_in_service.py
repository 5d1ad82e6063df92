"""The application never runs on the source and in a guest at the same time."""

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn, override

import pytest

from qlop.adapters.settings.connections import GuestSshSettings
from qlop.moving_in import machine
from qlop.moving_in.connections import Connections
from qlop.moving_in.failure import CopyError
from qlop.moving_in.machine import Machine
from qlop.moving_in.server_copy import ServerCopy
from qlop.moving_in.server_record import ServerRecord
from qlop.ports import CommandResult, GuestShell
from tests.moving_in.test_checks import RECORD


@pytest.mark.real
def test_unit_that_does_not_stop_is_an_error(tmp_path: Path) -> None:
    steps = """folder=$2 units=$2
    systemctl() { [ "$*" != "stop app" ]; }
    hold app worker"""
    shell, option, script, *arguments = machine.command("true", str(tmp_path))

    ended = subprocess.run(
        [shell, option, script + steps, *arguments], capture_output=True, text=True, check=False
    )

    assert (ended.returncode, ended.stderr) == (1, "These units do not stop: app.\n")


def unexpected(*_: object) -> NoReturn:
    raise AssertionError("the undo has begun")


class ShellOfAnotherCopy(GuestShell):
    @override
    async def run(self, command: Sequence[str], *, timeout_s: float) -> CommandResult:
        assert command[-1] == "facts"
        return CommandResult(status=0, output="id another")

    @override
    def start(self, command: Sequence[str], *, timeout_s: float) -> NoReturn:
        unexpected()


class SwitchedSource(Connections):
    @override
    async def source(self, record: ServerRecord) -> Machine:
        return Machine("old", ShellOfAnotherCopy())


async def test_undo_does_not_start_a_source_that_was_switched_to_another_guest(
    tmp_path: Path,
) -> None:
    copy = ServerCopy(
        record=RECORD,
        connections=SwitchedSource(GuestSshSettings(key_file=tmp_path, known_hosts=tmp_path)),
        save=unexpected,
        say=unexpected,
        check_allowed=unexpected,
        is_guest_off=unexpected,
    )

    with pytest.raises(CopyError, match="switched to another guest"):
        await copy.undo()
