"""Verify the certificates of servers, and explain TLS errors.

There is no connection unless a known CA has signed the certificate, or the settings contain its
fingerprint. Environment variables can't change this.
"""

import contextlib
import hashlib
import math
import socket
import ssl
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from requests import PreparedRequest
from requests.adapters import HTTPAdapter
from typing_extensions import override
from urllib3.connection import HTTPSConnection

from qlop.tls import client_context

_EXPIRED = 10
_NOT_YET_VALID = 9
_UNKNOWN_ISSUER = frozenset({2, 18, 19, 20, 21})
_WRONG_NAME = frozenset({62, 64})
"""OpenSSL's verification errors (``X509_V_ERR_…``)."""


class FingerprintError(ssl.SSLError):
    """The fingerprint of the server's certificate is not in the settings."""

    def __init__(self, pinned: tuple[str, ...], found: str) -> None:
        super().__init__(f"fingerprint {found} is not pinned")
        self.pinned = pinned
        self.found = found


def context_for(ca_file: Path | None, pins: tuple[str, ...]) -> ssl.SSLContext:
    """Return a context that trusts ``ca_file`` or ``pins``, or else the CAs of the system.

    Raises:
        OSError: if the CA file can't be read or contains no certificate.
    """
    context = client_context(ca_file)
    context.sslsocket_class = _TimedSocket
    if ca_file is None and pins:
        context.check_hostname = False
        context.verify_mode = (
            ssl.CERT_NONE
        )  # The fingerprint is checked instead, after the handshake.
    return context


class _TimedSocket(ssl.SSLSocket):
    """A TLS connection with one deadline for the whole request and its answer.

    A normal timeout starts again with every byte. So a server that sends one byte per second could
    block the thread forever.
    """

    deadline = math.inf
    """By ``time.monotonic``. Until the connection exists, the timeout of urllib3 applies."""

    @override
    def read(self, len: int = 1024, buffer: Any = None) -> Any:
        self._limit_wait()
        return super().read(len, buffer)

    @override
    def send(self, data: Any, flags: int = 0) -> int:
        self._limit_wait()
        return super().send(data, flags)

    def _limit_wait(self) -> None:
        """Set the timeout of the next wait so that it ends at the deadline.

        Raises:
            TimeoutError: if the deadline has passed.
        """
        if self.deadline == math.inf:
            return
        left_s = self.deadline - time.monotonic()
        if left_s <= 0:
            raise TimeoutError("the deadline of the request has passed")
        self.settimeout(left_s)


class TrustingAdapter(HTTPAdapter):
    """Connects to trusted servers, and notes whether a request was sent.

    ``sent`` is true as soon as the first byte of a request may have been sent. ``deadline`` is
    that of the next request and its answer, by ``time.monotonic``.
    """

    def __init__(self, context: ssl.SSLContext, pins: tuple[str, ...]) -> None:
        self._context = context
        self._connection_class = _connection_class(self, pins)
        self._connection: HTTPSConnection | None = None
        self.sent = False
        self.deadline = math.inf
        super().__init__(pool_connections=1, pool_maxsize=1, max_retries=0)

    def forget_connections(self) -> None:
        """Close all connections, because a change needs a new one."""
        self.poolmanager.clear()

    def extend(self, seconds: float) -> None:
        """Give the current request ``seconds`` from now on. An upload has no fixed duration."""
        self.deadline = time.monotonic() + seconds
        sock = self._connection.sock if self._connection is not None else None
        if isinstance(sock, _TimedSocket):
            sock.deadline = self.deadline

    def abort(self) -> None:
        """End the current request, from another thread."""
        sock = self._connection.sock if self._connection is not None else None
        if isinstance(sock, socket.socket):
            with contextlib.suppress(OSError):
                socket.socket.shutdown(sock, socket.SHUT_RDWR)

    def begin(self, connection: HTTPSConnection) -> None:
        """Note that a request will be sent on ``connection`` now."""
        assert isinstance(connection.sock, _TimedSocket), "the context creates such sockets"
        connection.sock.deadline = self.deadline
        self._connection = connection
        self.sent = True

    @override
    def init_poolmanager(
        self, connections: int, maxsize: int, block: bool = False, **pool_kwargs: Any
    ) -> None:
        super().init_poolmanager(
            connections, maxsize, block, ssl_context=self._context, **pool_kwargs
        )

    @override
    def build_connection_pool_key_attributes(
        self, request: PreparedRequest, verify: object, cert: object = None
    ) -> Any:
        # Only the address. Otherwise requests would also trust its own CAs.
        host, _ = super().build_connection_pool_key_attributes(request, True)
        return host, {}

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
        pool: Any = super().get_connection_with_tls_context(request, True)
        pool.ConnectionCls = self._connection_class
        return pool


def _connection_class(adapter: TrustingAdapter, pins: tuple[str, ...]) -> type[HTTPSConnection]:
    class Connection(HTTPSConnection):
        @override
        def connect(self) -> None:
            super().connect()
            if pins:
                assert isinstance(self.sock, ssl.SSLSocket), "there is no proxy"
                found = fingerprint(self.sock.getpeercert(binary_form=True) or b"")
                if found not in pins:
                    self.close()
                    raise FingerprintError(pins, found)
                self.is_verified = True

        @override
        def request(self, *args: Any, **kwargs: Any) -> None:
            adapter.begin(self)
            super().request(*args, **kwargs)

    return Connection


def fingerprint(certificate: bytes) -> str:
    """Return the SHA-256 fingerprint of a certificate (DER) as hexadecimal pairs."""
    digits = hashlib.sha256(certificate).hexdigest().upper()
    return ":".join(digits[i : i + 2] for i in range(0, 64, 2))


def explain(error: BaseException) -> str | None:
    """Return the cause of a TLS error and how to fix it, None for other errors."""
    for cause in causes(error):
        if isinstance(cause, FingerprintError):
            return (
                f"the certificate has the fingerprint {cause.found}, expected"
                f" {' or '.join(cause.pinned)}; if the certificate was renewed,"
                " update api.fingerprints"
            )
        if isinstance(cause, ssl.SSLCertVerificationError):
            return _explain_verification(cause)
    for cause in causes(error):
        if isinstance(cause, ssl.SSLError):
            return f"no TLS connection: {cause.reason or cause}; check that this is the API port"
    return None


def _explain_verification(error: ssl.SSLCertVerificationError) -> str:
    code = error.verify_code
    if code == _EXPIRED:
        return "the certificate has expired; renew it on that node (pvecm updatecerts --force)"
    if code == _NOT_YET_VALID:
        return "the certificate is not valid yet; check the clock of this machine"
    if code in _WRONG_NAME:
        return (
            "the certificate is for another name; use the name in the certificate"
            " as endpoint, or pin its fingerprint"
        )
    if code in _UNKNOWN_ISSUER:
        return (
            "the certificate is signed by an unknown CA; set ca_file to the CA of"
            " the cluster (/etc/pve/pve-root-ca.pem), or pin the fingerprint of"
            " the certificate"
        )
    return f"the certificate is not accepted: {error.verify_message}"


def causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an error and all its causes. urllib3 has some in arguments and in ``reason``."""
    waiting: list[object] = [error]
    seen: set[int] = set()
    while waiting:
        found = waiting.pop(0)
        if not isinstance(found, BaseException) or id(found) in seen:
            continue
        seen.add(id(found))
        yield found
        waiting += [
            *found.args,
            getattr(found, "reason", None),
            found.__cause__,
            found.__context__,
        ]
