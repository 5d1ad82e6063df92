"""A real mail server with STARTTLS and a login, and a real webhook listener."""

import contextlib
import email
import email.policy
import http.server
import json
import ssl
import threading
from collections.abc import Iterator
from email.message import EmailMessage
from typing import override

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult, Envelope

from tests.adapters.pve.http.https_server import Certificate

PASSWORD, TOKEN = "Vb7@qL0/mX2s", "Hn4Tz8Rk1WcQ"


def _context(certificate: Certificate) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.file)
    return context


@contextlib.contextmanager
def mail_server(certificate: Certificate, port: int) -> Iterator[list[EmailMessage]]:
    """Yield the mails that have arrived."""
    mails: list[EmailMessage] = []

    class Handler:
        async def handle_DATA(self, _server: object, _session: object, sent: Envelope) -> str:  # noqa: N802
            content = sent.original_content or b""
            mails.append(email.message_from_bytes(content, policy=email.policy.default))
            return "250 OK"

    server = Controller(
        Handler(),
        hostname="127.0.0.1",
        port=port,
        server_hostname="localhost",
        ready_timeout=60,
        tls_context=_context(certificate),
        require_starttls=True,
        auth_required=True,
        authenticator=lambda *given: AuthResult(
            success=given[-1].password == PASSWORD.encode(), handled=False
        ),
    )
    server.start()
    try:
        yield mails
    finally:
        server.stop()


@contextlib.contextmanager
def webhook(certificate: Certificate) -> Iterator[tuple[int, list[dict[str, str]]]]:
    """Yield the port, and the bodies of all requests with the token."""
    bodies: list[dict[str, str]] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            is_known = self.headers["Authorization"] == f"Bearer {TOKEN}" or TOKEN in self.path
            bodies.extend([body] if is_known else [])
            self.send_response(200 if is_known else 403, self.headers["Authorization"])
            self.send_header("Content-Length", "0")
            self.end_headers()

        @override
        def log_message(self, *_: object, **__: object) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = _context(certificate).wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server.server_port, bodies
        finally:
            server.shutdown()
