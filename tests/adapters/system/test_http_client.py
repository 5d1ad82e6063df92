"""The HTTP client keeps its limits, and its secrets, with real servers."""

import asyncio
import socket
from pathlib import Path

import pytest

from qlop.adapters.system import http_client
from qlop.adapters.system.tls import client_context
from tests.adapters.pve.http import https_server
from tests.cycle.observer.health.test_network import HOST, Serve, answering, serving

pytestmark = pytest.mark.real

OK = "HTTP/1.1 200 OK\r\n"


async def get(url: str, timeout_s=30, tls=None, token="hush") -> http_client.Answer:
    client = http_client.Client(timeout_s=timeout_s, bytes_max=4)
    headers, query = {"Authorization": token}, {"key": "hush"}
    return await client.send("GET", f"{url}/hush", tls=tls, headers=headers, query=query)


async def ask(server: Serve, timeout_s: float = 30) -> http_client.Answer:
    async with serving(server) as port:
        return await get(f"http://{HOST}:{port}", timeout_s)


def never_ending(text: str) -> Serve:
    async def answer(reader, writer) -> None:
        await answering(text)(reader, writer)
        await reader.read()

    return answer


async def test_body_at_the_limit_is_whole() -> None:
    answer = await ask(answering(f"{OK}Content-Type: text/plain\r\n\r\nabcd"))

    assert answer == http_client.Answer(200, "OK", "text/plain", b"abcd", is_cut=False)


async def test_longer_body_is_cut_without_waiting_for_its_end() -> None:
    answer = await ask(never_ending(f"{OK}\r\nabcde"))

    assert (answer.body, answer.is_cut) == (b"abcd", True)


async def test_time_limit_includes_the_body() -> None:
    with pytest.raises(http_client.HttpError, match=r"^no answer within 0\.1 s$"):
        await ask(never_ending(f"{OK}\r\nab"), timeout_s=0.1)


async def test_redirect_is_not_followed() -> None:
    requests: list[bytes] = []
    async with serving(answering(f"{OK}\r\n", requests)) as other:
        answer = await ask(
            answering(f"HTTP/1.1 307 X\r\nLocation: http://{HOST}:{other}/\r\n\r\n")
        )

    assert (answer.status, requests) == (307, [])


@pytest.mark.parametrize("text", ["", "hush\r\n\r\n", f"{OK}Content-Length: 3\r\n\r\na"])
async def test_broken_answer_is_an_error_without_secrets(text: str) -> None:
    with pytest.raises(http_client.HttpError, match=r"^no valid answer: \w+Error$"):
        await ask(answering(text))


async def test_refused_connection_names_only_the_server() -> None:
    with socket.socket() as unused:
        unused.bind((HOST, 0))
        server = f"{HOST}:{unused.getsockname()[1]}"
        with pytest.raises(http_client.HttpError, match=server) as raised:
            await get(f"http://{server}")

    assert "hush" not in str(raised.value)


@pytest.mark.parametrize(("scheme", "token"), [("ftp", "hush"), ("http", "hush\nA: b")])
async def test_invalid_request_is_not_quoted(scheme: str, token: str) -> None:
    async with serving(answering(f"{OK}\r\n")) as port:
        with pytest.raises(http_client.InvalidRequestError, match=r"^the URL or a header is inv"):
            await get(f"{scheme}://{HOST}:{port}", token=token)


def test_download_accepts_a_ca_without_key_usage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def status_of(url: str) -> int:
        async with http_client.stream(url, uses_proxy=False, may_downgrade=False) as body:
            return body.status

    certificate = https_server.make_certificate(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate.ca_file))
    with https_server.serving(certificate, lambda _: https_server.Answer()) as server:
        assert asyncio.run(status_of(f"https://{server.authority}")) == 200


def test_certificate_is_verified(tmp_path: Path) -> None:
    certificate = https_server.make_certificate(tmp_path)
    with https_server.serving(certificate, lambda _: https_server.Answer()) as server:
        url = f"https://{server.authority}"
        with pytest.raises(http_client.UntrustedError) as raised:
            asyncio.run(get(url))
        answer = asyncio.run(get(url, tls=client_context(certificate.ca_file)))

    assert "hush" not in str(raised.value)
    assert (answer.status, len(server.requests)) == (200, 1)
