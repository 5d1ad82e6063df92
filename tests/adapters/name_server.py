"""Answer the look-ups of this process as a name server does that can fail or hang."""

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.time_limits import TIMEOUT_S


class NameServer:
    """Knows ``addresses`` while it ``is_up``. A look-up hangs until ``answers`` is set."""

    def __init__(self, addresses: dict[str, list[str]]) -> None:
        self.addresses = addresses
        self.is_up: Callable[[], bool] = lambda: True
        self.answers = threading.Event()
        self.answers.set()
        self.asked: list[str] = []
        self._of_system = socket.getaddrinfo

    def look_up(self, host: str, *arguments: Any, **options: Any) -> list[Any]:
        if host[0].isdigit() or ":" in host:
            return self._of_system(host, *arguments, **options)
        self.asked.append(host)
        self.answers.wait(TIMEOUT_S)
        if host not in self.addresses or not self.is_up():
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        results = []
        for address in self.addresses[host]:
            results += self._of_system(address, *arguments, **options)
        return results


@contextlib.contextmanager
def name_server(**addresses: list[str]) -> Iterator[NameServer]:
    """Yield the name server of this process."""
    server = NameServer(addresses)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket, "getaddrinfo", server.look_up)
        try:
            yield server
        finally:
            server.answers.set()
