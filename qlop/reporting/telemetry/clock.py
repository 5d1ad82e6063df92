"""The real ``Clock`` and ``Ids``: time, waiting and random values."""

import asyncio
import random
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Final

from qlop.adapters.system import progress

JUMP: Final = timedelta(minutes=1)
"""If the machine's clock differs by more, somebody has set it."""


def _machine_time() -> datetime:
    return datetime.now(UTC)


class SystemClock:
    """The machine's clock. If somebody sets it, this clock continues with the old time.

    So pauses and recent times stay correct. ``jump`` is the difference between the two, and
    ``follow`` uses the machine's new time.
    """

    def __init__(
        self,
        machine: Callable[[], datetime] = _machine_time,
        steady: Callable[[], float] = time.monotonic,
    ) -> None:
        """Start with the machine's time. ``steady`` returns seconds that nobody can set."""
        self._machine = machine
        self._steady = steady
        self.follow()

    def follow(self) -> None:
        """Continue with the time of the machine's clock."""
        self._at, self._since = self._machine(), self._steady()

    @property
    def jump(self) -> timedelta:
        """Return how far the machine's clock was set forward, 0 if it was not set."""
        jump = self._machine() - self._expected()
        return jump if abs(jump) > JUMP else timedelta()

    def now(self) -> datetime:
        """Return the current time in UTC."""
        machine = self._machine()
        expected = self._expected()
        if abs(machine - expected) > JUMP:
            return expected
        self._at = machine
        self._since = self._steady()
        return machine

    async def sleep(self, span: timedelta) -> None:
        """Wait for ``span``. Other tasks always run in between."""
        await progress.rest(asyncio.sleep(span.total_seconds()))

    def _expected(self) -> datetime:
        return self._at + timedelta(seconds=self._steady() - self._since)


class SystemIds:
    """Random ids and jitter. The same ``seed`` gives the same values, None gives any."""

    def __init__(self, seed: int | None = None) -> None:
        self._random = random.Random(seed)  # noqa: S311 - these values need not be secret

    def cycle_id(self) -> str:
        """Return eight hexadecimal digits. They identify a cycle in a year of logs."""
        return f"{self._random.getrandbits(32):08x}"

    def jitter(self) -> float:
        """Return a random number from 0 to 1, without 1."""
        return self._random.random()
