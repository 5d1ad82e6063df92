"""Define the environment of a program in a guest: its machine, time, input and output.

Text is bytes decoded as Latin-1, so that programs can handle any data.
"""

import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from pvesim.core.engine import World
from pvesim.core.software import UnitState
from pvesim.core.state import Guest, Run

OUTPUT_MAX = 32 * 1024**2
"""Maximum output of a program in bytes. The guest agent returns 16 MiB of it."""

STEPS_MAX = 20_000
"""Maximum number of commands in a script. A script with more is an endless loop."""


class Killed(Exception):  # noqa: N818 - it is how a process ends
    """A signal has ended the shell."""

    def __init__(self, signal: int) -> None:
        super().__init__(signal)
        self.signal = signal


class EndlessLoop(Exception):  # noqa: N818 - it is how a process does not end
    """The script does not end."""


@dataclass(slots=True)
class Streams:
    """Standard input, output and error."""

    stdin: str = ""
    out: bytearray = field(default_factory=bytearray)
    err: bytearray = field(default_factory=bytearray)

    def write(self, text: str) -> None:
        """Write to standard output."""
        self.out.extend(text.encode("latin-1")[: max(0, OUTPUT_MAX - len(self.out))])

    def complain(self, text: str) -> None:
        """Write a line to standard error."""
        self.err.extend(f"{text}\n".encode("latin-1", "replace"))


@dataclass(slots=True)
class Session:
    """A process in a guest. ``seconds`` is the time that it has taken so far."""

    world: World
    guest: Guest
    pid: int
    seconds: float = 0.0
    steps: int = 0
    changes: list[tuple[float, str, UnitState | None]] = field(default_factory=list)
    """When the process starts or stops each service."""
    ends_system: bool = False
    """Whether the process has asked for a reboot or a power-off."""

    @contextmanager
    def ahead(self) -> Iterator[None]:
        """Show the process its own changes of services before they take effect.

        A script is evaluated at once, but its effects follow at their time.
        """
        run = self.guest.run
        assert run is not None
        now, run.units = run.units, dict(run.units)
        try:
            yield
        finally:
            run.units = now
        for after_s, name, state in self.changes:
            self._schedule(after_s, functools.partial(_set_unit, run, name, state))

    def set_unit(self, name: str, state: UnitState | None) -> None:
        """Change the state of a service. ``None``: the service is active."""
        run = self.guest.run
        assert run is not None
        _set_unit(run, name, state)
        if name == "haproxy.service":
            run.haproxy = None
        self.changes.append((self.seconds, name, state))

    def count_step(self) -> None:
        """Count a command.

        Raises:
            EndlessLoop: the script has run too many commands.
        """
        self.steps += 1
        if self.steps > STEPS_MAX:
            raise EndlessLoop

    def carry(self, size: int) -> None:
        """Add the time that a program needs for ``size`` bytes."""
        self.seconds += size / 1024**2 * self.world.spec.timing.guest_s_per_mib

    def later(self, act: Callable[[], None], *, after_s: float = 0.0) -> None:
        """Run ``act`` at the current time of the process, if the machine still runs then."""
        self._schedule(self.seconds + after_s, act)

    def _schedule(self, after_s: float, act: Callable[[], None]) -> None:
        if after_s == float("inf"):
            return
        run = self.guest.run

        def happen() -> None:
            if run is not None and self.guest.run is run:
                act()

        self.world.schedule(after_s, happen)


def _set_unit(run: Run, name: str, state: UnitState | None) -> None:
    if state is None:
        run.units.pop(name, None)
    else:
        run.units[name] = state
