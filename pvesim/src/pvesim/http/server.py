"""Serve the simulated cluster over HTTPS, with one port for each node.

    server = SimServer(Cluster(cluster_spec.hospital(), now=time.time()))
    with server.in_background():
        print(server.url, server.ca_file, server.fingerprint)

``POST /sim/do`` runs a command of ``pvesim do``, ``GET /sim/state`` returns the state of the
cluster. Both are outside ``/api2`` and need no token. ``speed`` is simulated seconds per real
second.
"""

import asyncio
import contextlib
import datetime as dt
import functools
import ssl
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import override

from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.http import mirror_server, tls
from pvesim.http.guest_ports import GuestPorts
from pvesim.http.http import Connection
from pvesim.http.listener import Listener
from pvesim.http.proxy import Proxy
from pvesim.outside import Clock

_HOST = "127.0.0.1"
_START_LIMIT_S = 10.0
_STOP_LIMIT_S = 5.0
"""How long to wait for the end of aborted connections. They normally end at once."""
_STOP_POLL_S = 0.001


class SimServer:
    """HTTPS servers for all nodes of a cluster, on the loopback address.

    ``ports`` maps nodes to ports. 0 or a missing node: any free port. A node that is down refuses
    connections. ``expired`` serves an expired certificate. ``clock`` replaces the clock that runs
    ``speed`` times as fast as the real one.
    """

    def __init__(
        self,
        cluster: Cluster,
        *,
        speed: float = 1.0,
        clock: Clock | None = None,
        ports: dict[str, int] | None = None,
        directory: Path | None = None,
        expired: bool = False,
    ) -> None:
        self.cluster = cluster
        self._clock = clock or _ScaledClock(cluster.now, speed)
        self._wanted = dict(ports or {})
        self._temporary = None if directory else tempfile.TemporaryDirectory(prefix="pvesim-")
        self._directory = directory or Path(self._temporary.name if self._temporary else ".")
        span = dt.timedelta(days=-1 if expired else 3650)
        self._certificate = tls.self_signed(
            ["localhost", *cluster.world.nodes],
            ["127.0.0.1", "::1"],
            not_before=dt.datetime.now(dt.UTC) - dt.timedelta(days=2),
            valid=dt.timedelta(days=1) if expired else span,
        )
        cluster.world.certificate = {
            "fingerprint": self.fingerprint,
            "pem": self._certificate.certificate_pem.decode("ascii"),
        }
        for node, spec in zip(
            cluster.world.nodes.values(), cluster.world.spec.nodes, strict=False
        ):
            node.api_ip = spec.ip or _HOST
        self._proxy = Proxy(cluster, self._clock, speed=speed, update_ports=self.update_ports)
        self._listeners: dict[str, Listener] = {}
        self._connections: dict[Connection, str] = {}
        self._closed = False
        self._watcher: asyncio.Task[None] | None = None
        self._updating = asyncio.Lock()
        self._guest_ports = GuestPorts(cluster, speed=speed)
        self._control: Listener | None = None
        self._mirror = contextlib.ExitStack()
        self._background: tuple[threading.Thread, asyncio.AbstractEventLoop] | None = None

    @property
    def ports(self) -> dict[str, int]:
        """Return each node's port."""
        return self._proxy.ports

    @property
    def url(self) -> str:
        """Return the first node's address."""
        return self.urls[0]

    @property
    def urls(self) -> list[str]:
        """Return every node's address, in the nodes' order."""
        return [f"https://{_HOST}:{self.ports[name]}" for name in self.ports]

    @property
    def ca_file(self) -> Path:
        """Return the file with the certificate that clients should trust."""
        return self._directory / "pve-root-ca.pem"

    @property
    def fingerprint(self) -> str:
        """Return the certificate's SHA-256 fingerprint, in capitals with colons."""
        return self._certificate.fingerprint

    @property
    def control(self) -> str:
        """Return the address for commands. It answers even if all nodes are down."""
        assert self._control is not None, "the server has not started"
        return f"https://{_HOST}:{self._control.port}/sim/do"

    def now(self) -> float:
        """Return the simulated time."""
        return self._clock.now().timestamp()

    async def start(self) -> None:
        """Open every node's port."""
        if isinstance(self._clock, _ScaledClock):
            self._clock.begin(self.cluster.now)
        key_file = self._directory / "pve-ssl.key"
        self.ca_file.write_bytes(self._certificate.certificate_pem)
        key_file.touch(mode=0o600)
        key_file.write_bytes(self._certificate.key_pem)
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(self.ca_file, key_file)
        # Every client has this curve. Some prefer P-384, whose handshake costs four times the CPU.
        context.set_ecdh_curve("prime256v1")
        self._context = context
        for name in self.cluster.world.nodes:
            self.ports[name] = self._wanted.get(name, 0)
            self._open(name)
        self._control = Listener(_HOST, 0, context, functools.partial(self._connection, ""))
        self._mirror.enter_context(mirror_server.served(self.cluster.mirror))
        self._watcher = asyncio.get_running_loop().create_task(self._watch())

    def _open(self, name: str) -> None:
        connect = functools.partial(self._connection, name)
        listener = Listener(_HOST, self.ports[name], self._context, connect)
        self._listeners[name] = listener
        self.ports[name] = listener.port

    def _connection(self, name: str, plain: bool) -> Connection:  # noqa: FBT001
        made = Connection(self._proxy.answer, self.now, on_end=self._forget, is_plain=plain)
        self._connections[made] = name
        if self._closed:
            asyncio.get_running_loop().call_soon(made.drop)
        return made

    def _forget(self, connection: Connection) -> None:
        self._connections.pop(connection, None)

    async def _watch(self) -> None:
        """Advance the simulated time, and close the ports of nodes that are down."""
        while True:
            self.cluster.advance(self.now())
            await self.update_ports()
            await asyncio.sleep(0.05)

    async def update_ports(self) -> None:
        """Open the ports of running nodes and guests, and close the others."""
        async with self._updating:
            if self.cluster.world.real is not None:
                self.cluster.world.real.update()
            await self._guest_ports.update()
            for name in self.ports:
                if self.cluster.world.is_reachable(name) and name not in self._listeners:
                    self._open(name)
                elif not self.cluster.world.is_reachable(name) and name in self._listeners:
                    self._listeners.pop(name).close()
                    for connection in [one for one, at in self._connections.items() if at == name]:
                        connection.abort()

    async def stop(self) -> None:
        """Close every port."""
        if self._watcher is not None:
            self._watcher.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._watcher
        await self._guest_ports.close()
        self._mirror.close()
        self._closed = True  # Connections whose handshake still runs are dropped when it ends.
        listeners = [*self._listeners.values(), *([self._control] if self._control else [])]
        self._listeners.clear()
        for listener in listeners:
            listener.close()
        self._proxy.cancel_timed_out()
        for connection in list(self._connections):
            connection.drop()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_STOP_LIMIT_S):
                for listener in listeners:
                    await listener.closed()
                while self._connections:  # noqa: ASYNC110  # the connections end in this event loop
                    await asyncio.sleep(_STOP_POLL_S)
        if self._temporary is not None:
            self._temporary.cleanup()

    @contextlib.contextmanager
    def in_background(self) -> Iterator[SimServer]:
        """Serve from a separate thread while the block runs."""
        ready = threading.Event()
        runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
        loop = runner.get_loop()
        done = asyncio.Event()
        failure: list[BaseException] = []

        async def main() -> None:
            try:
                await self.start()
            except BaseException as error:
                failure.append(error)
                raise
            finally:
                ready.set()
            await done.wait()
            await self.stop()

        def serve() -> None:
            with runner:
                runner.run(main())

        thread = threading.Thread(target=serve, name="pvesim", daemon=True)
        thread.start()
        ready.wait(_START_LIMIT_S)
        if failure:
            raise failure[0]
        self._background = thread, loop
        try:
            yield self
        finally:
            self._background = None
            loop.call_soon_threadsafe(done.set)
            thread.join(_START_LIMIT_S)

    def do(self, command: str) -> str:
        """Run a command of ``pvesim do`` now, between two requests."""
        if self._background is None or self._background[0] is threading.current_thread():
            return commands.do(self.cluster, command, self.now())

        async def in_loop() -> str:
            return self.do(command)

        return asyncio.run_coroutine_threadsafe(in_loop(), self._background[1]).result()


class _ScaledClock(Clock):
    """A clock that runs ``speed`` times as fast as the real one."""

    def __init__(self, at: float, speed: float) -> None:
        self._speed = speed
        self.begin(at)

    def begin(self, at: float) -> None:
        """Set the clock to ``at`` (epoch seconds)."""
        self._began, self._at = time.monotonic(), at

    @override
    def now(self) -> dt.datetime:
        passed_s = (time.monotonic() - self._began) * self._speed
        return dt.datetime.fromtimestamp(self._at + passed_s, dt.UTC)

    @override
    async def sleep(self, span: dt.timedelta) -> None:
        await asyncio.sleep(span.total_seconds() / self._speed)
