"""A local HTTPS server whose answers a test defines, and certificates for it."""

import contextlib
import http.server
import ssl
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Any, override

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from qlop.adapters.pve.http.tls import fingerprint

NOW = datetime.now(UTC)


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A request that the server has received."""

    method: str
    path: str
    headers: dict[str, str]
    body: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """An answer of the server. Its last ``cut`` bytes are not sent. It waits for ``wait``."""

    status: int = 200
    reason: str = "OK"
    body: bytes = b'{"data":null}'
    content_type: str = "application/json;charset=UTF-8"
    location: str = ""
    headers: tuple[tuple[str, str], ...] = ()
    before: bytes = b""
    """Interim answers."""
    cut: int = 0
    close: bool = False
    """Close the connection without an answer."""
    wait: threading.Event | None = None


@dataclass(slots=True)
class Server:
    """A running server. ``script`` returns the answer to each request."""

    authority: str
    certificate: Certificate
    script: Callable[[Request], Answer]
    requests: list[Request] = field(default_factory=list)
    asked: threading.Event = field(default_factory=threading.Event)
    connections: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Certificate:
    """A file with the certificate and key of a server, and one with the certificate of its CA."""

    file: Path
    ca_file: Path
    fingerprint: str


@contextlib.contextmanager
def serving(certificate: Certificate, script: Callable[[Request], Answer]) -> Iterator[Server]:
    """Run a server on a free port of 127.0.0.1."""
    httpd = _HttpServer(("127.0.0.1", 0), _Handler)
    httpd.of = Server(f"127.0.0.1:{httpd.server_port}", certificate, script)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.file)
    httpd.context = context
    thread = threading.Thread(target=httpd.serve_forever, args=(0.01,))
    thread.start()
    try:
        yield httpd.of
    finally:
        httpd.shutdown()
        thread.join()
        httpd.server_close()


class _HttpServer(http.server.ThreadingHTTPServer):
    of: Server
    context: ssl.SSLContext
    block_on_close = False

    @override
    def finish_request(self, request: Any, client_address: Any) -> None:
        with (
            contextlib.suppress(OSError),  # A client that refuses the certificate disconnects.
            self.context.wrap_socket(request, server_side=True) as wrapped,
        ):
            self.of.connections += 1
            super().finish_request(wrapped, client_address)


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # Send head and body together. Otherwise the client would delay its ACK.

    def _serve(self) -> None:
        assert isinstance(self.server, _HttpServer)
        length = int(self.headers.get("Content-Length") or 0)
        request = Request(
            method=self.command,
            path=self.path,
            headers=dict(self.headers.items()),
            body=self.rfile.read(length).decode("ascii"),
        )
        self.server.of.requests.append(request)
        self.server.of.asked.set()
        self._answer(self.server.of.script(request))

    def _answer(self, answer: Answer) -> None:
        if answer.wait is not None:
            answer.wait.wait(10)
        if answer.close:
            self.close_connection = True
            return
        self.wfile.write(answer.before)
        self.send_response(answer.status, answer.reason.encode("utf-8").decode("latin-1"))
        self.send_header("Content-Type", answer.content_type)
        self.send_header("Content-Length", str(len(answer.body)))
        if answer.location:
            self.send_header("Location", answer.location)
        for name, value in answer.headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer.body[: len(answer.body) - answer.cut])
        self.close_connection = self.close_connection or answer.cut > 0

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _serve  # noqa: N815 - names of http.server

    @override
    def log_message(self, *_: object) -> None:
        """Log nothing."""


def make_certificate(
    directory: Path,
    *,
    host: str = "127.0.0.1",
    valid: tuple[timedelta, timedelta] = (timedelta(days=-1), timedelta(days=1)),
    complete: bool = False,
) -> Certificate:
    """Create a CA, and its certificate for a server with the address ``host``.

    Each CA has a different name. If two CAs had the same name, OpenSSL would try only one, and a
    test could not notice that the other is trusted too.

    Only ``complete`` certificates have all extensions that Python 3.13 requires. PVE's lack some.
    """
    ca_key = ec.generate_private_key(ec.SECP256R1())
    ca_name = x509.Name(
        [x509.NameAttribute(NameOID.COMMON_NAME, f"CA {x509.random_serial_number():x}"[:60])]
    )
    new_ca = _builder(ca_name, ca_name, ca_key.public_key(), valid).add_extension(
        x509.BasicConstraints(ca=True, path_length=None), critical=True
    )
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, host)])
    names = x509.SubjectAlternativeName([x509.IPAddress(ip_address(host))])
    new_leaf = _builder(name, ca_name, key.public_key(), valid).add_extension(
        names, critical=False
    )
    if complete:
        key_id = x509.SubjectKeyIdentifier.from_public_key(ca_key.public_key())
        signs = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
        new_ca = new_ca.add_extension(key_id, critical=False).add_extension(signs, critical=True)
        issuer = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id)
        new_leaf = new_leaf.add_extension(issuer, critical=False)
    ca, leaf = new_ca.sign(ca_key, hashes.SHA256()), new_leaf.sign(ca_key, hashes.SHA256())
    made = directory / "server.pem"
    made.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
        + leaf.public_bytes(serialization.Encoding.PEM)
    )
    ca_file = directory / "ca.pem"
    ca_file.write_bytes(ca.public_bytes(serialization.Encoding.PEM))
    der = leaf.public_bytes(serialization.Encoding.DER)
    return Certificate(file=made, ca_file=ca_file, fingerprint=fingerprint(der))


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    public_key: ec.EllipticCurvePublicKey,
    valid: tuple[timedelta, timedelta],
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(NOW + valid[0])
        .not_valid_after(NOW + valid[1])
    )
