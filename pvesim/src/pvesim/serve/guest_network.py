"""Let programs on this machine connect to guests, without a packet on this machine's network.

On the Unix socket, a client sends the line ``ADDRESS PORT``. The answer is the line ``OK``, or an
error. After ``OK`` the connection leads to the guest.
"""

import contextlib
import os
import socket
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from pvesim.core.engine import World
from pvesim.guests import applications, connections
from pvesim.serve import first_words

Target = tuple[str, int]
Connect = Callable[[Target], socket.socket]
"""Returns a connection, or raises ``OSError``."""

_BACKLOG = 4096
"""The limit of Linux. Portable builds of Python have only 128 in ``socket.SOMAXCONN``."""
_CHUNK_BYTES = 65536


def unix_socket(path: Path, connect: Connect) -> contextlib.AbstractContextManager[None]:
    """Serve the Unix socket while the block runs."""

    def answer(client: socket.socket) -> None:
        address, port = client.recv(_CHUNK_BYTES).decode().split()
        try:
            guest = connect((address, int(port)))
        except OSError as error:
            client.sendall(f"{error.strerror or error}\n".encode())
            return
        with guest:
            client.sendall(b"OK\n")
            _join(client, guest)

    path.unlink(missing_ok=True)
    listener = socket.create_server(str(path), family=socket.AF_UNIX, backlog=_BACKLOG)
    return _serving(listener, answer)


@contextlib.contextmanager
def forwarded_port(target: Target, connect: Connect) -> Iterator[int]:
    """Yield a port of 127.0.0.1 that leads to ``target``."""

    def answer(client: socket.socket) -> None:
        with connect(target) as guest:
            _join(client, guest)

    listener = socket.create_server(("127.0.0.1", 0))
    with _serving(listener, answer):
        yield listener.getsockname()[1]


def node_accepts(world: World, target: Target) -> bool:
    """Return whether SSH or pveproxy of a node listens there. They need no quorum."""
    address, port = target
    return any(
        node.ip == address and node.up and (port == 22 or (port == 8006 and node.proxy_up))
        for node in world.nodes.values()
    )


def connect_simulated(world: World, source: str, target: Target) -> socket.socket:
    """Connect to the simulated application of a guest. A slow application never answers.

    A node only accepts the connection.
    """
    guest = applications.guest_at(world, target[0])
    accepted = connections.connect(world, source, *target, guest)
    if node_accepts(world, target):
        ours, theirs = socket.socketpair()
        ours.close()
        return theirs
    if isinstance(accepted, int):
        raise OSError(accepted, os.strerror(accepted))
    ours, theirs = socket.socketpair()

    def answer() -> None:
        with ours, contextlib.suppress(OSError):
            first_words.speak(ours, accepted)

    threading.Thread(target=answer, daemon=True).start()
    return theirs


@contextlib.contextmanager
def _serving(listener: socket.socket, answer: Callable[[socket.socket], None]) -> Iterator[None]:
    def serve(client: socket.socket) -> None:
        with client, contextlib.suppress(OSError, ValueError):
            answer(client)

    def accept() -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=serve, args=listener.accept()[:1], daemon=True).start()

    with listener:
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)


def _join(client: socket.socket, guest: socket.socket) -> None:
    """Copy data in both directions until one side closes."""
    back = threading.Thread(target=_copy, args=(guest, client), daemon=True)
    back.start()
    _copy(client, guest)
    back.join()


def _copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(_CHUNK_BYTES):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
