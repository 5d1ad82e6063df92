"""The progress of ``apply``."""

import pytest
from rich.console import Console

from qlop.cli.printing.progress import Progress
from qlop.model.verdict import Converged
from tests.cli.scripts import result, subject
from tests.reporting.render import worlds


def test_event_is_a_line_without_a_terminal(
    capsys: pytest.CaptureFixture[str],
) -> None:
    with Progress(quiet=False) as progress:
        progress.event(worlds.EVENTS[0])
        progress.cycle(result())

    assert (
        capsys.readouterr().err == "07:58:45 UTC  node offline       pve2  node pve2 is offline\n"
    )


def test_quiet_progress_writes_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress(quiet=True) as progress:
        progress.event(worlds.EVENTS[0])

    assert capsys.readouterr().err == ""


def test_terminal_shows_a_bar_for_all_guests_and_one_per_action(
    capsys: pytest.CaptureFixture[str],
) -> None:
    terminal = Console(stderr=True, force_terminal=True, width=120)
    with Progress(quiet=False, console=terminal) as progress:
        progress.cycle(result(subject(Converged(), in_flight=True)))
        progress.cycle(result(subject(Converged())))

    shown = capsys.readouterr().err
    assert "guests match" in shown
    assert "clone template 9000 to web-1" in shown
    assert "1/1" in shown
