"""Ask a person questions, and read a secret without showing it."""

import os
import select
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager

import typer

from qlop.cli.printing import output, terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.value_class import value_class
from qlop.reporting import tty

PASTE_PAUSE_S = 0.5
"""Pasted text arrives without such pauses."""
LINE_BYTES = 4096


@value_class
class Dialog:
    """Questions on the terminal. With ``says_yes`` (``--yes``) nothing is asked."""

    says_yes: bool

    @property
    def can_ask(self) -> bool:
        """Return whether a person answers the questions."""
        return not self.says_yes and tty.can_ask()

    def confirm(self, question: str, *, default: bool | None = True) -> bool:
        """Return whether the answer is yes. Without a ``default``, Enter is no answer.

        Raises:
            CommandError: if there is no terminal.
        """
        if self.says_yes:
            return True
        if not tty.can_ask():
            raise CommandError(f"No terminal for the question: {question}", "in a script: --yes")
        return bool(typer.confirm(output.fitted(sys.stderr, question), default=default, err=True))

    def read_secret(self, prompt: str) -> str:
        """Return the lines that a person pastes.

        Raises:
            CommandError: if there is no terminal.
        """
        if not tty.can_ask():
            raise CommandError(
                "The secret of the API token is missing.",
                "in a script: --secret-file FILE, or the variable QLOP_API_TOKEN_SECRET",
            )
        terminal.error_console().print(output.fitted(sys.stderr, prompt), end="")
        with _without_echo(sys.stdin.fileno()) as source:
            text = _read_pasted(source)
        terminal.error_console().print()
        return text


def _read_pasted(source: int) -> str:
    """Return everything up to the first pause. The rest must not answer the next question."""
    text = ""
    while not text or _has_more(source):
        data = os.read(source, LINE_BYTES)
        if not data:
            raise typer.Abort
        text += data.decode(errors="replace")
    return text


def _has_more(source: int) -> bool:
    return bool(select.select([source], [], [], PASTE_PAUSE_S)[0])


@contextmanager
def _without_echo(source: int) -> Iterator[int]:
    before = termios.tcgetattr(source)
    hidden = termios.tcgetattr(source)
    hidden[3] &= ~termios.ECHO
    termios.tcsetattr(source, termios.TCSADRAIN, hidden)
    try:
        yield source
    finally:
        termios.tcsetattr(source, termios.TCSADRAIN, before)
