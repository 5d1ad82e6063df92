"""Describe the load test of a service."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from qlop.model.ids import GuestName

OVERTIME = timedelta(minutes=2)
"""How long k6 may run beyond its duration, for the setup and the last requests."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredLoadTest:
    """A run of k6 against the first guest of a service, or against its copy.

    Without a ``script``, each user requests ``path``. ``runner`` is the VM that runs k6 for a test
    in production, and None for a test on a copy. ``digest`` identifies all these settings.
    """

    scheme: str
    host: str
    port: int
    path: str
    script: str
    users: int
    duration: timedelta
    thresholds: Mapping[str, tuple[str, ...]]
    runner: GuestName | None
    digest: str

    @property
    def in_production(self) -> bool:
        """Return whether the load goes to a guest in use."""
        return self.runner is not None
