"""Notice a change of the manifests within a tenth of a second."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

from watchfiles import Change, awatch

from qlop.sources import tree_walk

QUIET_MS = 20
"""Changes are reported when nothing was written for this time."""
DEBOUNCE_MS = 500
"""While files change continuously (a checkout), changes are reported at least this often."""
CHECK_EVERY_S = 1.0
"""How often to check that the path still belongs to the watched directory.

The kernel watches the directory, not its path. If somebody replaces the directory, the kernel does
not report changes in the new one.
"""

_Identity = tuple[int, int] | None
"""Device and inode of a directory, None if it does not exist."""


async def changes(root: Path) -> AsyncIterator[None]:
    """Yield each time when something in ``root`` may have changed.

    It also yields when the directory is removed, created or replaced.
    """
    while True:
        while (identity := _identity(root)) is None:  # noqa: ASYNC110 - there is no event for this
            await asyncio.sleep(CHECK_EVERY_S)
        with suppress(FileNotFoundError):  # The directory may disappear before the watch starts.
            async for _ in _changes_of(root, identity):
                yield
        yield


async def _changes_of(root: Path, identity: _Identity) -> AsyncIterator[None]:
    """Yield for each change until ``root`` is another directory.

    It also yields at the start, because earlier changes were not noticed.
    """
    ours, is_first = _Filter(root), True
    async for batch in awatch(
        ours.root,
        watch_filter=ours,
        debounce=DEBOUNCE_MS,
        step=QUIET_MS,
        rust_timeout=int(CHECK_EVERY_S * 1000),
        yield_on_timeout=True,
    ):
        if batch or is_first:
            yield
        is_first = False
        if _identity(root) != identity:
            return


class _Filter:
    """Ignores hidden files in the root, especially those of git."""

    def __init__(self, root: Path) -> None:
        self.root = root.absolute()
        self._depth = len(self.root.parts)

    def __call__(self, change: Change, path: str) -> bool:
        """Return whether a change of ``path`` may change the result of ``files.load``."""
        del change
        return not any(tree_walk.is_hidden(part) for part in Path(path).parts[self._depth :])


def _identity(root: Path) -> _Identity:
    try:
        seen = root.stat()
    except OSError:
        return None
    return (seen.st_dev, seen.st_ino)
