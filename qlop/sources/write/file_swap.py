"""Replace, create or delete a manifest in one step, unless a person has changed it."""

import contextlib
import ctypes
import errno
import fcntl
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from qlop.model.desired.manifest_edit import ManifestEdit, WriteError
from qlop.model.desired.manifest_files import MAX_FILE_BYTES
from qlop.sources import git
from qlop.sources.write import receiver, rules

_PART: Final = ".qlop-write.part"
_EXCHANGE: Final = 2
"""``RENAME_EXCHANGE`` of Linux."""
_ACL: Final = "system.posix_acl_access"


def store(root: Path, edit: ManifestEdit, before: bytes | None) -> bool:
    """Store the edit if the file still has the content ``before``, and return whether it had.

    Raises:
        WriteError: if the file can't be written now.
    """
    rules.check(edit)
    *folders, name = edit.file.split("/")
    try:
        if busy := git.unfinished_work(root):
            raise rules.unfinished(busy)
        with _opened(root, folders) as folder:
            with contextlib.suppress(OSError):  # NFS can't lock a folder.
                fcntl.flock(folder, fcntl.LOCK_EX)
            _remove_part(folder)
            try:
                is_stored = _change(folder, name, before, edit.content)
            except FileExistsError, FileNotFoundError:
                is_stored = False
            finally:
                _remove_part(folder)
            with contextlib.suppress(OSError):  # Some file systems can't sync a folder.
                os.fsync(folder)
            return is_stored
    except OSError as error:
        if error.errno in {errno.ELOOP, errno.ENOTDIR}:
            raise rules.not_plain(edit.file) from error
        message = f"qlop can't write {root / edit.file}: {error.strerror}."
        lasts = error.errno in {errno.EROFS, errno.EACCES, errno.EPERM}
        raise WriteError(message, receiver.INSTALL if lasts else "", is_refusal=lasts) from error


@contextlib.contextmanager
def _opened(root: Path, names: list[str]) -> Iterator[int]:
    """Yield a folder below ``root``, which is reached through no symlink."""
    with contextlib.ExitStack() as stack:
        folder = os.open(root, os.O_DIRECTORY)
        stack.callback(os.close, folder)
        for name in names:
            above, is_new = os.fstat(folder), name not in os.listdir(folder)  # noqa: PTH208 - a descriptor
            if is_new:
                os.mkdir(name, dir_fd=folder)
            folder = os.open(name, os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=folder)
            stack.callback(os.close, folder)
            if is_new:
                _give(folder, above, 0o777)
        yield folder


def _change(folder: int, name: str, before: bytes | None, content: bytes | None) -> bool:
    """Move the old file aside, and look at it again: a person may save at the last moment."""
    if content is not None:
        _write_part(folder, name if before is not None else None, content)
    if _content(folder, name) != before:
        return False
    if before is None:
        os.link(_PART, name, src_dir_fd=folder, dst_dir_fd=folder)
    elif content is None:
        os.rename(name, _PART, src_dir_fd=folder, dst_dir_fd=folder)
        if _content(folder, _PART) != before:
            os.link(_PART, name, src_dir_fd=folder, dst_dir_fd=folder)
            return False
    elif not exchange(folder, name):
        os.rename(_PART, name, src_dir_fd=folder, dst_dir_fd=folder)
    elif _content(folder, _PART) != before:
        if _content(folder, name) == content:
            os.rename(_PART, name, src_dir_fd=folder, dst_dir_fd=folder)
        return False
    return True


def exchange(folder: int, name: str) -> bool:
    """Swap a file with its new version. Return False where this is impossible, as on NFS."""
    call = getattr(ctypes.CDLL(None, use_errno=True), "renameat2", None)
    if call is None:
        return False
    if call(folder, _PART.encode(), folder, os.fsencode(name), _EXCHANGE) == 0:
        return True
    if (code := ctypes.get_errno()) in {errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP}:
        return False
    raise OSError(code, os.strerror(code))


@contextlib.contextmanager
def _plain_file(folder: int, name: str) -> Iterator[int]:
    file = os.open(name, os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=folder)
    try:
        if not stat.S_ISREG(os.fstat(file).st_mode):
            raise rules.not_plain(name)
        yield file
    finally:
        os.close(file)


def _content(folder: int, name: str) -> bytes | None:
    with contextlib.suppress(FileNotFoundError), _plain_file(folder, name) as file:
        return os.read(file, MAX_FILE_BYTES + 1)
    return None


def _write_part(folder: int, old_name: str | None, content: bytes) -> None:
    """Write the new version, with the owner and the rights of the old one, or of the folder."""
    part = os.open(_PART, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder)
    with os.fdopen(part, "wb") as stream:
        stream.write(content)
        stream.flush()
        if old_name is None:
            _give(part, os.fstat(folder), 0o664)
        else:
            with _plain_file(folder, old_name) as old:
                with contextlib.suppress(OSError):  # Most files have none.
                    os.setxattr(part, _ACL, os.getxattr(old, _ACL))
                _give(part, os.fstat(old), 0o777)
        os.fsync(part)


def _give(file: int, model: os.stat_result, mask: int) -> None:
    os.fchmod(file, model.st_mode & mask)
    with contextlib.suppress(PermissionError):  # Only root can give a file away.
        if os.fstat(file).st_gid != model.st_gid:
            os.fchown(file, -1, model.st_gid)
        if os.fstat(file).st_uid != model.st_uid:
            os.fchown(file, model.st_uid, -1)


def _remove_part(folder: int) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink(_PART, dir_fd=folder)
