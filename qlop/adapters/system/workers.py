"""Work with modules of qlop that run in a process of their own, connected by a socket."""

import contextlib
import os
import pickle
import socket
import struct
import subprocess
import sys
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    import asyncio  # Slow to import, and not every process needs it.

LENGTH: Final = struct.Struct("!I")
"""Each message begins with its length."""


def command(module: str, *arguments: str) -> list[str]:
    """Return the command that runs ``module``. It loads no code from the current directory."""
    return [sys.executable, "-P", "-m", module, *arguments]


def spawn(module: str) -> tuple[subprocess.Popen[bytes], socket.socket]:
    """Start ``module`` without secrets. Return its process, and our end of its socket."""
    ours, theirs = socket.socketpair()
    with theirs:
        return subprocess.Popen(  # noqa: S603 - our own module
            command(module, str(theirs.fileno())),
            stdin=subprocess.DEVNULL,
            pass_fds=(theirs.fileno(),),
            env=environment(),
        ), ours


def end(process: subprocess.Popen[bytes], wait_s: float) -> None:
    """Kill a process. If it hangs in a network mount, it outlives ``wait_s``."""
    process.kill()
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(wait_s)


def environment() -> dict[str, str]:
    """Return the environment without qlop's settings, which may be secrets of a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("QLOP_")}


def packed(value: object) -> bytes:
    """Return a message in the format of the socket."""
    text = pickle.dumps(value, protocol=pickle.HIGHEST_PROTOCOL)
    return LENGTH.pack(len(text)) + text


async def received(reader: asyncio.StreamReader) -> Any:
    """Return the next message.

    Raises:
        IncompleteReadError: if the other process has ended.
    """
    (length,) = LENGTH.unpack(await reader.readexactly(LENGTH.size))
    return pickle.loads(await reader.readexactly(length))  # noqa: S301 - our own process
