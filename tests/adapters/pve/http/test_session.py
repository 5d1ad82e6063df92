"""Calls understand every valid form of an answer, and never take the answer of another call."""

import asyncio
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress

import pytest
from pydantic import SecretStr

from qlop.adapters.pve.calls import images
from qlop.adapters.pve.http import wire
from qlop.adapters.pve.http.client import WORKERS, ProxmoxerApi
from qlop.ports import ErrorKind, Method, PortError, PveCall, Upload
from tests.adapters.pve.http.https_server import (
    Answer,
    Certificate,
    Request,
    make_certificate,
    serving,
)
from tests.adapters.pve.http.test_client import BOTH, READ, always, ask, client, settings
from tests.adapters.pve.test_traps import GOOD, HEAD, raw, received

pytestmark = pytest.mark.real

LENGTH = b"Content-Length: 10\r\n\r\n"
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n"


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Certificate:
    return make_certificate(tmp_path_factory.mktemp("certificate"))


def read(certificate: Certificate, serve: Callable[[ssl.SSLSocket], None], timeout_s: float = 5):
    """Return the data or the error of a read."""
    with (
        raw(certificate, serve) as authority,
        client(settings(authority, ca_file=certificate.ca_file)) as api,
    ):
        api._timeout_s = timeout_s  # noqa: SLF001 - the settings allow only whole seconds
        try:
            return asyncio.run(api.call(READ))
        except PortError as error:
            return error


def sending(answer: bytes, step: int = 1 << 20) -> Callable[[ssl.SSLSocket], None]:
    def serve(line: ssl.SSLSocket) -> None:
        received(line)
        for start in range(0, len(answer), step):
            line.sendall(answer[start : start + step])

    return serve


@pytest.mark.parametrize("step", [1, 1000])
@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(HEAD + LENGTH + GOOD, id="length"),
        pytest.param(b"HTTP/1.0 200\r\n\r\n" + GOOD, id="until-closed"),
        pytest.param(b"HTTP/1.1 103 Early Hints\r\n\r\n" + HEAD + LENGTH + GOOD, id="after-hints"),
        pytest.param(CHUNKED + b'4;x=y\r\n{"da\r\n6\r\nta":1}\r\n0\r\nA: b\r\n\r\n', id="chunks"),
    ],
)
def test_every_form_of_an_answer_is_read(certificate: Certificate, answer: bytes, step: int):
    assert read(certificate, sending(answer, step)) == 1


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (b"SSH-2.0-OpenSSH\r\n\r\n", "BadStatusLine"),
        (HEAD + b"Content-Length: 11\r\n" + LENGTH + GOOD, "multiple unmatching values"),
        (b"HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\n", "closed connection"),
        (HEAD + b"Content-Length: 1001\r\n\r\n" + b"1" * 1001, "message too long"),
        (HEAD + b"A: " + b"b" * 100_000, "LineTooLong"),
        (HEAD + b"Content-Length: 11\r\n\r\n" + GOOD, "IncompleteRead"),
        (HEAD + b"\r\n" + b"1" * 1001, "message too long"),
        (b"HTTP/1.1 301 Moved\r\nLocation: /\r\n\r\n" + b"1" * 1001, "message too long"),
        (CHUNKED + (b"200\r\n" + b"1" * 512 + b"\r\n") * 2, "message too long"),
        (CHUNKED + b"a\r\n" + GOOD + b"\r\n", "after the request was sent"),
        (CHUNKED + b"-1\r\n", "after the request was sent"),
        (CHUNKED + b"1\r\n" + GOOD, "after the request was sent"),
        (HEAD + b"A: b\r\n" * 20_000, "more than 100 headers"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_answer_is_no_data(
    certificate: Certificate, monkeypatch: pytest.MonkeyPatch, answer: bytes, message: str
):
    monkeypatch.setattr(wire, "BODY_BYTES_MAX", 1000)

    error = read(certificate, sending(answer))

    assert error.kind is ErrorKind.TRANSIENT
    assert message in str(error)


@pytest.mark.parametrize("extra", [b"x", HEAD, HEAD + LENGTH + b'{"data":2}'])
def test_bytes_after_an_answer_are_not_the_next_answer(certificate: Certificate, extra: bytes):
    def serve(line: ssl.SSLSocket) -> None:
        while received(line):
            line.sendall(HEAD + LENGTH + GOOD + extra)

    with (
        raw(certificate, serve) as authority,
        client(settings(authority, ca_file=certificate.ca_file)) as api,
    ):
        assert [asyncio.run(api.call(READ)) for _ in range(2)] == [1, 1]


def test_endless_answer_ends_at_the_deadline(certificate: Certificate):
    def serve(line: ssl.SSLSocket) -> None:
        received(line)
        while True:
            line.sendall(b"HTTP/1.1 103 Early Hints\r\n\r\n")

    assert "no answer" in str(read(certificate, serve, timeout_s=0.05))


def test_large_answer_and_query_are_complete(certificate: Certificate):
    call = PveCall(
        method=Method.GET,
        route="/a/{b}",
        at={"b": "c/d"},
        params={"full": True, "path": "ü&\r\n"},
        arrays={"e": ("f g", "h")},
    )
    with serving(certificate, always(Answer(body=b'{"data":"%s"}' % (b"x" * 300_000)))) as server:
        assert ask(server, call) == "x" * 300_000

    (request,) = server.requests
    assert request.path == "/api2/json/a/c%2Fd?full=1&path=%C3%BC%26%0D%0A&e=f+g&e=h"
    assert request.headers["Host"] == server.authority


@BOTH
@pytest.mark.parametrize(
    ("sent", "shown"),
    [("déjà".encode(), "déjà"), ("à ü Å".encode(), "à ü Å"), (b"caf\xe9", "caf\ufffd")],
)
def test_error_in_the_status_line_is_utf8(
    certificate: Certificate, call: PveCall, sent: bytes, shown: str
):
    with (
        raw(certificate, sending(b"HTTP/1.1 500 " + sent + b"\r\n\r\n")) as authority,
        client(settings(authority, ca_file=certificate.ca_file)) as api,
        pytest.raises(PortError) as caught,
    ):
        asyncio.run(api.call(call))

    assert str(caught.value) == shown


def test_error_of_a_download_is_utf8(certificate: Certificate):
    with (
        serving(certificate, always(Answer(status=500, reason="déjà", body=b""))) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
        pytest.raises(PortError, match=r"^déjà$"),
        api.download(READ),
    ):
        pass


def test_error_that_seems_to_be_a_file_is_no_download(certificate: Certificate):
    answer = Answer(status=500, reason="broken", content_type="application/octet-stream")
    with (
        serving(certificate, always(answer)) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
        pytest.raises(PortError, match="broken"),
        api.download(READ),
    ):
        pass


@BOTH
def test_token_with_a_line_break_is_neither_sent_nor_shown(
    certificate: Certificate, call: PveCall
):
    with serving(certificate, always(Answer())) as server:
        usual = settings(server.authority, ca_file=certificate.ca_file)
        configured = usual.model_copy(update={"token_secret": SecretStr("open\nsesame")})
        with client(configured) as api, pytest.raises(PortError) as caught:
            asyncio.run(api.call(call))

    assert "control character" in str(caught.value)
    assert "sesame" not in str(caught.value)
    assert server.requests == []


def test_cookie_of_a_proxy_is_not_sent_back(certificate: Certificate):
    with (
        serving(certificate, always(Answer(headers=(("Set-Cookie", "a=b"),)))) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        for _ in range(2):
            asyncio.run(api.call(READ))

    assert ["Cookie" in request.headers for request in server.requests] == [False, False]
    assert server.connections == 1


def test_error_with_a_carriage_return_is_an_answer(certificate: Certificate):
    error = read(certificate, sending(b"HTTP/1.1 500 ssh:\rfailed\r\r\n\r\n"))

    assert (error.status, str(error)) == (500, "ssh: failed")


def test_many_reads_share_few_connections(certificate: Certificate):
    calls = [PveCall(method=Method.GET, route=f"/{number}") for number in range(40)]

    async def read_all(api: ProxmoxerApi):
        return await asyncio.gather(*map(api.call, calls))

    with (
        serving(
            certificate, lambda got: Answer(body=b'{"data":%s}' % got.path[11:].encode())
        ) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        assert [asyncio.run(read_all(api)) for _ in range(2)] == [[*range(40)]] * 2

    assert server.connections <= WORKERS


def test_idle_connection_that_pve_has_closed_is_no_failure(certificate: Certificate):
    closed, statuses = threading.Semaphore(0), []

    def serve(line: ssl.SSLSocket) -> None:
        sending(HEAD + LENGTH + GOOD)(line)
        line.close()
        closed.release()

    with raw(certificate, serve) as authority:
        configured = settings(authority, ca_file=certificate.ca_file)
        with client(configured, on_call=lambda *call: statuses.append(call[2])) as api:
            for _ in range(2):
                asyncio.run(api.call(READ))
                assert closed.acquire(timeout=5)

    assert statuses == [200, 200]


def test_connection_of_a_cancelled_read_is_not_used_again(certificate: Certificate):
    late = threading.Event()
    answers = iter([Answer(body=b'{"data":"old"}', wait=late), Answer(body=b'{"data":"new"}')])

    async def cancel_and_read(api: ProxmoxerApi):
        first = asyncio.ensure_future(api.call(READ))
        await asyncio.to_thread(server.asked.wait, 5)
        first.cancel()
        await asyncio.wait([first])
        asyncio.get_running_loop().call_soon(late.set)
        return await api.call(READ)

    with (
        serving(certificate, lambda _: next(answers)) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        assert asyncio.run(cancel_and_read(api)) == "new"


def test_cancelled_reads_leave_the_threads_to_other_calls(certificate: Certificate):
    never, arrived = threading.Event(), threading.Semaphore(0)
    hanging = PveCall(method=Method.GET, route="/hanging")

    def answer(request: Request) -> Answer:
        arrived.release()
        return Answer(body=GOOD, wait=never if request.path.endswith("hanging") else None)

    async def cancel_and_read(api: ProxmoxerApi):
        stuck = asyncio.gather(*(api.call(hanging) for _ in range(WORKERS)))
        for _ in range(WORKERS):
            assert await asyncio.to_thread(arrived.acquire, timeout=5)
        stuck.cancel()
        with suppress(asyncio.CancelledError):
            await stuck
        try:
            return await asyncio.wait_for(api.call(READ), 3)
        finally:
            never.set()

    with (
        serving(certificate, answer) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        assert asyncio.run(cancel_and_read(api)) == 1


def test_close_ends_a_running_read(certificate: Certificate):
    never = threading.Event()

    async def close_during_read(api: ProxmoxerApi):
        running = asyncio.ensure_future(api.call(READ))
        await asyncio.to_thread(server.asked.wait, 5)
        api.close()
        with pytest.raises(PortError, match="qlop is stopping"):
            await asyncio.wait_for(running, 4)

    with (
        serving(certificate, always(Answer(wait=never))) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        asyncio.run(close_during_read(api))
        never.set()


def test_whole_upload_without_an_answer_may_have_arrived(certificate: Certificate):
    upload = images.upload("pve1", "local:iso/a.iso", Upload(size=1, parts=lambda: [b"a"]))

    with (
        raw(certificate, received) as authority,
        client(settings(authority, ca_file=certificate.ca_file)) as api,
        pytest.raises(PortError) as raised,
    ):
        asyncio.run(api.call(upload))

    assert raised.value.kind is ErrorKind.AMBIGUOUS


@pytest.mark.parametrize(
    ("headers", "connections"),
    [
        pytest.param(("close", "Keep-Alive"), 1, id="passed-on-to-pvedaemon"),
        pytest.param(("close,Keep-Alive", "Keep-Alive"), 1, id="and-to-another-node"),
        pytest.param(("close",), 3, id="closed"),
        pytest.param(("Keep-Alive", "close"), 3, id="closed-by-the-last-server"),
    ],
)
def test_last_server_of_an_answer_decides_about_its_connection(certificate, headers, connections):
    answer = Answer(headers=tuple(("Connection", value) for value in headers))

    with (
        serving(certificate, always(answer)) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        for _ in range(3):
            asyncio.run(api.call(READ))

    assert server.connections == connections
