"""Keep the incidents in a file beside the journal."""

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from qlop.model.history.incident import Incident
from qlop.model.reading import Known, Unknown
from qlop.system import atomic_file

NAME = "incidents.json"


def read(path: Path) -> Known[list[Incident]] | Unknown:
    """Return the incidents. Until a managing daemon has its file, they are those of its watcher."""
    for file in (path, path.with_name(f"watcher-{NAME}")):
        try:
            incidents = TypeAdapter(list[Incident]).validate_json(file.read_bytes())
        except FileNotFoundError:
            continue
        except OSError as error:
            return Unknown(f"{file} can't be read: {error.strerror}")
        except ValidationError:
            return Unknown(f"{file} is damaged")
        if file != path:  # The watcher has sent its news.
            incidents = [replace(incident, told_at=None) for incident in incidents]
        return Known(incidents)
    return Known([])


def write(path: Path, incidents: Iterable[Incident]) -> None:
    """Replace the file.

    Raises:
        OSError: if it can't be written.
    """
    content = TypeAdapter(list[Incident]).dump_json([*incidents], exclude_defaults=True)
    atomic_file.write(path, content)
