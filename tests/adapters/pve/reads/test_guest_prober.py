"""Health checks that a program in another guest runs, with real connections."""

import asyncio
import contextlib
from datetime import UTC, datetime, timedelta
from typing import override

import pytest

from qlop.adapters.pve.reads.guest_prober import GuestProber, command
from qlop.model.guest.health import Answer, HttpCheck, NetworkCheck, ProtocolCheck, Reply, TcpCheck
from qlop.model.guest.http_answers import PAGE_MAX
from qlop.model.guest.protocols import Protocol
from qlop.model.ids import NodeName, VmId
from qlop.ports import Clock, ErrorKind, Json, PortError, PveApi, PveCall
from tests.cycle.observer.health.test_network import HOST, Serve, answering, serving, status

pytestmark = pytest.mark.real

RUNNER = NodeName("pve1"), VmId(800)


class ThisMachine(PveApi):
    """Runs the programs for the guest agent on this machine."""

    def __init__(self) -> None:
        self._ended: Json = None

    @override
    async def call(self, call: PveCall) -> Json:
        if call.route.endswith("/exec-status"):
            return self._ended
        process = await asyncio.create_subprocess_exec(
            *call.arrays["command"],
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        out, err = await process.communicate(str(call.params.get("input-data", "")).encode())
        self._ended = {
            "exited": 1,
            "exitcode": process.returncode,
            "out-data": out.decode(),
            "err-data": err.decode(),
        }
        return {"pid": process.pid}


class SilentAgent(PveApi):
    """A VM whose guest agent does not answer."""

    @override
    async def call(self, call: PveCall) -> Json:
        raise PortError(ErrorKind.CONFLICT, "QEMU guest agent is not running")


class QuickClock(Clock):
    """Does not wait."""

    @override
    def now(self) -> datetime:
        return datetime.now(UTC)

    @override
    async def sleep(self, duration: timedelta) -> None:
        await asyncio.sleep(0)


async def ask(check: NetworkCheck, api: PveApi | None = None) -> Answer:
    return await GuestProber(api or ThisMachine(), QuickClock(), RUNNER).probe(HOST, check)


@pytest.mark.parametrize(
    ("server", "reply"),
    [
        pytest.param(answering(status(200)), Reply.GOOD, id="good"),
        pytest.param(answering(status(500)), Reply.WRONG, id="server-error"),
        pytest.param(answering("SSH-2.0-OpenSSH\r\n"), Reply.WRONG, id="not-http"),
    ],
)
async def test_http_check(server: Serve, reply: Reply) -> None:
    async with serving(server) as port:
        answer = await ask(HttpCheck(port=port))

    assert answer.reply is reply


async def test_tcp_check_accepts_every_protocol() -> None:
    async with serving(answering("SSH-2.0-OpenSSH\r\n")) as port:
        answer = await ask(TcpCheck(port=port))

    assert answer.reply is Reply.GOOD


async def test_closed_port_is_silent() -> None:
    async with serving(answering("")) as port:
        pass

    answer = await ask(TcpCheck(port=port))

    assert answer.reply is Reply.SILENT
    assert "connect" in answer.text


async def test_health_is_unknown_if_the_agent_does_not_answer() -> None:
    answer = await ask(TcpCheck(port=80), SilentAgent())

    assert answer.reply is Reply.NOT_SENT
    assert "guest 800 can't run the check" in answer.text


def test_headers_reach_the_guest_but_not_the_process_list() -> None:
    requests: list[bytes] = []
    headers = (("Authorization", "Bearer hush"),)

    async def run() -> Answer:
        async with serving(answering(status(200), requests)) as port:
            return await ask(HttpCheck(port=port, headers=headers))

    assert asyncio.run(run()).reply is Reply.GOOD
    assert b"\r\nAuthorization: Bearer hush\r\n" in requests[0]
    assert "hush" not in " ".join(command(HOST, HttpCheck(port=80, headers=headers)))


@pytest.mark.parametrize(
    ("page", "text", "reply"),
    [
        pytest.param("<p>Selamat datang</p>", "Selamat datang", Reply.GOOD, id="found"),
        pytest.param("hush", "Selamat datang", Reply.WRONG, id="missing"),
        pytest.param("a -v $(x) .*", "-v $(x) .*", Reply.GOOD, id="text-stays-text"),
        pytest.param("one\ntwo", "one\ntwo", Reply.GOOD, id="two-lines"),
        pytest.param("one\nhush", "one\ntwo", Reply.WRONG, id="one-of-two-lines"),
        pytest.param("end" + "x" * 2 * PAGE_MAX, "end", Reply.GOOD, id="long-page"),
        pytest.param("x" * PAGE_MAX + "end", "end", Reply.WRONG, id="beyond-the-limit"),
    ],
)
async def test_page_is_searched_inside_the_guest(page: str, text: str, reply: Reply) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError):
            await answering(f"HTTP/1.0 200 OK\r\n\r\n{page}")(reader, writer)

    async with serving(serve) as port:
        answer = await ask(HttpCheck(port=port, contains=text))

    assert answer.reply is reply
    assert "hush" not in answer.text


async def test_page_of_a_closed_port_is_silent() -> None:
    async with serving(answering("")) as port:
        pass

    assert (await ask(HttpCheck(port=port, contains="x"))).reply is Reply.SILENT


async def test_protocol_check_needs_only_a_connection() -> None:
    async with serving(answering("")) as port:
        answer = await ask(ProtocolCheck(protocol=Protocol.POSTGRES, port=port))

    assert answer.reply is Reply.GOOD


@pytest.mark.parametrize("text", ["", "Welcome"])
@pytest.mark.parametrize(
    ("headers", "is_of_web_server"),
    [
        pytest.param("", False, id="application"),
        pytest.param("Last-Modified: today\r\nAccept-Ranges: bytes\r\n", True, id="file"),
        pytest.param("X-Cache: HIT\r\n", True, id="cache"),
    ],
)
async def test_start_page_is_told_from_an_application(
    headers: str, text: str, *, is_of_web_server: bool
) -> None:
    async with serving(answering(f"HTTP/1.0 200 OK\r\n{headers}\r\nWelcome")) as port:
        answer = await ask(HttpCheck(port=port, host="wiki.test", contains=text))

    assert (answer.reply, answer.is_of_web_server) == (Reply.GOOD, is_of_web_server)
