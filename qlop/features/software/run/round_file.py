"""Keep the last round of patching across a restart, so that it is told once, also if it was missed."""

from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import structlog
from pydantic import TypeAdapter, ValidationError

from qlop.features.software.plan.patch_round import takes_part
from qlop.features.software.plan.round_results import followed
from qlop.model.desired.state import Desired
from qlop.model.features.software import PatchRound
from qlop.model.status.status import Status
from qlop.system import atomic_file

NAME = "patching.json"
_GAP = timedelta(minutes=10)

log = structlog.get_logger(__name__)


class RoundFile:
    """``last`` is the stored round. Without ``saves``, nothing is written."""

    def __init__(self, path: Path, *, saves: bool) -> None:
        self._path, self._saves = path, saves
        self._seen_at: datetime | None = None
        self._format = TypeAdapter(PatchRound)
        self.last = PatchRound()
        try:
            self.last = self._format.validate_json(path.read_bytes())
        except FileNotFoundError:
            pass
        except (OSError, ValidationError):
            log.warning("the last round of patching can't be read", file=str(path))

    def added_to(self, status: Status, desired: Desired | None) -> Status:
        """Return a status whose round has the results of earlier cycles."""
        if status.is_read and status.patching is not None:
            was_off = self._seen_at is None or status.at - self._seen_at > _GAP
            self._seen_at, now = status.at, status.at + status.cluster_ahead
            self._save(followed(self.last, status.patching, now, was_off=was_off))
        elif self.last.guests and desired and not any(map(takes_part, desired.services.values())):
            self._save(PatchRound())
        return replace(status, patching=self.last) if self.last.guests else status

    def _save(self, patching: PatchRound) -> None:
        before, self.last = self.last, patching
        if patching == before or not self._saves:
            return
        try:
            atomic_file.write(self._path, self._format.dump_json(patching))
        except OSError as error:  # The status warns of this directory for guests.json.
            log.warning("the round of patching can't be saved", error=str(error))
