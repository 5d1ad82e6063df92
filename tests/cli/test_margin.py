"""A terminal gets lines that end between words. Commands and pipes stay whole."""

import os
import sys
import termios

import pytest

from qlop.cli.printing import terminal
from qlop.model.cluster import privileges
from qlop.model.text.wrap import fitted
from qlop.reporting.render import pveum

TEXT = "The guest waits for an approval. Run `qlop approve web --for 2h` to allow the change."


def test_only_a_terminal_gets_broken_lines(capsys, monkeypatch):
    terminal.say(TEXT)
    assert capsys.readouterr().out == f"{TEXT}\n"

    leader, follower = os.openpty()
    termios.tcsetwinsize(follower, (24, 42))
    with (
        os.fdopen(leader) as screen,
        os.fdopen(follower, "w") as stream,
        monkeypatch.context() as patch,
    ):
        patch.setattr(sys, "stdout", stream)
        terminal.say(TEXT)

        assert screen.readline() == "The guest waits for an approval. Run\n"
        assert screen.readline() == "  `qlop approve web --for 2h` to allow the\n"


def test_colors_take_no_room():
    assert fitted("\x1b[1mone two\x1b[0m three four", 13) == "\x1b[1mone two\x1b[0m three\n  four"


@pytest.mark.parametrize(
    "text",
    [
        'pveum role add Qlop --privs "VM.Audit VM.Backup"',
        "  qlop revoke 1234  # approve the reboot of web",
        "To log in: ssh debian@192.0.2.101",
        "AllowedIPs = 10.0.0.0/24, 10.0.1.0/24",
    ],
)
def test_line_that_people_copy_stays_whole(text):
    assert fitted(text, 20) == text


def test_commands_of_setup_stay_whole():
    grants = privileges.grants_of([*privileges.Feature])
    text = "\n".join(pveum.setup_commands(grants, "qlop@pve!daemon"))

    assert fitted(text, 20) == text
