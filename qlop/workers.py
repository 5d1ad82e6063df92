"""Work with modules of qlop that run in a process of their own, connected by a socket."""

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


def spawn(module: str, channel: socket.socket) -> subprocess.Popen[bytes]:
    """Start ``module``. It gets no secrets, and loads no code from the current directory."""
    return subprocess.Popen(  # noqa: S603 - our own module
        [sys.executable, "-P", "-m", module, str(channel.fileno())],
        stdin=subprocess.DEVNULL,
        pass_fds=(channel.fileno(),),
        env=environment(),
    )


def environment() -> dict[str, str]:
    """Return the environment without qlop's settings, which may be secrets of a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("QLOP_")}


def packed(value: object) -> bytes:
    """Return a message in the format of the socket."""
    text = pickle.dumps(value, protocol=pickle.HIGHEST_PROTOCOL)
    return LENGTH.pack(len(text)) + text


async def received(reader: "asyncio.StreamReader") -> Any:
    """Return the next message.

    Raises:
        IncompleteReadError: if the other process has ended.
    """
    (length,) = LENGTH.unpack(await reader.readexactly(LENGTH.size))
    return pickle.loads(await reader.readexactly(length))  # noqa: S301 - our own process
