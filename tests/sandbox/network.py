"""Close the network for all tests and their programs, and list the attempts to leave it.

Each process of pytest moves into a network namespace that has only loopback. That needs root. For
all users, ``sandbox_patches`` refuses the connections of Python processes, and names their address.
"""

import ctypes
import fcntl
import os
import socket
import struct
import tempfile
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.sandbox.startup import sandbox_patches
from tests.sandbox.startup.sandbox_patches import NETWORK, REPORT

NEEDS_MIRROR = "tests/cloud_image/"
"""These tests of the night run build their image from the machine's apt mirror."""

_ATTEMPTS = "attempts to leave the machine"
_CLONE_NEWNET, _SIOCSIFFLAGS, _IFF_UP = 0x40000000, 0x8914, 1
_NAMESPACE = "/proc/thread-self/ns/net"
_libc = ctypes.CDLL(None, use_errno=True)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(_ClosedNetwork(), "closed-network")


def packets_without_route() -> int:
    """Return how often programs in the network of this thread have found no route with IPv4."""
    names, values, *_ = Path("/proc/thread-self/net/snmp").read_text().splitlines()
    return int(values.split()[names.split().index("OutNoRoutes")])


class _ClosedNetwork:
    def __init__(self) -> None:
        self._report: Path | None = None
        self._outside = self._inside = -1
        self._is_open = False
        self._counted = 0

    def _close(self) -> None:
        descriptor, name = tempfile.mkstemp(prefix="qlop-network-")
        os.close(descriptor)
        self._report = Path(name)
        self._outside = os.open(_NAMESPACE, os.O_RDONLY)
        if _libc.unshare(_CLONE_NEWNET) == 0:
            self._inside = os.open(_NAMESPACE, os.O_RDONLY)
            with socket.socket() as control:
                fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
        os.environ.update({NETWORK: sandbox_patches.network_of(), REPORT: name})

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        if self._report is None:
            self._close()
        if self._is_open != item.nodeid.startswith(NEEDS_MIRROR):
            self._is_open = not self._is_open
            if self._inside >= 0:
                _libc.setns(self._outside if self._is_open else self._inside, _CLONE_NEWNET)
            os.environ[NETWORK] = "" if self._is_open else sandbox_patches.network_of()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.when != "teardown" or self._report is None:
            return report
        attempts = []
        if self._report.stat().st_size:
            attempts = [*dict.fromkeys(self._report.read_text().splitlines())]
            self._report.write_text("")
        if item.get_closest_marker("real") and self._is_inside():
            before, self._counted = self._counted, packets_without_route()
            attempts += ["a program found no route"] if self._counted > before else []
        if attempts:
            report.user_properties.append((_ATTEMPTS, ", ".join(attempts)))
        return report

    def _is_inside(self) -> bool:
        """Return False without a namespace, and while a fixture is in a network of its own."""
        here = Path(_NAMESPACE).stat()
        return self._inside >= 0 and os.path.samestat(os.fstat(self._inside), here)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        for reports in terminalreporter.stats.values():
            for report in reports:
                if text := dict(getattr(report, "user_properties", ())).get(_ATTEMPTS):
                    terminalreporter.write_line(f"network refused: {report.nodeid}: {text}")

    def pytest_unconfigure(self) -> None:
        if self._report is not None:
            self._report.unlink(missing_ok=True)
