"""Let requests connect only to trusted servers, and note whether a request was sent."""

import contextlib
import math
import socket
import ssl
import time
from http.client import HTTPResponse
from typing import Any, override

from requests import PreparedRequest, Response
from requests.adapters import HTTPAdapter
from urllib3 import HTTPConnectionPool, connection_from_url
from urllib3.connection import HTTPSConnection

from qlop.adapters.pve.http import no_answer, tls
from qlop.adapters.settings.connections import ApiSettings


class TrustingAdapter(HTTPAdapter):
    """Connects to one trusted server, and notes whether a request was sent.

    ``sent`` is true as soon as the first byte of a request may have been sent. ``deadline`` is
    that of the next request and its answer, by ``time.monotonic``.
    """

    def __init__(self, context: ssl.SSLContext, settings: ApiSettings) -> None:
        self._context = context
        self._connection_class = _connection_class(self, settings)
        self._pool: HTTPConnectionPool | None = None
        self._sock: tls.TimedSocket | None = None
        self.sent = False
        self.is_aborted = False
        self.deadline = math.inf
        super().__init__(max_retries=0)

    @override
    def close(self) -> None:
        """Close the connection. The next request gets a new one."""
        pool = self._pool
        self._pool = None
        if pool is not None:
            pool.close()

    def extend(self, seconds: float) -> None:
        """Give the current request ``seconds`` from now on. An upload has no fixed duration."""
        self.deadline = time.monotonic() + seconds
        if self._sock is not None:
            self._sock.deadline = self.deadline

    def abort(self) -> None:
        """End the current request, from another thread."""
        self.is_aborted = True
        if self._sock is not None:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._sock, socket.SHUT_RDWR)

    def begin(self, connection: HTTPSConnection) -> None:
        """Note that a request will be sent on ``connection`` now."""
        assert isinstance(connection.sock, tls.TimedSocket), "the context creates such sockets"
        self._sock = connection.sock
        self._sock.deadline = self.deadline
        if self.is_aborted:  # While it was connecting.
            raise ConnectionAbortedError
        self.sent = True

    @override
    def cert_verify(self, conn: Any, url: str, verify: object, cert: object) -> None:
        """Do nothing: the context verifies certificates."""

    @override
    def get_connection_with_tls_context(
        self,
        request: PreparedRequest,
        verify: object,
        proxies: object = None,
        cert: object = None,
    ) -> Any:
        # Only our context. Otherwise requests would also trust its own CAs.
        pool = self._pool or connection_from_url(str(request.url), ssl_context=self._context)
        pool.ConnectionCls = self._connection_class  # urllib3 has no parameter for it.
        self._pool = pool
        return pool

    @override
    def build_response(self, req: PreparedRequest, resp: Any) -> Response:
        """Return only the answer of urllib3. A search for its cookies and encoding takes time."""
        response = Response()
        response.raw = resp
        return response


class _FinalResponse(HTTPResponse):
    """Reads the head of the final answer as PVE writes it."""

    def _read_status(self) -> tuple[str, int, str]:
        # PVE copies the first line of an error here, in UTF-8, and even with a CR in it. The base
        # class reads Latin-1, and would then strip the last byte of `à` as a space.
        version, status, reason = super()._read_status()  # type: ignore[misc] # not in the stubs
        text = reason.encode("latin-1").decode("utf-8", "replace")
        return version, status, text.replace("\r", " ")

    def _check_close(self) -> bool:
        # pveproxy passes on the `Connection: close` of pvedaemon, and adds its own header last
        # (`response` in AnyEvent.pm). The base class reads the first, which costs a TLS handshake.
        if self.headers.get_all("Connection", [""])[-1] == "Keep-Alive":
            return False
        return bool(super()._check_close())  # type: ignore[misc] # not in the stubs

    @override
    def begin(self) -> None:
        """Skip all interim answers, such as ``103 Early Hints``. The base class skips only 100."""
        super().begin()
        while self.status < 200:
            self.headers = None  # type: ignore[assignment] # or begin() reads nothing
            super().begin()


def _connection_class(adapter: TrustingAdapter, settings: ApiSettings) -> type[HTTPSConnection]:
    class Connection(HTTPSConnection):
        response_class: type[HTTPResponse] = _FinalResponse

        @override
        def _new_conn(self) -> socket.socket:
            """Choose the address. urllib3 still verifies the certificate against the name."""
            try:
                sock = settings.addresses.connect(self._dns_host, self.port, self.timeout)
            except TimeoutError:
                raise no_answer.ConnectTimeoutError from None
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return sock

        @override
        def connect(self) -> None:
            super().connect()
            assert isinstance(self.sock, ssl.SSLSocket), "there is no proxy"
            try:
                tls.check_pins(self.sock, settings.fingerprints)
            except tls.FingerprintError:
                self.close()
                raise
            self.is_verified = True
            settings.addresses.note(self._dns_host, self.sock.getpeername()[0])

        @override
        def request(self, *args: Any, **kwargs: Any) -> None:
            adapter.begin(self)
            super().request(*args, **kwargs)

    return Connection
