"""The client returns data, or an error that says whether PVE may have received a change."""

import asyncio
import json
import logging
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import proxmoxer.core
import pytest
from pydantic import SecretStr

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.http.endpoints import REST_MAX_S
from qlop.adapters.settings.connections import ApiSettings
from qlop.ports import ErrorKind, Json, Method, PortError, PveCall
from tests.adapters.pve.http.https_server import (
    Answer,
    Certificate,
    Request,
    Server,
    make_certificate,
    serving,
)

pytestmark = pytest.mark.real

READ = PveCall(method=Method.GET, route="/version")
MUTATION = PveCall(
    method=Method.PUT,
    route="/nodes/{node}/qemu/{vmid}/config",
    at={"node": "pve1", "vmid": 110},
    params={"memory": "2048"},
)
COMMAND = PveCall(method=Method.POST, route="/exec", only_reads=True)
BOTH = pytest.mark.parametrize("call", [READ, MUTATION], ids=["read", "change"])
SECRET = "1fd32f9b-0000-4000-8000-5ec2e7000000"
STATUS = "/cluster/status"
QUORATE = Answer(body=b'{"data":[{"type":"cluster","name":"lab","quorate":1}]}')
REFUSED = "127.0.0.1:1"
"""No server has this address."""
HANG_S = 60
"""Ends the wait for an event that never comes."""
SHOW_FILTERS = """
import warnings, qlop.adapters.pve.http.session, urllib3
print([rule for rule in warnings.filters if rule[2] is urllib3.exceptions.HTTPWarning])
"""


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Certificate:
    return make_certificate(tmp_path_factory.mktemp("certificate"))


def settings(
    *authorities: str,
    ca_file: Path | None = None,
    pins: tuple[str, ...] = (),
    timeout: timedelta = timedelta(seconds=5),
) -> ApiSettings:
    return ApiSettings(
        endpoints=authorities,  # type: ignore[arg-type] # text is what a file has
        token_id="qlop@pve!daemon",
        token_secret=SecretStr(SECRET),
        ca_file=ca_file,
        fingerprints=pins,
        timeout=f"{timeout.total_seconds():.0f}s",  # type: ignore[arg-type]
    )


@contextmanager
def client(configured: ApiSettings, **options: Any) -> Iterator[ProxmoxerApi]:
    api = ProxmoxerApi(configured, jitter=lambda: -0.5, **options)
    try:
        yield api
    finally:
        api.close()


def always(answer: Answer) -> Callable[[Request], Answer]:
    return lambda _: answer


def ask(server: Server, call: PveCall) -> Json:
    with client(settings(server.authority, ca_file=server.certificate.ca_file)) as api:
        return asyncio.run(api.call(call))


def refusal(server: Server, call: PveCall) -> PortError:
    with pytest.raises(PortError) as caught:
        ask(server, call)
    return caught.value


def test_read_returns_the_data(certificate: Certificate) -> None:
    with serving(certificate, always(Answer(body=b'{"data":{"version":"9.1.5"}}'))) as server:
        data = ask(server, READ)

    assert data == {"version": "9.1.5"}
    (request,) = server.requests
    assert (request.method, request.path) == ("GET", "/api2/json/version")
    assert request.headers["Authorization"] == f"PVEAPIToken=qlop@pve!daemon={SECRET}"


def test_values_are_percent_encoded(certificate: Certificate) -> None:
    call = PveCall(
        method=Method.PUT,
        route="/nodes/{node}/qemu/{vmid}/config",
        at={"node": "pve1", "vmid": 110},
        params={"description": "a=b;c&d\nü+ %", "onboot": True},
    )
    with serving(certificate, always(Answer())) as server:
        ask(server, call)

    (request,) = server.requests
    assert request.path == "/api2/json/nodes/pve1/qemu/110/config"
    assert request.body == "description=a%3Db%3Bc%26d%0A%C3%BC%2B+%25&onboot=1"


def test_deletion_has_its_parameters_in_the_query(certificate: Certificate) -> None:
    call = PveCall(
        method=Method.DELETE,
        route="/nodes/{node}/qemu/{vmid}/snapshot/{snapname}",
        at={"node": "pve1", "vmid": 110, "snapname": "a/b"},
        params={"force": 1},
    )
    with serving(certificate, always(Answer())) as server:
        ask(server, call)

    (request,) = server.requests
    assert request.path == "/api2/json/nodes/pve1/qemu/110/snapshot/a%2Fb?force=1"
    assert (request.method, request.body) == ("DELETE", "")


@pytest.mark.parametrize(
    ("answer", "kind", "message"),
    [
        pytest.param(
            Answer(status=500, reason="VM is locked (backup)", body=b'{"data":null}'),
            ErrorKind.CONFLICT,
            "VM is locked (backup)",
            id="status-line",
        ),
        pytest.param(
            Answer(status=500, reason="name 'ü' is odd", body=b""),
            ErrorKind.INVALID,
            "name 'ü' is odd",
            id="status-line-in-utf8",
        ),
        pytest.param(
            Answer(
                status=500, reason="first", body=b'{"data":null,"message":"first\\nsecond\\n"}'
            ),
            ErrorKind.INVALID,
            "first\nsecond",
            id="all-lines-of-the-message",
        ),
        pytest.param(
            Answer(
                status=400,
                reason="Parameter verification failed.",
                body=b'{"data":null,"errors":{"memory":"too much\\n"}}',
            ),
            ErrorKind.INVALID,
            "Parameter verification failed. (memory: too much)",
            id="errors-of-parameters",
        ),
        pytest.param(
            Answer(status=401, reason="No ticket", body=b""),
            ErrorKind.DENIED,
            "No ticket",
            id="empty-body",
        ),
        pytest.param(
            Answer(status=595, reason="Connection refused", body=b""),
            ErrorKind.TRANSIENT,
            "Connection refused",
            id="other-node-down",
        ),
    ],
)
def test_error_of_pve_is_reported(
    certificate: Certificate, answer: Answer, kind: ErrorKind, message: str
) -> None:
    with serving(certificate, always(answer)) as server:
        error = refusal(server, MUTATION)

    assert (error.kind, str(error), error.status) == (kind, message, answer.status)
    assert len(server.requests) == 1


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        pytest.param(
            Answer(content_type="text/html", body=b"<html>Log in</html>"),
            "answered with an HTML page: check that this is the API port of PVE",
            id="html",
        ),
        pytest.param(
            Answer(status=502, reason="Bad Gateway", content_type="text/html", body=b"<html>"),
            "answered with an HTML page: check that this is the API port of PVE",
            id="error-page-of-a-proxy",
        ),
        pytest.param(Answer(body=b"ok"), "did not answer with JSON of PVE: 'ok'", id="text"),
        pytest.param(Answer(body=b""), "did not answer with JSON of PVE: ''", id="empty-body"),
        pytest.param(
            Answer(body=b"[1]"), "did not answer with JSON of PVE: '[1]'", id="other-json"
        ),
        pytest.param(
            Answer(status=302, reason="Found", location="/login", body=b""),
            "answered with a redirection (HTTP 302): check that it is not a proxy",
            id="redirection",
        ),
        pytest.param(
            Answer(cut=5), "IncompleteRead(8 bytes read, 5 more expected)", id="incomplete-answer"
        ),
        pytest.param(Answer(close=True), "Remote end closed connection", id="no-answer"),
    ],
)
def test_lost_answer_is_ambiguous_for_a_change_and_transient_for_a_read(
    certificate: Certificate, answer: Answer, message: str
) -> None:
    with serving(certificate, always(answer)) as server:
        lost = refusal(server, MUTATION)
        sent = len(server.requests)
        unread = refusal(server, READ)

    assert (lost.kind, unread.kind) == (ErrorKind.AMBIGUOUS, ErrorKind.TRANSIENT)
    assert message in str(lost)
    assert message in str(unread)
    assert sent == 1, "a change is never repeated"
    assert len(server.requests) > 2, "a read is repeated"


def test_read_is_repeated_until_it_succeeds(certificate: Certificate) -> None:
    answers = iter([Answer(close=True), Answer(status=595, body=b""), Answer(body=b'{"data":7}')])
    with serving(certificate, lambda _: next(answers)) as server:
        data = ask(server, READ)

    assert data == 7


def test_refused_connection_is_transient_for_a_change() -> None:
    with client(settings(REFUSED)) as api, pytest.raises(PortError) as caught:
        asyncio.run(api.call(MUTATION))

    assert caught.value.kind is ErrorKind.TRANSIENT
    assert str(caught.value) == "127.0.0.1:1: connection refused"


def test_unknown_host_name_is_reported() -> None:
    with client(settings("nowhere.invalid")) as api, pytest.raises(PortError) as caught:
        asyncio.run(api.call(MUTATION))

    assert caught.value.kind is ErrorKind.TRANSIENT
    assert str(caught.value) == "nowhere.invalid:8006: the host name can't be resolved"


def test_next_endpoint_is_used_if_the_first_does_not_answer(
    certificate: Certificate,
) -> None:
    calls: list[tuple[str, Method, int]] = []

    def working(request):
        return QUORATE if request.path.endswith(STATUS) else Answer(body=b'{"data":1}')

    with (
        serving(certificate, working) as server,
        client(
            settings(REFUSED, server.authority, ca_file=certificate.ca_file),
            on_call=lambda route, method, status, _: calls.append((route, method, status)),
        ) as api,
    ):
        data = [asyncio.run(api.call(call)) for call in (MUTATION, READ)]

    assert data == [1, 1]
    assert api.endpoints.answering() == {REFUSED: False, server.authority: True}
    assert api.endpoints.errors() == "127.0.0.1:1: connection refused"
    assert calls == [
        (MUTATION.route, Method.PUT, 0),
        (MUTATION.route, Method.PUT, 200),
        (read_calls.cluster_status().route, Method.GET, 200),
        (READ.route, Method.GET, 200),
    ]


def test_change_that_pve_may_have_received_is_not_sent_again(
    certificate: Certificate,
) -> None:
    with (
        serving(certificate, always(Answer(close=True))) as losing,
        serving(certificate, always(Answer())) as answering,
    ):
        both = settings(losing.authority, answering.authority, ca_file=certificate.ca_file)
        with client(both) as api, pytest.raises(PortError) as caught:
            asyncio.run(api.call(MUTATION))

    assert caught.value.kind is ErrorKind.AMBIGUOUS
    assert answering.requests == []


def test_calls_are_paused_after_several_failures() -> None:
    async def attempts(api: ProxmoxerApi) -> list[str]:
        errors = []
        for _ in range(4):
            with pytest.raises(PortError) as caught:
                await api.call(MUTATION)
            errors.append(str(caught.value))
        return errors

    with client(settings(REFUSED)) as api:
        errors = asyncio.run(attempts(api))

    assert errors[:3] == ["127.0.0.1:1: connection refused"] * 3
    assert errors[3].startswith("PVE API calls are paused for another ")
    assert errors[3].endswith(" s: 127.0.0.1:1: connection refused")


def test_calls_wait_for_the_first_answer_after_an_outage(certificate: Certificate) -> None:
    now = 0.0

    def down_for_a_while(_: Request) -> Answer:
        return Answer(close=now == 0.0)

    async def read(api: ProxmoxerApi) -> list[Json]:
        return await asyncio.gather(*(api.call(READ) for _ in range(3)))

    with serving(certificate, down_for_a_while) as server:
        configured = settings(server.authority, ca_file=certificate.ca_file)
        with client(configured, monotonic=lambda: now) as api:
            with pytest.raises(PortError):
                asyncio.run(api.call(READ))
            now = REST_MAX_S
            answers = asyncio.run(read(api))

    assert len(answers) == 3


def test_node_without_quorum_is_asked_last(certificate: Certificate) -> None:
    def status(quorate: int) -> Answer:
        row = {"type": "cluster", "name": "lab", "quorate": quorate}
        return Answer(body=json.dumps({"data": [row]}).encode())

    with (
        serving(certificate, always(status(0))) as cut_off,
        serving(certificate, always(status(1))) as majority,
    ):
        both = settings(cut_off.authority, majority.authority, ca_file=certificate.ca_file)
        with client(both) as api:
            for _ in range(3):
                asyncio.run(api.call(read_calls.cluster_status()))

    assert (len(cut_off.requests), len(majority.requests)) == (1, 3)


@contextmanager
def nodes(
    certificate: Certificate, *quorate: int
) -> Iterator[tuple[ProxmoxerApi, list[Server], list[int]]]:
    """Serve nodes that answer with their number. A test may change the list of their quorums."""

    def answer(number: int, request: Request) -> Answer:
        status = [{"type": "cluster", "name": "lab", "quorate": server_quorum[number]}]
        is_status = request.path.endswith("/cluster/status")
        return Answer(body=json.dumps({"data": status if is_status else number}).encode())

    server_quorum = list(quorate)
    with ExitStack() as stack:
        servers = [
            stack.enter_context(serving(certificate, partial(answer, number)))
            for number in range(len(quorate))
        ]
        every = settings(*(one.authority for one in servers), ca_file=certificate.ca_file)
        yield stack.enter_context(client(every)), servers, server_quorum


def test_first_read_finds_the_node_with_a_quorum(certificate: Certificate) -> None:
    with nodes(certificate, 0, 0, 1) as (api, servers, _):
        assert [asyncio.run(api.call(call)) for call in (READ, MUTATION)] == [2, 2]

    methods = [[one.method for one in server.requests] for server in servers]
    assert methods == [["GET"], ["GET"], ["GET", "GET", "PUT"]]


@pytest.mark.parametrize(
    ("quorate", "expected"),
    [((1, 1), (0, 1)), ((0, 1), (1, 1)), ((0, 0), (0, 0))],
    ids=["nothing-lost", "first-cut-off", "no-quorum-at-all"],
)
def test_lists_come_from_the_node_that_gave_the_status(
    certificate: Certificate, quorate: tuple[int, int], expected: tuple[int, int]
) -> None:
    async def observe() -> tuple[Json, Json]:
        node, status = await asyncio.gather(api.call(READ), api.call(read_calls.cluster_status()))
        return node, status[0]["quorate"]

    with nodes(certificate, 1, 1) as (api, _, quorum):
        asyncio.run(observe())
        quorum[:] = quorate

        assert asyncio.run(observe()) == expected


def test_change_without_an_answer_in_time_is_ambiguous(
    certificate: Certificate,
) -> None:
    never = threading.Event()
    with serving(certificate, always(Answer(wait=never))) as server:
        quick = settings(
            server.authority, ca_file=certificate.ca_file, timeout=timedelta(seconds=1)
        )
        with client(quick) as api:
            api._timeout_s = -4.85  # noqa: SLF001 - 0.15 s with MUTATION_MARGIN_S
            with pytest.raises(PortError) as caught:
                asyncio.run(api.call(MUTATION))
        never.set()

    assert caught.value.kind is ErrorKind.AMBIGUOUS
    assert str(caught.value) == (
        f"{server.authority}: no answer in time after the request was sent"
    )


def test_close_ends_the_thread_of_a_cancelled_call(certificate: Certificate) -> None:
    """Only ``close`` can end the call: the server is silent, and the timeout is an hour."""
    asked = threading.Event()
    thread_ended = threading.Event()
    answered = threading.Event()

    def answer_afterwards(_: Request) -> Answer:
        asked.set()
        thread_ended.wait(HANG_S)
        answered.set()
        return Answer(close=True)

    async def cancel(api: ProxmoxerApi) -> None:
        task = asyncio.ensure_future(api.call(MUTATION))
        assert await asyncio.to_thread(asked.wait, HANG_S)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    with serving(certificate, answer_afterwards) as server:
        api = ProxmoxerApi(
            settings(server.authority, ca_file=certificate.ca_file, timeout=timedelta(hours=1))
        )
        asyncio.run(cancel(api))
        api.close()
        pool = api._sessions()._threads  # noqa: SLF001 - this test is about its threads
        pool.shutdown(wait=True)
        ended_before_the_answer = not answered.is_set()
        thread_ended.set()

    assert isinstance(pool, ThreadPoolExecutor)
    assert ended_before_the_answer


def test_every_change_gets_a_new_connection(certificate: Certificate) -> None:
    async def calls(api: ProxmoxerApi) -> None:
        for call in (COMMAND, COMMAND, MUTATION, COMMAND):
            await api.call(call)

    with (
        serving(certificate, always(Answer())) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
    ):
        asyncio.run(calls(api))

    assert len(server.requests) == 4
    assert server.connections == 2


@BOTH
def test_environment_can_not_change_trusted_certificates(
    call: PveCall, certificate: Certificate, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    other = make_certificate(tmp_path)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(other.ca_file))
    monkeypatch.setenv("CURL_CA_BUNDLE", str(other.ca_file))
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    with serving(certificate, always(Answer(body=b'{"data":1}'))) as server:
        assert ask(server, call) == 1
    with (
        serving(other, always(Answer())) as server,
        client(settings(server.authority, ca_file=certificate.ca_file)) as api,
        pytest.raises(PortError) as caught,
    ):
        asyncio.run(api.call(call))

    assert caught.value.kind is ErrorKind.DENIED
    assert server.requests == []


@pytest.mark.parametrize(
    ("host", "valid", "message"),
    [
        pytest.param(
            "127.0.0.1",
            (timedelta(days=-9), timedelta(days=-1)),
            "the certificate or its CA has expired; qlop doctor names the remedy",
            id="expired",
        ),
        pytest.param(
            "127.0.0.1",
            (timedelta(days=1), timedelta(days=9)),
            "the certificate is not valid yet; check the clock of this machine",
            id="not-yet-valid",
        ),
        pytest.param(
            "10.0.0.1",
            (timedelta(days=-1), timedelta(days=1)),
            "the certificate is for another name; if it was changed on purpose, run qlop setup again",
            id="wrong-host",
        ),
    ],
)
@BOTH
def test_problem_of_a_certificate_is_explained(
    tmp_path: Path, host: str, valid: tuple[timedelta, timedelta], message: str, call: PveCall
) -> None:
    with serving(make_certificate(tmp_path, host=host, valid=valid), always(Answer())) as server:
        error = refusal(server, call)

    assert (error.kind, str(error)) == (ErrorKind.DENIED, f"{server.authority}: {message}")
    assert server.requests == []


@BOTH
def test_certificate_of_an_unknown_ca_is_not_trusted(
    call: PveCall, certificate: Certificate
) -> None:
    with (
        serving(certificate, always(Answer())) as server,
        client(settings(server.authority)) as api,
        pytest.raises(PortError) as caught,
    ):
        asyncio.run(api.call(call))

    assert caught.value.kind is ErrorKind.DENIED
    assert "signed by an unknown CA; if it was changed on purpose, run qlop setup" in str(
        caught.value
    )


@BOTH
def test_certificate_with_a_known_fingerprint_needs_no_ca(
    call: PveCall, certificate: Certificate
) -> None:
    pins = ("00:" * 31 + "00", certificate.fingerprint)
    with (
        serving(certificate, always(Answer(body=b'{"data":1}'))) as server,
        client(settings(server.authority, pins=pins)) as api,
    ):
        assert asyncio.run(api.call(call)) == 1


@BOTH
def test_certificate_with_another_fingerprint_is_refused(
    call: PveCall,
    certificate: Certificate,
) -> None:
    pin = "00:" * 31 + "00"
    with (
        serving(certificate, always(Answer())) as server,
        client(settings(server.authority, pins=(pin,))) as api,
        pytest.raises(PortError) as caught,
    ):
        asyncio.run(api.call(call))

    assert caught.value.kind is ErrorKind.DENIED
    assert f"fingerprint {certificate.fingerprint} is not in api.fingerprints" in str(caught.value)
    assert server.requests == []


@BOTH
def test_port_without_tls_is_reported(
    call: PveCall,
) -> None:
    async def plain(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(10)
        writer.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        await writer.drain()
        writer.close()

    async def refused() -> PortError:
        async with await asyncio.start_server(plain, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            with client(settings(f"127.0.0.1:{port}")) as api, pytest.raises(PortError) as caught:
                await api.call(call)
            return caught.value

    error = asyncio.run(refused())

    assert error.kind is ErrorKind.DENIED
    assert "no TLS connection: " in str(error)


def test_token_is_never_logged(
    certificate: Certificate, caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str]
) -> None:
    call = PveCall(method=Method.PUT, route="/x", params={"cipassword": "open sesame"})
    with caplog.at_level(logging.DEBUG):
        proxmoxer.core.logger.setLevel(logging.DEBUG)
        with serving(certificate, always(Answer(status=500, reason="no", body=b""))) as server:
            error = refusal(server, call)
    written = caplog.text + "".join(capfd.readouterr()) + repr(error) + repr(error.__context__)

    assert SECRET not in written
    assert "open sesame" not in written


@pytest.mark.slow  # Starts a new interpreter, because this one has already imported proxmoxer.
def test_warnings_of_urllib3_stay_on_after_the_import() -> None:
    shown = subprocess.run(
        [
            sys.executable,
            "-c",
            SHOW_FILTERS,
        ],
        check=True,
        capture_output=True,
        text=True,
    ).stdout

    assert shown == "[]\n"


def test_missing_ca_file_is_an_error_at_once(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError):
        ProxmoxerApi(settings(REFUSED, ca_file=tmp_path / os.urandom(4).hex()))


@BOTH
def test_call_while_the_daemon_stops_is_an_error_without_a_traceback(call: PveCall) -> None:
    with client(settings(REFUSED)) as api:
        pass

    with pytest.raises(PortError, match="qlop is stopping"):
        asyncio.run(api.call(call))
