"""Health checks with real connections."""

import asyncio
import contextlib
import errno
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest

from qlop.cycle.observer.health.network import NetworkProber
from qlop.model.guest.health import Answer, HttpCheck, NetworkCheck, Reply, TcpCheck
from tests.adapters.pve.http import https_server

pytestmark = pytest.mark.real

HOST = "127.0.0.1"
Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@contextlib.asynccontextmanager
async def serving(answer: Serve) -> AsyncIterator[int]:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # A client that only tries the port hangs up without a request.
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError):
            await answer(reader, writer)

    server = await asyncio.start_server(serve, HOST, 0)
    async with server:
        yield server.sockets[0].getsockname()[1]


def answering(text: str, requests: list[bytes] | None = None) -> Serve:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = await reader.readuntil(b"\r\n\r\n")
        if requests is not None:
            requests.append(request)
        writer.write(text.encode())
        await writer.drain()

    return answer


async def ask(check: NetworkCheck, host: str = HOST) -> Answer:
    prober = NetworkProber()
    try:
        return await prober.probe(host, check)
    finally:
        await prober.close()


def status(code: int) -> str:
    return f"HTTP/1.1 {code} X\r\nContent-Length: 0\r\nLocation: /elsewhere\r\n\r\n"


@pytest.mark.parametrize(
    ("text", "lowest", "reply"),
    [
        pytest.param(status(200), 200, Reply.GOOD, id="good"),
        pytest.param(status(302), 200, Reply.GOOD, id="redirection"),
        pytest.param(status(200), 204, Reply.WRONG, id="status-below-the-range"),
        pytest.param(status(500), 200, Reply.WRONG, id="server-error"),
        pytest.param("SSH-2.0-OpenSSH\r\n", 200, Reply.WRONG, id="not-http"),
        pytest.param(status(103) + status(200), 200, Reply.GOOD, id="early-hints"),
        pytest.param("HTTP/1.0 200\n\n", 200, Reply.GOOD, id="minimal"),
        pytest.param("x" * 70_000, 200, Reply.WRONG, id="very-long-line"),
        pytest.param("", 200, Reply.WRONG, id="closed-without-an-answer"),
    ],
)
def test_status_of_an_http_answer_is_checked(text: str, lowest: int, reply: Reply) -> None:
    async def run() -> Answer:
        async with serving(answering(text)) as port:
            return await ask(HttpCheck(port=port, lowest=lowest))

    assert asyncio.run(run()).reply is reply


def test_request_has_path_and_host_of_the_check_and_no_cookies() -> None:
    requests: list[bytes] = []

    async def run() -> None:
        async with serving(answering(status(200), requests)) as port:
            await ask(HttpCheck(port=port, path="/up?deep=1", host="web.example.org"))

    asyncio.run(run())

    request = requests[0].decode()
    assert request.startswith("GET /up?deep=1 HTTP/1.1\r\nHost: web.example.org\r\n")
    assert "cookie" not in request.lower()


def test_tcp_check_needs_only_a_connection() -> None:
    async def run() -> Answer:
        async with serving(answering("")) as port:
            return await ask(TcpCheck(port=port))

    assert asyncio.run(run()).reply is Reply.GOOD


@pytest.mark.parametrize("kind", [TcpCheck, HttpCheck])
def test_closed_port_is_no_answer(kind: type[TcpCheck | HttpCheck]) -> None:
    async def run() -> tuple[Answer, int]:
        async with serving(answering("")) as port:
            pass
        return await ask(kind(port=port)), port

    answer, port = asyncio.run(run())

    assert answer.reply is Reply.SILENT
    assert f"{HOST}:{port}" in answer.text


def test_port_without_tls_is_a_wrong_answer() -> None:
    async def run() -> Answer:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.read(1)
            writer.write(status(200).encode())
            await writer.drain()

        async with serving(answer) as port:
            return await ask(HttpCheck(port=port, scheme="https", verify=False))

    assert asyncio.run(run()).reply is Reply.WRONG


@pytest.mark.parametrize(
    ("trust", "host", "reply"),
    [
        pytest.param("ca", "", Reply.GOOD, id="trusted"),
        pytest.param("ca", "other.example.org", Reply.WRONG, id="other-name"),
        pytest.param("system", "", Reply.WRONG, id="unknown-ca"),
        pytest.param("everybody", "", Reply.GOOD, id="not-verified"),
    ],
)
@pytest.mark.parametrize("complete", [True, False], ids=["all-extensions", "private-ca"])
def test_certificate_is_verified(trust, host, reply, *, complete, tmp_path, monkeypatch) -> None:
    certificate = https_server.make_certificate(tmp_path, complete=complete)
    if trust == "ca":
        monkeypatch.setenv("SSL_CERT_FILE", str(certificate.ca_file))
    with https_server.serving(certificate, lambda _: https_server.Answer()) as server:
        port = int(server.authority.rpartition(":")[2])
        check = HttpCheck(port=port, scheme="https", host=host, verify=trust != "everybody")

        assert asyncio.run(ask(check)).reply is reply


def test_header_with_a_line_break_is_not_sent() -> None:
    check = HttpCheck(port=1, headers=(("Authorization", "a\r\nX-Admin: 1"),))

    assert asyncio.run(ask(check)).reply is Reply.NOT_SENT


@pytest.mark.parametrize("check", [TcpCheck(port=80), HttpCheck(port=80)])
async def test_check_without_a_route_was_not_sent(monkeypatch, check: NetworkCheck) -> None:
    async def without_route(*_: object, **__: object) -> None:
        raise OSError(errno.ENETUNREACH, "Network is unreachable")

    monkeypatch.setattr(asyncio, "open_connection", without_route)

    assert (await NetworkProber().probe(HOST, check)).reply is Reply.NOT_SENT
