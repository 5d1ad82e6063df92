"""Remember the run that may have left something, and let only one run use a directory."""

import fcntl
import json
import os
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import IO

from accept import waiting
from accept.errors import CheckError, RefusedError
from accept.options import Options

FILE = "unfinished.json"


@dataclass
class Record:
    """A run, and where to look for its things. It is saved before the first of them exists."""

    run: str
    endpoints: list[str]
    first_vmid: int
    storages: list[str]
    backup_storage: str | None
    dark_node: str = ""
    """The node whose power the run has cut."""
    backups_stay: bool = False

    @classmethod
    def of(cls, run: str, given: Options) -> "Record":
        """Return the record of a run with these options."""
        return cls(
            run,
            given.endpoints,
            given.first_vmid,
            given.storages,
            given.backup_storage,
            backups_stay=given.backups_stay,
        )

    def options(self, given: Options) -> Options:
        """Return the options for the clean-up of this run."""
        if not set(self.endpoints) & set(given.endpoints):
            raise RefusedError(
                f"Run {self.run} on {self.endpoints[0]} is not cleaned up. Name that node too."
                " For another cluster, use another --directory."
            )
        return replace(
            given,
            first_vmid=self.first_vmid,
            storages=self.storages,
            backup_storage=self.backup_storage,
            backups_stay=self.backups_stay or given.backups_stay,
        )

    def save(self, directory: Path) -> None:
        """Write the record, so that it outlasts a power cut."""
        write_whole(directory / FILE, json.dumps(asdict(self)))


def unfinished(directory: Path) -> Record | None:
    """Return the record of the run that was not cleaned up, if there is one."""
    try:
        return Record(**json.loads((directory / FILE).read_text()))
    except FileNotFoundError:
        return None
    except (ValueError, TypeError):
        raise RefusedError(
            f"{directory / FILE} is damaged. Delete it, and run the command again."
        ) from None


def write_whole(path: Path, text: str) -> None:
    """Replace a file, so that no reader sees a part of it."""
    new = path.with_name(f".{path.stem}.new")
    with new.open("w") as stream:
        stream.write(text)
        stream.flush()
        os.fsync(stream.fileno())
    new.replace(path)


def lock(directory: Path) -> IO[str]:
    """Return the open lock of the directory. The processes of qlop inherit it."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    stream = (directory / "lock").open("w")

    def take() -> None:
        try:
            fcntl.flock(stream, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise CheckError from None

    try:
        waiting.until(take, 5)
    except CheckError:
        stream.close()
        raise RefusedError(f"Another scripts/accept uses {directory}. Wait for its end.") from None
    return stream
