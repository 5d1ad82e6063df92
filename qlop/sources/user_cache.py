"""Keep results of commands in ``~/.cache/qlop``. Without it, they are only slower.

A pickle can run code. So files are used only if nobody else could have written them. This matters
with sudo, which can keep the home directory of another user.
"""

import contextlib
import os
import zlib
from pathlib import Path


def read(name: str) -> bytes | None:
    """Return the content of a file, None if it is missing or damaged."""
    try:
        with (_folder() / name).open("rb") as file:
            _check_own(os.fstat(file.fileno()))
            checksum, content = file.read(4), file.read()
    except OSError:
        return None
    return content if checksum == _checksum(content) and content else None


def write(name: str, content: bytes) -> None:
    """Replace a file, if that is possible."""
    with contextlib.suppress(OSError):
        folder = _folder()
        above = next(one for one in (folder, *folder.parents) if one.exists())
        if above.stat().st_uid != os.geteuid() or above == Path(above.root):
            return  # The home is that of another user, or does not exist.
        folder.mkdir(0o700, parents=True, exist_ok=True)
        _check_own(folder.stat())
        (folder / name).unlink(missing_ok=True)
        descriptor = os.open(folder / name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(_checksum(content) + content)


def _folder() -> Path:
    given = Path(os.environ.get("XDG_CACHE_HOME", ""))
    found = given if given.is_absolute() else Path(os.environ.get("HOME", ""), ".cache")
    if not found.is_absolute():
        raise FileNotFoundError
    return found / "qlop"


def _check_own(seen: os.stat_result) -> None:
    if seen.st_uid != os.geteuid() or seen.st_mode & 0o022:
        raise PermissionError


def _checksum(content: bytes) -> bytes:
    return zlib.crc32(content).to_bytes(4)
