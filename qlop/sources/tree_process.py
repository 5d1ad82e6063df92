"""Read manifests for a command, in a separate process.

If a network mount is down, a process that reads from it can't even be killed. After a time limit,
the command reports this and no longer waits for the process.
"""

import contextlib
import gc
import os
import pickle
import select
import signal
import sys
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, Final, NoReturn

from qlop.model.desired.manifest_files import SourceTree
from qlop.model.messages.finding import Finding
from qlop.sources import files

DEADLINE_S: Final = 30.0
"""The time limit. Ten thousand files take two seconds."""
END_S: Final = 2.0
"""How long to wait for the end of the killed process."""
HANGS: Final = "manifests-hang"
"""The code of the error after the time limit."""

type Read = Callable[[Path], SourceTree]


def as_folder(root: Path) -> SourceTree:
    """Return the manifests as a daemon reads them that has this directory in its settings."""
    return files.load(root)


def as_commit(root: Path) -> SourceTree:
    """Return the manifests of a clone as a daemon reads them that follows git."""
    from qlop.sources import work_tree  # noqa: PLC0415 - only the reading process needs it

    return work_tree.load(root)


def load(root: Path, deadline_s: float = DEADLINE_S, read: Read = as_folder) -> SourceTree:
    """Return the same as ``read``, or an error after the time limit."""
    with loading(root, deadline_s, read) as wait:
        return wait()


@contextlib.contextmanager
def loading(
    root: Path, deadline_s: float = DEADLINE_S, read: Read = as_folder
) -> Iterator[Callable[[], SourceTree]]:
    """Begin to read, and yield a function that waits for the result of ``load``."""
    with started(root, read) as stream:
        yield lambda: result(root, stream, deadline_s, wait_s=deadline_s)


@contextlib.contextmanager
def started(root: Path, read: Read = as_folder) -> Iterator[BinaryIO]:
    """Yield a stream that becomes readable when the process has read the manifests."""
    ours, theirs = os.pipe()
    # A new Python would take longer than the read. The copy needs no lock of another thread.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        pid = os.fork()
    if pid == 0:
        _read(root, read, theirs)
    os.close(theirs)
    with os.fdopen(ours, "rb") as stream:
        try:
            yield stream
        finally:
            os.kill(pid, signal.SIGKILL)
            if _is_readable(stream, END_S):
                os.waitpid(pid, 0)


def result(root: Path, stream: BinaryIO, deadline_s: float, *, wait_s: float = 0) -> SourceTree:
    """Return the manifests in the stream of ``started``, or the error for the time limit."""
    if not _is_readable(stream, wait_s):
        return SourceTree(root=str(root), files=(), findings=(hanging(str(root), deadline_s),))
    tree: SourceTree = pickle.loads(stream.read())  # noqa: S301 - our own process
    return tree


def _is_readable(stream: BinaryIO, wait_s: float) -> bool:
    waiting = select.poll()
    waiting.register(stream, select.POLLIN)
    return bool(waiting.poll(wait_s * 1000))


def _read(root: Path, read: Read, pipe: int) -> NoReturn:
    """Write the manifests to ``pipe``. If this hangs, it holds no lock or output of the command."""
    try:
        signal.signal(
            signal.SIGINT, signal.SIG_IGN
        )  # After Ctrl-C, the command ends this process.
        gc.disable()  # It would close files of the command, whose numbers are used again here.
        os.dup2(pipe, 1)
        os.closerange(3, os.sysconf("SC_OPEN_MAX"))
        with os.fdopen(1, "wb", closefd=False) as stream:
            stream.write(pickle.dumps(read(root)))
    except Exception as error:  # noqa: BLE001 - it is a bug, and is shown
        sys.excepthook(type(error), error, error.__traceback__)
    finally:
        os._exit(0)


def hanging(root: str, deadline_s: float) -> Finding:
    """Return the error for manifests that could not be read in time."""
    return Finding.error(
        HANGS,
        f"Reading the manifests in {root} took more than {deadline_s:g} s.",
        hint="Check whether a network mount is down.",
    )
