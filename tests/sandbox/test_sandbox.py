"""Tests begin at the same time of the week, and reach no other machine."""

import errno
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.e2e import served
from tests.sandbox import clock
from tests.sandbox.startup import sandbox_patches
from tests.warm_start import programs

ELSEWHERE = ("192.0.2.1", 9)
"""Reserved for documentation. The tests only judge this address, and send nothing to it."""


def main() -> None:
    """What a process of the tests prints."""
    sys.stdout.write(f"{datetime.now(UTC):%a %H} {socket.socket.connect.__name__}")


def test_clock_begins_at_a_fixed_date() -> None:
    assert timedelta() <= datetime.now(UTC) - clock.BEGIN < timedelta(minutes=55)
    assert time.gmtime(time.time())[:4] == (2026, 12, 29, 8)


@pytest.mark.machine_clock
def test_marker_gives_the_clock_of_the_machine() -> None:
    assert time.time() == pytest.approx(time.clock_gettime(time.CLOCK_REALTIME), abs=3600)


@pytest.mark.real
@pytest.mark.slow  # starts Python
@pytest.mark.begins_at("2026-11-29T04:02+07:00")
def test_new_and_forked_processes_have_the_clock_and_the_guard_of_the_test() -> None:
    new = [sys.executable, "-c", f"import {__name__} as it; it.main()"]
    environment = served.clean_environment({})

    with programs.serving({__name__: (__name__,)}) as python:
        commands = (new, [str(python), "-m", __name__])
        said = [subprocess.check_output(one, env=environment, text=True) for one in commands]

    assert said == ["Sat 21 guarded"] * 2


@pytest.fixture
def report(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "report").touch()
    monkeypatch.setenv(sandbox_patches.REPORT, str(tmp_path / "report"))
    return tmp_path / "report"


@pytest.mark.parametrize(
    ("send", "line"),
    [
        (lambda one: one.connect(ELSEWHERE), "connect 192.0.2.1:9\n"),
        (lambda one: one.sendto(b"", ELSEWHERE), "sendto 192.0.2.1:9\n"),
        (lambda one: one.sendmsg([b""], [], 0, ELSEWHERE), "sendmsg 192.0.2.1:9\n"),
    ],
    ids=["connect", "sendto", "sendmsg"],
)
def test_other_address_is_refused_and_reported(
    send: Callable[[socket.socket], object], line: str, report: Path
) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as one:
        one.bind(("127.0.0.1", 0))  # Even without the guard, it could not leave the machine.
        with pytest.raises(OSError, match=os.strerror(errno.ENETUNREACH)):
            send(one)

    assert report.read_text() == line


def test_name_is_not_looked_up(report: Path) -> None:
    with pytest.raises(socket.gaierror):  # Even without the guard, the flag forbids a query.
        socket.getaddrinfo("pve1.invalid", 8006, flags=socket.AI_NUMERICHOST)

    assert report.read_text() == "look up pve1.invalid\n"


def test_loopback_is_open(report: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        socket.create_connection(("localhost", server.getsockname()[1])).close()

    assert report.read_text() == ""


@pytest.mark.real
def test_other_programs_have_only_loopback_if_the_user_may_create_a_namespace() -> None:
    may_create = subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False)

    routes = subprocess.check_output(["cat", "/proc/net/route"], text=True).splitlines()[1:]

    assert may_create.returncode != 0 or routes == []
