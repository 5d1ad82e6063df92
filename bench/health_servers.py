"""Answer the health checks of the benchmarks, in a process of its own."""

import asyncio
import multiprocessing
import ssl
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, override

ADDRESS = "127.0.0.1"
TEXT = "Welcome"
_PAGE = b"<p>A line of the page.</p>\n" * 600 + TEXT.encode()
_HTTP = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % len(_PAGE) + _PAGE
_SCRIPTS: Mapping[str, tuple[bytes, ...]] = {
    "tcp": (b"",),
    "http": (b"", _HTTP),
    "https": (b"", _HTTP),
    "tls": (b"",),
    "ssh": (b"SSH-2.0-OpenSSH_9.2p1\r\n", b""),
    "smtp": (b"220 mail ESMTP\r\n", b"221 Bye\r\n"),
    "imap": (b"* OK ready\r\n", b"* BYE\r\na OK\r\n"),
    "redis": (b"", b"+PONG\r\n", b"+OK\r\n"),
}
"""The greeting of each server, and its answers to the next messages."""


@contextmanager
def serving(certificate: Path) -> Iterator[Mapping[str, int]]:
    """Run the servers, and yield their ports."""
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("spawn").Process(target=_run, args=(theirs, certificate))
    process.start()
    try:
        yield ours.recv()
    finally:
        process.terminate()
        process.join()


def _run(ready: Connection, certificate: Path) -> None:
    asyncio.run(_serve(ready, certificate))


async def _serve(ready: Connection, certificate: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    loop, ports, servers = asyncio.get_running_loop(), {}, []
    for name, script in _SCRIPTS.items():
        tls = context if name in {"https", "tls"} else None
        answer = partial(_answer, script)
        servers.append(await asyncio.start_server(answer, ADDRESS, 0, ssl=tls, backlog=1000))
        ports[name] = servers[-1].sockets[0].getsockname()[1]
    names, _ = await loop.create_datagram_endpoint(_NameServer, (ADDRESS, 0))
    ready.send({**ports, "dns": names.get_extra_info("sockname")[1]})
    await loop.create_future()


async def _answer(
    script: tuple[bytes, ...], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with closing(writer), suppress(OSError):
        writer.write(script[0])
        for answer in script[1:]:
            if await reader.read(4096):
                writer.write(answer)


class _NameServer(asyncio.DatagramProtocol):
    _transport: asyncio.DatagramTransport

    @override
    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    @override
    def datagram_received(self, data: bytes, addr: tuple[Any, ...]) -> None:
        self._transport.sendto(data[:2] + b"\x80\x00" + data[4:], addr)
