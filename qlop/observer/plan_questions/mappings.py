"""Read the resource mappings, if a plan needs them."""

from datetime import datetime, timedelta

from qlop.model.observed.mappings import Mappings
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_mappings import parse_mappings
from qlop.pve.reads import api_reads

TIMEOUT_S = 5.0

PERIOD = timedelta(minutes=1)
"""How old the mappings may be. A new one is noticed after this time."""


class MappingReader:
    """Reads the mappings while a plan needs them."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_at: datetime | None = None
        self.found: Mappings = {}

    async def read_due(self, now: datetime, kinds: frozenset[str]) -> None:
        """Read the mappings of ``kinds`` if one is missing or old, and forget the others."""
        is_fresh = self._read_at is not None and abs(now - self._read_at) < PERIOD
        if is_fresh and kinds == self.found.keys():
            return
        self.found = {
            kind: await api_reads.ask(
                self._api, read_calls.mappings(kind), parse_mappings, TIMEOUT_S
            )
            for kind in sorted(kinds)
        }
        self._read_at = now
