"""List and download the files in one backup on a Proxmox Backup Server."""

import asyncio
import os
import re
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import PurePosixPath

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse, parse_resources
from qlop.adapters.pve.parsers.parse_file_restore import Entry, parse_entries
from qlop.cli.printing import terminal
from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known, Unknown
from qlop.ports import ErrorKind, Json, PortError, PveCall

Read = Callable[[int], bytes]

HELPER_WAIT_S = 300.0
"""How long PVE may need to start the VM that reads the disks in a backup."""
TASK_WAIT_S = 60.0
"""How long a task may run after the end of its stream."""
PAUSE_S = 0.25
_ATTEMPTS = 3
_STILL_WORKING = frozenset({503, 596})
_LOG_LINES = 50


class IncompleteError(Exception):
    """A download has ended too early, or is damaged. The message says how."""


def ask[T](api: ProxmoxerApi, call: PveCall, parser: Callable[[Json], Known[T] | Unknown]) -> T:
    """Return the parsed answer to a read.

    Raises:
        PortError: if the read fails, or its answer is invalid.
    """
    found = parser(asyncio.run(api.call(call)))
    if isinstance(found, Unknown):
        raise PortError(ErrorKind.INVALID, found.reason)
    return found.value


class SavedTree:
    """The files in a backup. Paths are PVE's: they begin with the name of an archive or a drive."""

    def __init__(self, api: ProxmoxerApi, volume: str, token_id: str) -> None:
        self._api, self._volume, self._token_id = api, volume, token_id
        self._folders: dict[PurePosixPath, Mapping[str, Entry]] = {}

    def entries(self, folder: PurePosixPath) -> Mapping[str, Entry]:
        """Return the entries of a folder by name.

        Raises:
            PortError: if it can't be listed.
        """
        if folder not in self._folders:
            self._folders[folder] = {entry.name: entry for entry in self._list(folder)}
        return self._folders[folder]

    def _list(self, folder: PurePosixPath) -> tuple[Entry, ...]:
        call = read_calls.backup_folder(self._volume, os.fsencode(folder))
        end_s, failures = time.monotonic() + HELPER_WAIT_S, 0
        while True:
            try:
                return ask(self._api, call, parse_entries)
            except PortError as error:
                if error.status in _STILL_WORKING and time.monotonic() < end_s:
                    terminal.show_note("PVE is still opening the backup. qlop asks again.")
                elif (
                    error.kind is not ErrorKind.TRANSIENT
                    or (failures := failures + 1) >= _ATTEMPTS
                ):
                    raise
            time.sleep(PAUSE_S)

    @contextmanager
    def download(self, path: PurePosixPath, *, is_folder: bool) -> Iterator[Read]:
        """Yield the reader of a file, or of a folder as tar.zst. Afterwards, check PVE's task.

        PVE does not name the task, so it is found by a comparison of the task lists.

        Raises:
            IncompleteError: if the task has failed, or its result is unknown.
            PortError: if PVE refuses the download, or the connection fails.
        """
        status = ask(self._api, read_calls.cluster_status(), parse_resources.parse_cluster_status)
        known: dict[NodeName, set[str]] = {}
        for node in (name for name, is_online in status.online.items() if is_online):
            with suppress(PortError):  # Behind a proxy, any node may get the download.
                known[node] = {task.upid for task in self._tasks(node)}
        call = read_calls.backup_download(self._volume, os.fsencode(path), is_folder=is_folder)
        try:
            with self._api.download(call) as read:
                yield read
        except IncompleteError as error:
            with suppress(PortError):
                raise IncompleteError(self._failure(known, path) or str(error)) from None
            raise
        if (failure := self._failure(known, path)) != "":
            raise IncompleteError(failure or "the result of its task `pbs-download` is unknown")

    def _tasks(self, node: NodeName) -> list[ObservedTask]:
        tasks = ask(self._api, read_calls.download_tasks(node), parse.parse_tasks)
        return [task for task in tasks if task.upid.endswith(f":{self._token_id}:")]

    def _failure(self, known: Mapping[NodeName, set[str]], path: PurePosixPath) -> str | None:
        """Return the error of the new task for a path: empty after a success, None if unknown."""
        end_s = time.monotonic() + TASK_WAIT_S
        while time.monotonic() < end_s:
            new: list[ObservedTask] = []
            for node, upids in known.items():
                with suppress(PortError):
                    new += (task for task in self._tasks(node) if task.upid not in upids)
            if len(new) > 1:  # A colleague fetches a file too.
                new = [task for task in new if _is_about(self._log(task), path)]
            if failed := next((one for one in new if one.exit_status not in {"", "OK"}), None):
                causes = (text for text in self._log(failed) if text.startswith("Error: "))
                cause = next(causes, failed.exit_status).removeprefix("Error: ")
                return f"the task `pbs-download` on {failed.node} has failed: {cause}"
            if new and all(task.exit_status for task in new):
                return ""
            time.sleep(PAUSE_S)
        return None

    def _log(self, task: ObservedTask) -> tuple[str, ...]:
        call = read_calls.task_log(task.node, task.upid, limit=_LOG_LINES)
        return ask(self._api, call, parse.parse_task_log)


def _is_about(log: tuple[str, ...], path: PurePosixPath) -> bool:
    """Return whether a log begins with a path. PVE may change characters that are not ASCII."""
    logged, wanted = (
        re.sub(r"[^!-~]", "", text).strip("/")
        for text in ("".join(log[:1]).partition(": ")[2], str(path).partition("\n")[0])
    )
    return logged == wanted
