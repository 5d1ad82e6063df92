"""Copy the events of gateways to the audit trail: each one once, also after a restart."""

import json
from collections.abc import Callable, Iterable
from pathlib import Path

import structlog

from qlop.model.features.gateways import GatewayEvent
from qlop.model.ids import GuestName
from qlop.system import atomic_file
from qlop.text.json_value import Document, json_value

RUNS_KEPT = 2000
"""Old runs are remembered, because a restored gateway reports their events again."""

BYTES_MAX = 1024**2

log = structlog.get_logger(__name__)


def parse_copied(text: bytes) -> dict[str, int]:
    """Return the last copied event of each run, nothing if the text is invalid."""
    try:
        return {run: int(last) for run, last in json.loads(text).items()}
    except (ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        return {}


class GatewayTrail:
    """Remembers the last copied event of each run in ``file``. Without it, events are repeated."""

    def __init__(self, write: Callable[[str, Document], None], file: Path) -> None:
        self._write, self._file = write, file
        try:
            with file.open("rb") as stream:
                self._copied = parse_copied(stream.read(BYTES_MAX))
        except OSError:
            self._copied = {}

    def copy(self, guest: GuestName, events: Iterable[GatewayEvent]) -> None:
        """Write the new events, and the number of those that the guest no longer reports."""
        new = [one for one in events if one.number > self._copied.get(one.run, 0)]
        for one in new:
            if (missed := one.number - self._copied.pop(one.run, 0) - 1) > 0:
                self._write("gateway-events-missed", {"subject": guest, "count": missed})
            head: Document = {"subject": guest, "id": f"{one.run}-{one.number}"}
            facts = {"happened_at": one.at, **one.facts}
            self._write(one.event, head | {name: json_value(fact) for name, fact in facts.items()})
            self._copied[one.run] = one.number
        if new:
            self._save()

    def _save(self) -> None:
        self._copied = dict([*self._copied.items()][-RUNS_KEPT:])
        try:
            atomic_file.write(self._file, json.dumps(self._copied).encode())
        except OSError as error:
            log.warning("copied events not saved", error=str(error))
