"""Compare the clock of this machine with the clocks of the nodes.

Each answer of the API has the time of its node.
"""

from datetime import datetime, timedelta
from statistics import median_low
from typing import Final

from qlop.model.messages.finding import Finding
from qlop.model.units import format_span
from qlop.ports import Clock

AGREES: Final = timedelta(minutes=1)
"""Smaller differences are ignored, because an answer may take some seconds."""

JITTER: Final = timedelta(seconds=10)
"""Smaller changes of a difference are ignored. Answers take time, and their time is in seconds."""

CODE: Final = "clock-differs"


class ClusterClock:
    """The difference between ``clock`` and the clock of each node that has answered."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._differences: dict[str, timedelta] = {}

    def note(self, endpoint: str, date: datetime) -> None:
        """Note that ``endpoint`` has sent an answer with the time ``date``."""
        difference, known = date - self._clock.now(), self._differences.get(endpoint)
        if known is None or abs(difference - known) > JITTER:
            self._differences[endpoint] = difference

    @property
    def ahead(self) -> timedelta:
        """Return how far the clock of the median node is ahead, 0 if the clocks agree."""
        if not self._differences:
            return timedelta()
        difference = median_low(self._differences.values())
        return difference if abs(difference) > AGREES else timedelta()

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the clocks do not agree."""
        ahead = self.ahead
        if not ahead:
            return ()
        size = format_span(timedelta(seconds=round(abs(ahead).total_seconds())))
        direction = "behind" if ahead > timedelta() else "ahead of"
        return (
            Finding.warning(
                CODE,
                f"The clock of this machine is {size} {direction} the cluster's."
                " Nothing that loses data is done until the clocks agree.",
                hint="Correct the wrong clock. To find it, run `timedatectl` here and on the nodes.",
            ),
        )
