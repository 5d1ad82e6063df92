"""Requests to a running daemon over a real Unix socket."""

import asyncio
import socket
from collections.abc import Callable
from pathlib import Path

import pytest

from qlop.cli import main
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.daemon.web import local_socket, queries
from qlop.model.text import line
from qlop.reporting.render import plan
from tests.cli.daemon import served
from tests.daemon.web.views import Obedient
from tests.reporting.render import worlds

pytestmark = pytest.mark.real


def with_daemon(home: Path, request: Callable[[Path], object]) -> object:
    """Return the result of ``request`` while a daemon serves the socket that it is given."""
    path = home / "qlop.sock"

    async def run() -> object:
        async with served(path, Obedient()):
            return await asyncio.to_thread(request, path)

    return asyncio.run(run())


def post(path: Path, body: bytes) -> str:
    with local_socket.connect(path, 10.0) as connection:
        head = f"POST /plan HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n"
        connection.sendall(head.encode() + body)
        with connection.makefile("rb") as stream:
            return stream.read().decode()


def test_reply_has_text_and_json(tmp_path: Path) -> None:
    answer = with_daemon(tmp_path, lambda path: daemon_client.ask(path, "plan"))

    assert isinstance(answer, DaemonReply)
    assert line.plain(answer.lines) == line.plain(plan.plan_lines(worlds.PLAN))
    assert isinstance(answer.document, dict)
    assert answer.document["fingerprint"] == plan.plan_fingerprint(worlds.PLAN)


def test_refusal_has_the_reason(tmp_path: Path) -> None:
    answer = with_daemon(tmp_path, lambda path: daemon_client.ask(path, "explain", "a/b c"))

    assert isinstance(answer, Refusal)
    assert answer.message.startswith("no guest, service or VMID a/b c")


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        pytest.param(b"[%s[]]" % (b"[]," * 300_000), "more than 500000 values", id="many-values"),
        pytest.param(b"[" * 200_000 + b"]" * 200_000, "nested too deeply", id="nested"),
        pytest.param(b"[]", "the manifests are not in the expected format", id="something-else"),
    ],
)
def test_request_that_would_fill_the_memory_is_refused(
    tmp_path: Path, body: bytes, reason: str
) -> None:
    answer = str(with_daemon(tmp_path, lambda path: post(path, body)))

    assert answer.startswith("HTTP/1.0 400 ")
    assert reason in answer


def test_reply_is_none_without_a_daemon(tmp_path: Path) -> None:
    assert daemon_client.ask(tmp_path / "qlop.sock", "status") is None
    assert daemon_client.ask(tmp_path / "none" / "qlop.sock", "status") is None


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        pytest.param(
            b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]", "version", id="another-version"
        ),
        pytest.param(b"", "is incomplete", id="empty"),
        pytest.param(b"SSH-2.0-OpenSSH\r\n", "is incomplete", id="not-http"),
        pytest.param(
            b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n[", "is incomplete", id="cut-short"
        ),
    ],
)
def test_invalid_answer_is_a_refusal(tmp_path: Path, content: bytes, reason: str) -> None:
    path = tmp_path / "qlop.sock"

    async def run() -> object:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(content)
            await writer.drain()
            writer.close()

        async with await asyncio.start_unix_server(answer, path):
            return await asyncio.to_thread(daemon_client.ask, path, "status")

    reply = asyncio.run(run())
    assert isinstance(reply, Refusal)
    assert reason in reply.message


@pytest.mark.parametrize(
    ("typed", "is_older", "code", "said"),
    [
        ("fri 17:00", False, 0, "SAFE?"),
        ("fryday", False, 64, "write friday"),
        ("friday", True, 1, "The daemon is older"),
    ],
)
def test_status_passes_since_to_the_daemon(
    tmp_path, monkeypatch, capsys, *, typed, is_older, code, said
) -> None:
    if is_older:
        monkeypatch.delitem(queries.ROUTES, "GET /status/since/{since}")

    def run(path: Path) -> int:
        return main.outcome(["status", "--since", typed, "--set", f"socket={path}"])

    assert with_daemon(tmp_path, run) == code
    assert said in "".join(capsys.readouterr())


def test_paused_daemon_gets_no_long_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(daemon_client, "TIMEOUT_S", 0.01)
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as paused:
        paused.bind("qlop.sock")
        paused.listen()
        answer = daemon_client.send(tmp_path / "qlop.sock", {}, "plan", timeout_s=2)

    assert isinstance(answer, Refusal)
    assert "did not answer within 0 s" in answer.message
