"""Define what the cluster needs from real guests. ``pvesim.real`` provides it."""

from collections.abc import Sequence
from typing import Protocol

from pvesim.core.software import Software
from pvesim.core.state import Guest


class RealSystem(Protocol):
    """The running operating system of a real guest."""

    def start(self, pid: int, words: Sequence[str], stdin: bytes) -> bool:
        """Start a program and add it to ``Run.processes``. Return whether it is installed."""
        ...

    def collect(self, pid: int) -> None:
        """Put the result of a program into ``Run.processes`` if it has ended."""
        ...

    def read(self, path: str) -> bytes:
        """Return the content of a file, or raise ``OSError``."""
        ...

    def write(self, path: str, content: bytes) -> None:
        """Write a file, or raise ``OSError``."""
        ...


class RealSystems(Protocol):
    """All real guests of a cluster."""

    def update(self) -> None:
        """Start and stop operating systems, so that they match their guests."""
        ...

    def system(self, guest: Guest) -> RealSystem | None:
        """Return the operating system of a guest, if it is a real one."""
        ...

    def write_firewall_logs(self) -> None:
        """Add the connections to real guests to the firewall logs."""
        ...

    def saved(self, software: Software) -> Software:
        """Return the software with a copy of its files."""
        ...
