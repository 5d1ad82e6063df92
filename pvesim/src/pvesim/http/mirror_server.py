"""Serve the simulated mirror over HTTP on loopback: ``/HOST/PATH`` is the file of that URL."""

import contextlib
import socket
import threading
from collections.abc import Iterator

from pvesim.core.mirror import Mirror

_TIMEOUT_S = 5.0


@contextlib.contextmanager
def served(mirror: Mirror) -> Iterator[None]:
    """Serve at ``mirror.address`` while the block runs.

    This needs a thread, because the cluster waits for its own downloads.
    """
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=_accept, args=(mirror, listener), daemon=True)
        mirror.address = f"http://127.0.0.1:{listener.getsockname()[1]}"
        thread.start()
        try:
            yield
        finally:
            mirror.address = ""
            listener.shutdown(socket.SHUT_RDWR)
            thread.join(_TIMEOUT_S)


def _accept(mirror: Mirror, listener: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while True:
            client = listener.accept()[0]
            with client, contextlib.suppress(OSError, ValueError):
                client.settimeout(_TIMEOUT_S)
                _answer(mirror, client)


def _answer(mirror: Mirror, client: socket.socket) -> None:
    with client.makefile("rb") as lines:
        method, path, _ = lines.readline(8192).decode().split()
        while lines.readline(8192).strip():
            pass
    file = mirror.get(mirror.url_of(path))
    status, body = ("200 OK", file.content) if file else ("404 Not Found", b"")
    head = f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
    client.sendall(head.encode() + (b"" if method == "HEAD" else body))
