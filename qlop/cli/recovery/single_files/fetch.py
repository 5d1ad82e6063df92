"""Fetch a file or a folder from a backup, and check that it is complete."""

import os
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path, PurePosixPath

from qlop.adapters.pve.parsers.parse_file_restore import Entry, EntryKind
from qlop.cli.printing import progress, terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.single_files import local_copy
from qlop.cli.recovery.single_files.local_copy import Unpacked
from qlop.cli.recovery.single_files.locate import Place
from qlop.cli.recovery.single_files.request import ROOT, Request
from qlop.cli.recovery.single_files.saved_tree import IncompleteError, SavedTree
from qlop.model.text.line import Span, Tone, line
from qlop.model.units import rounded_size
from qlop.model.value_class import value_class
from qlop.ports import PortError

_OTHER_FOLDER = "Choose another folder with --to."
_HARD_LINK = "a hard link, whose content PVE sends only under its first name"


@value_class
class Fetched:
    """What was written. ``left_out`` has the reason for each path of the guest that was not."""

    target: Path
    files: int
    size_bytes: int
    left_out: dict[str, str]


def check_free(target: Path) -> None:
    """Check that nothing has the name of the result.

    Raises:
        CommandError: if something has.
    """
    if os.path.lexists(target):
        raise CommandError(f"{target} exists, and qlop overwrites nothing.", _OTHER_FOLDER)


def fetch(files: SavedTree, place: Place, request: Request, target: Path) -> Fetched:
    """Write a file or a folder to ``target``. After any error, ``target`` does not exist.

    Raises:
        CommandError: if the entry can't be fetched, or can't be written.
        IncompleteError: if the download is incomplete.
        PortError: if PVE refuses the download, or the connection fails.
    """
    _check_kind(place, request)
    try:
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        size, free = place.entry.size_bytes or 0, shutil.disk_usage(target.parent).free
        if size > free:
            raise CommandError(
                f"The file has {rounded_size(size)}, but {target.parent} has only"
                f" {rounded_size(free)} free.",
                _OTHER_FOLDER,
            )
        with local_copy.staged(target) as path:
            if place.entry.kind is EntryKind.FILE:
                done = _file(files, place, path)
            else:
                done = _folder(files, place, request, path)
    except OSError as error:
        raise CommandError(
            f"{target} can't be written: {error.strerror or error}. Nothing was kept.",
            _OTHER_FOLDER,
        ) from None
    left_out = {str(request.path / name): why for name, why in sorted(done.left_out.items())}
    return Fetched(target=target, files=done.files, size_bytes=done.size_bytes, left_out=left_out)


def _check_kind(place: Place, request: Request) -> None:
    """Refuse the entries for which PVE would send an empty zip archive."""
    if place.entry.kind is EntryKind.LINK:
        raise CommandError(
            f"{request.path} is a link, and PVE can't send a single link.",
            "Ask for its target. To see the target, fetch the folder:"
            f" {request.command(request.path.parent, None)}",
        )
    if place.entry.kind is EntryKind.HARD_LINK:
        raise CommandError(
            f"{request.path} is {_HARD_LINK}.",
            "Ask for the other name of this file, or restore a copy of the guest.",
        )
    if place.entry.kind is EntryKind.SPECIAL:
        raise CommandError(f"{request.path} is a device, a pipe or a socket. It has no content.")


def _file(files: SavedTree, place: Place, path: Path) -> Unpacked:
    size = place.entry.size_bytes or 0
    with (
        progress.byte_bar(size, terminal.error_console()) as add,
        files.download(place.in_backup, is_folder=False) as read,
        local_copy.new_file(path) as file,
    ):

        def counted(count: int) -> bytes:
            add(len(part := read(count)))
            return part

        local_copy.copy(counted, file, size)
        file.flush()
        os.fsync(file.fileno())
    if place.entry.modified_at is not None:
        local_copy.set_mode_and_time(path, 0o600, place.entry.modified_at.timestamp())
    return Unpacked(files=1, size_bytes=size)


def _folder(files: SavedTree, place: Place, request: Request, path: Path) -> Unpacked:
    is_vm = place.file_system is not None
    with (
        progress.byte_bar(None, terminal.error_console()) as add,
        files.download(place.in_backup, is_folder=True) as read,
    ):
        done = local_copy.unpack(
            read,
            path,
            in_guest=request.path,
            has_top=is_vm or place.path != ROOT,
            has_end_mark=not is_vm,  # `tar_directory` in the helper VM writes none.
            on_bytes=add,
        )
    if is_vm:
        _compare(files, place, path, done)
    else:
        for name in [*_hard_links(files, place, done.empty_files)]:
            (path / name).unlink()
            done.files -= 1
            done.left_out[name] = _HARD_LINK
    return done


def _compare(files: SavedTree, place: Place, path: Path, done: Unpacked) -> None:
    """Compare a folder with PVE's list. The helper VM skips what it can't read, without an error.

    If it fails within a file, the next entries become the rest of that file. They are then missing
    in its folder, or above it. A list for each subfolder would take too long.
    """
    suspects = (folder for name in done.with_headers for folder in name.parents)
    for folder in sorted({PurePosixPath(), *suspects}):
        for name in (folder / entry.name for entry in _listed(files, place.in_backup / folder)):
            if not os.path.lexists(path / name) and name not in done.left_out:
                raise IncompleteError(f"the archive lacks {name}")


def _hard_links(
    files: SavedTree, place: Place, empty_files: list[PurePosixPath]
) -> Iterator[PurePosixPath]:
    """Yield the empty files that are hard links. ``create_tar`` sends these without content."""
    empty = frozenset(empty_files)
    folders = sorted({name.parent for name in empty})
    with progress.count_bar(
        "checking empty files", len(folders), terminal.error_console()
    ) as show:
        for count, folder in enumerate(folders):
            show(count)
            for entry in _listed(files, place.in_backup / folder):
                if entry.kind is EntryKind.HARD_LINK and folder / entry.name in empty:
                    yield folder / entry.name


def _listed(files: SavedTree, folder: PurePosixPath) -> Iterable[Entry]:
    """Return the entries for a comparison. A very large folder can be fetched, but not listed."""
    try:
        return files.entries(folder).values()
    except PortError as error:
        text = f"{folder} can't be listed, so files in it may be missing or empty: {error}"
        terminal.show_on_stderr([line(Span(text, Tone.WARN))])
        return ()
