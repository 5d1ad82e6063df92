"""Remember the time zone of the site while a command runs.

The terminal shows all times in this zone, and ``arguments`` reads them in it. The zone is looked
up only if a command has a time, because this may need the manifests.
"""

import contextlib
import functools
from collections.abc import Callable
from datetime import UTC, datetime

from qlop.model.times.local_time import with_local_times


class SiteZone:
    """The time zone of the site that a command is about."""

    def __init__(self) -> None:
        self._look_up: Callable[[], str | None] = lambda: None
        self.of_nodes = ""
        """As ``Status.zone_of_nodes``. Without a daemon, it is known once the cluster was read."""
        self.typed: list[tuple[str, datetime]] = []
        """The options with a time that were not shown in both zones yet."""

    def look_up_with(self, look_up: Callable[[], str | None]) -> None:
        """Call ``look_up`` once, when the zone is needed. If it fails, the zone is unknown."""

        @functools.cache
        def zone_if_possible() -> str | None:
            with contextlib.suppress(Exception):  # The commands that help with a bug must work.
                return look_up()
            return None

        self._look_up = zone_if_possible
        self.of_nodes = ""
        self.typed = []

    def use(self, zone: str | None) -> None:
        """Use a zone that is known already."""
        self._look_up = lambda: zone

    def name(self) -> str | None:
        """Return the name of the zone, None if it is unknown."""
        return self._look_up()

    def shown(self, text: str) -> str:
        """Return a message with its times in this zone. If it is unknown, they stay in UTC."""
        zone = self.name() if " UTC" in text else None
        return with_local_times(text, zone, datetime.now(UTC)) if zone else text


SITE_ZONE = SiteZone()
