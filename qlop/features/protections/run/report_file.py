"""Keep the state of the protections across a restart, so that no fault is ended or told twice."""

from pathlib import Path

import structlog
from pydantic import TypeAdapter, ValidationError

from qlop.model.features.protections.report import ProtectionReport
from qlop.system import atomic_file

log = structlog.get_logger(__name__)


class ReportFile:
    """Until the file exists, ``earlier`` is read. Without ``saves``, nothing is written."""

    def __init__(self, path: Path, *, earlier: Path, saves: bool) -> None:
        self._path = path
        self._earlier = earlier
        self._saves = saves
        self._format = TypeAdapter(ProtectionReport)

    def read(self) -> ProtectionReport:
        """Return the stored report, an empty one if there is none."""
        try:
            path = self._path if self._path.exists() else self._earlier
            return self._format.validate_json(path.read_bytes())
        except FileNotFoundError:
            pass
        except (OSError, ValidationError):
            log.warning("earlier states of protections can't be read", file=str(self._path))
        return ProtectionReport()

    def save(self, report: ProtectionReport) -> None:
        """Write the report. That a protection works is not stored, because it needs fresh proof."""
        if not self._saves:
            return
        stored = self._format.dump_json(report, exclude={"working", "is_reading"})
        try:
            atomic_file.write(self._path, stored)
        except OSError as error:  # The status warns of this directory for guests.json.
            log.warning("states of protections can't be saved", error=str(error))
