"""Keep the record of a copy in a file beside the journal."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from qlop.adapters.settings.settings import Settings
from qlop.cli import order_options
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import files
from qlop.model.text.json_value import json_value
from qlop.reporting.audit_trail.writer import Trail
from qlop.upkeep.lease.file_lease import FileLease

BYTES_MAX = 16 * 1024**2


@dataclass(frozen=True, slots=True)
class RecordFile[Record]:
    """The file of one copy. Only one process has it at a time."""

    path: Path
    form: TypeAdapter[Record]
    trail: Trail

    def read(self) -> Record | None:
        """Return the record, None if this copy has not begun."""
        try:
            with self.path.open("rb") as stream:
                return parse(self.path, self.form, stream.read(BYTES_MAX))
        except FileNotFoundError:
            return None

    def save(self, record: Record) -> None:
        """Write the record to the disk, and to the audit trail."""
        files.write(self.path, self.form.dump_json(record, indent=1).decode(), files.SECRET_MODE)
        self.trail.write(
            "copy-step", {"by": order_options.claimed_author(), "copy": json_value(record)}
        )


def parse[Record](path: Path, form: TypeAdapter[Record], text: bytes) -> Record:
    """Return the record in the text of the file ``path``.

    Raises:
        CommandError: if it is invalid.
    """
    try:
        return form.validate_json(text)
    except ValidationError:
        raise CommandError(
            f"{path} is damaged, so the state of the copy is unknown.",
            "docs/adopting.md#move-servers-in shows how to go back without this file.",
        ) from None


@contextmanager
def locked[Record](
    settings: Settings, name: str, kind: type[Record], trail: Trail
) -> Iterator[RecordFile[Record]]:
    """Yield the file of the copy ``name``.

    Raises:
        CommandError: if another process works on this copy.
    """
    folder = settings.journal.with_name("moving-in")
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    lock = FileLease(folder / f"{name}.lock")
    if not lock.acquire():
        raise CommandError(f"Another command is working on {name}.", "Wait for it, or end it.")
    try:
        yield RecordFile(folder / f"{name}.json", TypeAdapter(kind), trail)
    finally:
        lock.release()
