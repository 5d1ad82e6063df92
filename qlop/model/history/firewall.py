"""Describe the result of the probes for one service, as the journal has it."""

from dataclasses import dataclass
from datetime import datetime

from qlop.model.history.lifetime import Lifetime
from qlop.model.ids import ServiceName


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessProbed:
    """All paths to a service were probed. ``setup`` identifies the rules and the paths."""

    lifetime = Lifetime.IN_HISTORY
    at: datetime
    service: ServiceName
    setup: str
    proved: tuple[str, ...] = ()
    wrong: tuple[str, ...] = ()
    """Declared paths that are shut, and other paths that are open."""
    unproven: tuple[str, ...] = ()
    is_exposed: bool = False
    """The probe in the internet could connect, although this is not declared."""
    blocked_at: datetime | None = None
    """When the service was last proved to be blocked from the internet, now or earlier."""

    @property
    def summary(self) -> str:
        """Return the numbers of paths."""
        return (
            f"{len(self.proved)} proved, {len(self.wrong)} wrong, {len(self.unproven)} not proven"
        )
