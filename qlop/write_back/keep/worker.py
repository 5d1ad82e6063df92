"""Read one request of ``process``, and answer with its patch: ``python -m`` this module."""

import contextlib
import pickle
import resource
import sys
from pathlib import Path

from qlop.cycle.controller.manifests.reader_source import MEMORY_BYTES_MAX
from qlop.sources import files
from qlop.write_back.keep.added_checks import patches_for
from qlop.write_back.keep.deleted_guest import removal_for
from qlop.write_back.keep.edited_guest import DeletedGuest, NewGuest
from qlop.write_back.keep.new_guest import manifest_for
from qlop.write_back.keep.patch import patch_for


def main() -> None:
    """Answer the request on standard input."""
    with contextlib.suppress(OSError, ValueError):  # A sandbox may not allow this.
        limit = 2 * MEMORY_BYTES_MAX  # The manifests are loaded before and after the edit.
        resource.setrlimit(resource.RLIMIT_DATA, (limit, limit))
    source, live, wishes, folder = pickle.load(sys.stdin.buffer)  # noqa: S301 - our own process
    tree = files.load(source) if isinstance(source, Path) else source
    patch: object
    match live:
        case list():
            patch = patches_for(tree, live, folder=folder)
        case NewGuest():
            patch = manifest_for(tree, live.inputs, live.vmid, wishes, folder=folder)
        case DeletedGuest():
            patch = removal_for(tree, live, folder=folder)
        case _:
            patch = patch_for(tree, live, wishes, folder=folder)
    pickle.dump(patch, sys.stdout.buffer)


if __name__ == "__main__":
    main()
