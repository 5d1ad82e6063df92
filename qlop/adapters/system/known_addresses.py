"""Remember the address at which each host last answered, because the name server may be a guest."""

import ipaddress
import json
import socket
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from qlop.adapters.system import atomic_file

FILE_NAME = "addresses.json"
FILE_MODE = 0o644
"""A command of root may write the file, and the user of the daemon must still read it."""
WAIT_S = 1.0
"""A name server that works answers sooner. A dead one blocks a look-up for ten seconds or more."""
WAIT_AGAIN_S = 0.05
"""After a look-up without an answer in time. Otherwise each connection would wait again."""


@dataclass(slots=True)
class KnownAddresses:
    """The addresses of ``hosts``. All processes of qlop on a machine share ``file``."""

    file: Path | None = None
    hosts: tuple[str, ...] = ()
    _unwritten: dict[str, str] = field(default_factory=dict)
    _resolved: dict[str, list[str]] = field(default_factory=dict)
    """The result of the last look-up. A late answer is used for the next connection."""
    _look_ups: dict[str, threading.Thread] = field(default_factory=dict)
    _waits_s: dict[str, float] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock, compare=False)

    def find(self, host: str) -> list[str]:
        """Return the name server's addresses, and then the remembered one. Without that, ``host``.

        When the site's name server fails, the next one may know only a public address.
        """
        remembered = self._remembered().get(host)
        if remembered is None:
            return [host]
        look_up = self._start_look_up(host)
        look_up.join(self._waits_s.get(host, WAIT_S))
        # A name server may rotate its answers. The file must not change with each of them.
        resolved = sorted(self._resolved.get(host, ()), key=lambda address: address != remembered)
        has_answered = bool(resolved) and not look_up.is_alive()
        self._waits_s[host] = WAIT_S if has_answered else WAIT_AGAIN_S
        return [*dict.fromkeys([*resolved, remembered])]

    def is_unresolved(self, host: str) -> bool:
        """Return whether the last look-up has failed, so that only the remembered address works."""
        return host in self._waits_s and not self._resolved.get(host)

    def connect(self, host: str, port: int, timeout_s: float | None) -> socket.socket:
        """Return a connection to the first address that accepts one, or raise ``OSError``."""
        *earlier, last = self.find(host)
        for address in earlier:
            with suppress(OSError):
                return socket.create_connection((address, port), timeout_s)
        return socket.create_connection((last, port), timeout_s)

    def note(self, host: str, address: str) -> None:
        """Remember where a host has answered. Call this after it has proven who it is."""
        self._store(host, address)
        # A spare host may first be needed when the node with the name server is dead.
        for spare in {*self.hosts} - self._remembered().keys():
            if not _is_address(spare):
                self._start_look_up(spare)

    def _start_look_up(self, host: str) -> threading.Thread:
        """Return the one running look-up of a host. It does not delay the end of the process."""
        with self._lock:
            if host not in self._look_ups or not self._look_ups[host].is_alive():
                self._look_ups[host] = threading.Thread(
                    target=self._look_up, args=(host,), daemon=True
                )
                self._look_ups[host].start()
            return self._look_ups[host]

    def _look_up(self, host: str) -> None:
        try:
            answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except OSError, UnicodeError:
            self._resolved[host] = []
            return
        self._resolved[host] = [str(address[0]) for *_, address in answers]
        if host not in self._remembered():
            self._store(host, self._resolved[host][0])

    def _store(self, host: str, address: str) -> None:
        if _is_address(host):
            return
        with self._lock, suppress(OSError):  # The next connection tries to write it again.
            self._unwritten[host] = address
            if self.file is None:
                return
            if self._remembered() != self._stored():
                atomic_file.write(self.file, json.dumps(self._remembered()).encode(), FILE_MODE)
            self._unwritten = {}

    def _remembered(self) -> dict[str, str]:
        return self._stored() | self._unwritten

    def _stored(self) -> dict[str, str]:
        """Return the usable entries of the file. Another process may have written it meanwhile."""
        stored = None
        with suppress(OSError, ValueError):
            stored = self.file and json.loads(self.file.read_bytes())
        if not isinstance(stored, dict):
            return {}
        return {host: address for host, address in stored.items() if _is_address(str(address))}


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True
