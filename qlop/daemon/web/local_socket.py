"""The Unix socket that connects commands on this machine with the daemon.

The owner and the group of the file decide who may connect, and the kernel reports the user at the
other end. So no other program can pretend to be the daemon or one of its users, and no password is
needed.
"""

import contextlib
import errno
import fcntl
import grp
import os
import pwd
import socket
import stat
import struct
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser

GROUP_MODE = 0o660
OWNER_MODE = 0o600
DIRECTORY_MODE = 0o755
PATH_BYTES_MAX = 107
"""The maximum length of an address, see unix(7)."""
BACKLOG = 16

_CREDENTIALS = struct.Struct("3i")
"""The process, the user and the group at the other end."""


def uid_of_peer(connection: socket.socket) -> int:
    """Return the user at the other end of a connected Unix socket."""
    found = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    _, uid, _ = _CREDENTIALS.unpack(found)
    return int(uid)


def user_name(uid: int) -> str:
    """Return the name of a user of this machine, ``uid 1000`` for one without a name."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError, OSError:
        return f"uid {uid}"


def connect(path: Path, timeout_s: float) -> socket.socket:
    """Return a connection to the daemon at ``path``.

    Raises:
        OSError: if no program listens there, or this user may not connect.
        PermissionError: also if the program is not the daemon, see ``check_owner``.
    """
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    with contextlib.ExitStack() as undo:
        undo.callback(connection.close)
        connection.settimeout(timeout_s)
        with _address(path) as address:
            connection.connect(address)
        check_owner(uid_of_peer(connection), path)
        undo.pop_all()
    return connection


def request(path: Path, line: str, body: bytes, timeout_s: float) -> tuple[int, bytes]:
    """Return the status and body of the answer to an HTTP request, such as ``GET /status``.

    It uses HTTP/1.0, so the daemon closes the connection after the answer.

    Raises:
        OSError: if the answer is incomplete.
    """
    content, answers = bytearray(), list[tuple[int, bytes]]()
    parser: HttpResponseParser = HttpResponseParser(
        SimpleNamespace(
            on_body=content.extend,
            on_message_complete=lambda: answers.append((parser.get_status_code(), bytes(content))),
        )
    )
    with connect(path, timeout_s) as connection, connection.makefile("rb") as stream:
        head = f"{line} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n"
        connection.sendall(head.encode("ascii") + body)
        with contextlib.suppress(HttpParserError, HttpParserUpgrade):
            parser.feed_data(stream.read())
    if not answers:
        raise ConnectionAbortedError(errno.ECONNABORTED, "incomplete")
    return answers[0]


def check_owner(uid: int, path: Path) -> None:
    """Check that the program of user ``uid`` that listens at ``path`` can be the daemon.

    Raises:
        PermissionError: if the user is not root, not the current user, and does not own the
            directory. Then any user could have created the socket.
    """
    if uid not in {0, os.getuid(), path.parent.stat().st_uid}:
        raise PermissionError(
            errno.EPERM,
            "The program that listens there is not the daemon: it runs as"
            f" {user_name(uid)}, who does not own {path.parent}",
            str(path),
        )


@contextlib.contextmanager
def listening(path: Path, group: str) -> Iterator[socket.socket]:
    """Yield a socket that listens at ``path``, for its owner, root, and the members of ``group``.

    If this group does not exist, or the daemon is not in it, only the owner and root may connect.
    If a killed daemon has left a socket file, it is replaced.

    Raises:
        OSError: if it can't be created, ``EADDRINUSE`` if another qlop listens there.
    """
    if not path.parent.exists():
        path.parent.mkdir(DIRECTORY_MODE, parents=True)
    with _locked(path), contextlib.ExitStack() as undo:
        _remove(path)
        opened = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
        undo.callback(opened.close)
        with _address(path) as address:
            opened.bind(address)
        undo.callback(_remove, path)
        # Set the mode before listen(), because nobody can connect until then.
        path.chmod(GROUP_MODE if _has_group(group, path) else OWNER_MODE)
        opened.listen(BACKLOG)
        yield opened


def _has_group(group: str, path: Path) -> bool:
    """Change the group of the file, and return whether this was possible."""
    try:
        os.chown(path, -1, grp.getgrnam(group).gr_gid)
    except KeyError, OSError:  # In a user namespace, the error can also be EINVAL.
        return False
    return True


def _remove(path: Path) -> None:
    """Remove the socket file, if it exists.

    Raises:
        FileExistsError: if it is not a socket. Then the path is probably a mistake.
    """
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise FileExistsError(errno.EEXIST, "the path exists, but is not a socket", str(path))
    path.unlink(missing_ok=True)


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[None]:
    """Hold a lock on a file beside ``path``. Unlike the socket file, it ends with its process."""
    lock = os.open(
        path.with_name(f"{path.name}.lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, OWNER_MODE
    )
    try:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise OSError(
                errno.EADDRINUSE, "another qlop is listening there", str(path)
            ) from error
        yield
    finally:
        os.close(lock)


@contextlib.contextmanager
def _address(path: Path) -> Iterator[str]:
    """Yield an address for ``path`` that is short enough for the kernel."""
    if len(os.fsencode(path)) <= PATH_BYTES_MAX:
        yield str(path)
        return
    directory = os.open(path.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{directory}/{path.name}"
    finally:
        os.close(directory)
