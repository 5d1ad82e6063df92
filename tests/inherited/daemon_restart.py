"""Restart the daemon of the inherited site while a command waits."""

import contextlib
import threading
from collections.abc import Callable, Iterator

import pytest

from qlop.cli import main
from tests.inherited import site as site_module
from tests.inherited.site import InheritedSite

Step = tuple[Callable[[], object], Callable[[], object]]
"""A condition, and what happens when it is true."""


@contextlib.contextmanager
def meanwhile(site: InheritedSite, *steps: Step) -> Iterator[list[int]]:
    """Take the steps in their order while commands wait. Yield the exit codes of these commands."""
    left = [*steps]
    codes: list[int] = []
    typist = threading.current_thread()
    is_busy = threading.Lock()
    advance = site.cluster.advance
    outcome = main.outcome

    def advance_with_steps(now: float) -> None:
        advance(now)
        if threading.current_thread() is not typist or is_busy.locked():
            return
        if left and left[0][0]():
            with is_busy:
                left.pop(0)[1]()

    def recorded_outcome(words: list[str]) -> int:
        codes.append(outcome(words))
        return codes[-1]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(site.cluster, "advance", advance_with_steps)
        patch.setattr(main, "outcome", recorded_outcome)
        patch.setattr(site_module, "TYPING_S", 0)  # The command also asks a daemon that starts.
        yield codes
    assert not left, "the command has ended before the last step"


def restart(site: InheritedSite, when: Callable[[], object], down_s: float = 20) -> list[Step]:
    """Return the steps that stop the daemon, and start a new one after ``down_s``."""
    stopped_at = []

    def stop() -> None:
        site.stop_daemon()
        stopped_at.append(site.seconds)

    return [(when, stop), (lambda: site.seconds > stopped_at[0] + down_s, site.start_daemon)]


def has_task(site: InheritedSite, verb: str) -> Callable[[], bool]:
    """Return the condition that PVE has begun one more task of this kind."""

    def count() -> int:
        return sum(f":{verb}:" in task.upid for task in site.cluster.world.tasks.values())

    before = count()
    return lambda: count() > before
