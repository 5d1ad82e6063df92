"""Write a file or a folder from a backup to this machine.

Everything is written into a private folder first, and gets its name only when it is complete.
A guest chooses the names in its backup, so they are not trusted.
"""

import os
import posixpath
import shutil
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from compression import zstd
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import BinaryIO, Self, cast, override

from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.single_files.saved_tree import IncompleteError, Read

PART_BYTES = 256 * 1024
STAGING_PREFIX = "qlop-incomplete-"
_TYPE_OFFSET = 156


@contextmanager
def staged(target: Path) -> Iterator[Path]:
    """Yield a path to write to. It becomes ``target`` if the block succeeds, and is deleted if not.

    Raises:
        FileExistsError: if something has taken the name in the meantime.
    """
    staging = Path(tempfile.mkdtemp(prefix=STAGING_PREFIX, dir=target.parent))
    try:
        yield (path := staging / "part")
        # A rename overwrites. So first take the name, in a way that fails if it exists.
        is_folder = path.is_dir()
        if is_folder:
            target.mkdir()
        else:
            target.touch(mode=0o600, exist_ok=False)
        try:
            path.replace(target)
        except OSError:
            (target.rmdir if is_folder else target.unlink)()
            raise
    finally:
        shutil.rmtree(staging)


def new_file(path: Path) -> BinaryIO:
    """Open a new file that only its owner can read."""
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")


def copy(read: Read, file: BinaryIO, size_bytes: int) -> None:
    """Copy a stream that must have exactly this size.

    Raises:
        IncompleteError: if it has another size.
    """
    done = 0
    while done <= size_bytes and (part := read(PART_BYTES)):
        done += file.write(part)
    if done != size_bytes:
        raise IncompleteError(f"{done} bytes have arrived instead of {size_bytes}")


class _Expanded:
    """The content of a zstd stream, as a file for ``tarfile``. It notes where the data ends."""

    def __init__(self, read: Read) -> None:
        self._read = read
        self._frame = zstd.ZstdDecompressor()
        self.length = 0
        self.length_without_zeros = 0

    def read(self, count: int) -> bytes:
        """Return up to ``count`` bytes, or none at the end of the frame."""
        part = b""
        while not part and not self._frame.eof:
            packed = self._read(PART_BYTES) if self._frame.needs_input else b""
            if self._frame.needs_input and not packed:
                raise IncompleteError("the archive ends too early")
            try:
                part = self._frame.decompress(packed, count)
            except zstd.ZstdError as error:
                raise IncompleteError(f"the archive is damaged: {error}") from None
        if part != bytes(len(part)):
            self.length_without_zeros = self.length + len(part.rstrip(b"\0"))
        self.length += len(part)
        return part


class _Member(tarfile.TarInfo):
    """An entry of PVE's archives, in which an unset type always means a file.

    tarfile makes it a folder if the first 100 bytes of a long name end with a slash.
    """

    @override
    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> Self:
        member = super().frombuf(buf, encoding, errors)
        if buf[_TYPE_OFFSET] == 0:
            member.type = tarfile.REGTYPE
        return member


@dataclass(slots=True, kw_only=True)
class Unpacked:
    """The result of ``unpack``. Paths are relative to the folder."""

    files: int = 0
    size_bytes: int = 0
    empty_files: list[PurePosixPath] = field(default_factory=list)
    with_headers: list[PurePosixPath] = field(default_factory=list)
    """The files with headers of tar in them: archives, or files that have swallowed the next entries."""
    left_out: dict[PurePosixPath, str] = field(default_factory=dict)
    """The entries that were not created, and why."""


def unpack(
    read: Read,
    folder: Path,
    *,
    in_guest: PurePosixPath,
    has_top: bool,
    has_end_mark: bool,
    on_bytes: Callable[[int], None],
) -> Unpacked:
    """Create ``folder`` from a tar.zst stream of the folder ``in_guest``.

    With ``has_top``, all names begin with a name for the folder itself.
    The folder itself gets the mode 0700, so other users can read nothing in it.

    Raises:
        IncompleteError: if the stream is cut or damaged.
        CommandError: if a name leads outside the folder.
    """
    stream, writer = _Expanded(read), _Writer(folder, in_guest, on_bytes, has_top=has_top)
    try:
        with tarfile.open(fileobj=cast("BinaryIO", stream), mode="r|", tarinfo=_Member) as archive:
            while (member := archive.next()) is not None:
                writer.add(archive, member)
                vars(archive)["members"].clear()  # It would keep millions of entries.
            end = archive.offset
    except tarfile.TarError as error:
        raise IncompleteError(f"the archive is cut or damaged: {error}") from None
    while stream.read(PART_BYTES):
        pass
    # tarfile takes a cut or invalid header for the end of the archive.
    rest = stream.length - end
    if (
        stream.length_without_zeros > end
        or rest % tarfile.BLOCKSIZE
        or (has_end_mark and not rest)
    ):
        raise IncompleteError("the archive ends too early")
    return writer.finish()


class _Writer:
    """Creates the entries of an archive. Links come last, so that nothing is written through one."""

    def __init__(
        self,
        folder: Path,
        in_guest: PurePosixPath,
        on_bytes: Callable[[int], None],
        *,
        has_top: bool,
    ) -> None:
        folder.mkdir(mode=0o700)
        self._folder, self._in_guest, self._on_bytes = folder, in_guest, on_bytes
        self._skipped = int(has_top)
        self._folders: dict[PurePosixPath, tarfile.TarInfo | None] = {PurePosixPath(): None}
        self._links: dict[PurePosixPath, str] = {}
        self._result = Unpacked()

    def add(self, archive: tarfile.TarFile, member: tarfile.TarInfo) -> None:
        """Create one entry, or note it for later."""
        name = self._inside(member.name)
        path = self._folder / name
        if not name.parts:  # For a link to a folder, PVE sends the link and then the content.
            return
        if member.isdir():
            path.mkdir(mode=0o700)
            self._folders[name] = member
        elif member.issym():
            self._links[name] = member.linkname
        elif member.isreg() or member.islnk():
            self._add_file(archive, member, name)
        else:
            self._result.left_out[name] = "a device or a pipe"

    def _add_file(
        self, archive: tarfile.TarFile, member: tarfile.TarInfo, name: PurePosixPath
    ) -> None:
        path = self._folder / name
        if member.islnk():
            os.link(self._folder / self._inside(member.linkname), path)
        else:
            content = archive.extractfile(member)
            assert content is not None, "it is a regular file"
            with new_file(path) as file:
                while part := content.read(PART_BYTES):
                    self._on_bytes(file.write(part))
                    if tarfile.GNU_MAGIC in part and name not in self._result.with_headers[-1:]:
                        self._result.with_headers.append(name)
            set_mode_and_time(path, member.mode, member.mtime)
        self._result.files += 1
        self._result.size_bytes += member.size
        if not path.stat().st_size:
            self._result.empty_files.append(name)

    def _inside(self, text: str) -> PurePosixPath:
        """Return the path of an entry. It must be in a folder that this archive has created."""
        whole = PurePosixPath(text)
        name = PurePosixPath(*whole.parts[self._skipped :])
        if whole.is_absolute() or ".." in whole.parts or name.parent not in self._folders:
            raise CommandError(
                f"The archive has the name {text}, which could lead outside the folder."
                " Nothing was kept.",
                "Fetch the files that you need one by one, or choose another backup with --at.",
            )
        return name

    def finish(self) -> Unpacked:
        """Create the links, and give the folders their modes and times."""
        for name, target in self._links.items():
            parent = self._in_guest / name.parent
            in_guest = PurePosixPath(posixpath.normpath(parent / target))
            if in_guest.is_relative_to(self._in_guest):
                # This has `..` only at its beginning, so a chain of such links stays inside too.
                (self._folder / name).symlink_to(posixpath.relpath(in_guest, parent))
            else:
                self._result.left_out[name] = f"a link to {target}, outside this folder"
        for name, member in self._folders.items():
            if member is not None:
                set_mode_and_time(self._folder / name, member.mode | 0o700, member.mtime)
        return self._result


def set_mode_and_time(path: Path, mode: int, modified_s: float) -> None:
    """Set both as far as the file system allows. The bits setuid, setgid and sticky are dropped."""
    with suppress(OSError, OverflowError):
        path.chmod(mode & 0o777)
        os.utime(path, (modified_s, modified_s))
