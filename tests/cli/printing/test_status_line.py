"""A slow command shows its progress on a terminal."""

import contextlib
import io
import threading
from types import SimpleNamespace

import pytest

from qlop.cli.printing import status_line


class Terminal(io.StringIO):
    def isatty(self):
        return True


def test_line_appears_while_the_command_is_busy_and_is_removed(monkeypatch):
    monkeypatch.setattr(status_line, "DELAY_S", 0)
    asked = threading.Event()
    with (
        contextlib.redirect_stderr(Terminal()) as shown,
        status_line.showing(lambda: asked.set() or "reading"),
    ):
        asked.wait()

    assert "reading ." in shown.getvalue()
    assert shown.getvalue().endswith("\r\x1b[K")


def test_quick_command_shows_nothing(monkeypatch):
    monkeypatch.setattr(status_line, "DELAY_S", 3600)
    with contextlib.redirect_stderr(Terminal()) as shown, status_line.showing(lambda: "reading"):
        pass

    assert shown.getvalue() == ""


@pytest.mark.parametrize(("read", "text"), [(1, "reading guests: 1/3"), (3, "checking 3 guests")])
def test_line_counts_the_guests_that_were_read(read, text):
    guests = SimpleNamespace(guests=range(3), read_at=range(read))

    assert status_line.reading_text(SimpleNamespace(cache=SimpleNamespace(guests=guests))) == text
