"""Send requests to the init process of a machine. Each request has its own connection."""

import json
import socket
from typing import Any

SOCKET = "/run/pvesim.sock"
BYTES = "latin-1"
"""The encoding with which bytes travel in JSON."""


def request(path: str, *message: object) -> socket.socket:
    """Send a request, and return the connection on which its answer will come."""
    connection = socket.socket(socket.AF_UNIX)
    try:
        connection.connect(path)
        send(connection, message)
    except OSError:
        connection.close()
        raise
    return connection


def send(connection: socket.socket, message: object) -> None:
    """Send one message."""
    connection.sendall(json.dumps(message).encode() + b"\n")


def receive(connection: socket.socket) -> Any:
    """Wait for one message.

    Raises:
        OSError: the other side has ended.
    """
    with connection.makefile("rb") as stream:
        line = stream.readline()
    if not line.endswith(b"\n"):
        raise ConnectionResetError("The machine has stopped.")
    return json.loads(line)
