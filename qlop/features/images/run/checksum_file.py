"""Find the checksum of a download in the publisher's file with checksums."""

import re
from posixpath import normpath
from urllib.parse import unquote, urlsplit

from qlop.adapters.system import progress
from qlop.ports import ErrorKind, Mirrors, PortError

BYTES_MAX = 4 * 1024 * 1024
TIMEOUT_S = 120

_DIGITS = r"(?P<digits>[0-9a-fA-F]{128}|[0-9a-fA-F]{64})"
_LINES = (
    re.compile(rf"{_DIGITS}(?:[ \t]+\*?(?P<name>.+))?"),
    re.compile(rf"SHA2?-?(?:256|512) ?\((?P<name>.+)\) ?= ?{_DIGITS}"),
)
"""The lines of GNU's and of BSD's programs. No line of a PGP signature fits them."""


async def read_checksum(mirrors: Mirrors, checksums_url: str, url: str) -> str:
    """Return ``ALGORITHM:DIGITS`` for the file at ``url``.

    Raises:
        PortError: if the checksums can't be read, or have no line for this file.
    """
    body, where = bytearray(), checksums_url.partition("?")[0]
    try:
        async with (
            progress.within(TIMEOUT_S),
            mirrors.open(checksums_url, is_verified=False) as file,
        ):
            while len(body) <= BYTES_MAX and (part := await file.read()):
                body += part
    except TimeoutError:
        message = f"qlop can't read {where}: it has not arrived within {TIMEOUT_S} s"
        raise PortError(ErrorKind.TRANSIENT, message) from None
    if len(body) > BYTES_MAX:
        raise PortError(ErrorKind.INVALID, f"no checksum in {where}: it is larger than 4 MiB")
    path = unquote(urlsplit(url).path)
    found = checksum_in(
        body.decode("utf-8-sig", errors="replace"), path, unquote(urlsplit(checksums_url).path)
    )
    if not found:
        name = path.rpartition("/")[2]
        message = f"no checksum in {where}: it must have one SHA-256 or SHA-512 for {name}"
        raise PortError(ErrorKind.INVALID, message)
    return found


def checksum_in(text: str, path: str, list_path: str = "") -> str:
    """Return ``ALGORITHM:DIGITS`` for the file with this path, empty if that is not clear.

    Names are relative to ``list_path``. The only name in ``FILE.sha256`` counts for ``FILE``,
    because a link to the newest build has the checksum file of that build.
    """
    entries = [
        (found["digits"].lower(), _name(found["name"] or "", line))
        for line in text.splitlines()
        for pattern in _LINES
        if len(line) < 2000 and (found := pattern.fullmatch(line.strip().removeprefix("\\")))
    ]
    name = path.rpartition("/")[2]
    folder, _, list_name = list_path.rpartition("/")
    names = {one for _, one in entries}
    is_own = len(names) == 1 and (names <= {"", "-"} or list_name.startswith(f"{name}."))
    fitting = (
        {digits for digits, one in entries if normpath(f"{folder}/{one}") == path}
        or {digits for digits, one in entries if one and path.endswith(f"/{one}")}
        or {digits for digits, one in entries if one and one.rpartition("/")[2] == name}
        or {digits for digits, _ in entries if is_own}
    )
    for algorithm, length in (("sha512", 128), ("sha256", 64)):
        if digests := [one for one in fitting if len(one) == length]:
            return f"{algorithm}:{digests[0]}" if len(digests) == 1 else ""
    return ""


def _name(written: str, line: str) -> str:
    """Return the name in a line. After a backslash at its start, backslashes are doubled."""
    return (written.replace("\\\\", "\\") if line.startswith("\\") else written).removeprefix("./")
