"""Make sure that only one of several daemons on a machine makes changes.

The lease is a lock on a file, which the kernel releases when the process dies. It protects the
journal. ``cluster_lease`` protects against a daemon on another machine.
"""

import fcntl
import os
from pathlib import Path


class FileLease:
    """A lease that is a lock on a file."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._descriptor: int | None = None

    def acquire(self) -> bool:
        """Take the lease if it is free, and return whether this process has it now.

        Raises:
            OSError: if the file can't be opened.
        """
        if self._descriptor is not None:
            return True
        descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            return False
        self._descriptor = descriptor
        return True

    def release(self) -> None:
        """Release the lease."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
