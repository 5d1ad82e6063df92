"""A stand-in for SIMRS and APM: a form that registers visits. It is not for real patients."""

import html
import socket
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs

VISITS = Path("/var/lib/app/visits")
FORM_BYTES_MAX = 4096
SLOW_S = 0.4
"""The time that ``/slow`` takes, so that a request still runs when its server fails."""
PAGE = """<!doctype html>
<html lang="en"><meta charset="utf-8"><title>{system}</title><link rel="icon" href="data:,">
<body style="font: 1.1rem/1.6 sans-serif; max-width: 36rem; margin: 3rem auto">
<h1>{system}</h1>
<p>Server {server} answers the client {client}.</p>
<form method="post"><label>Patient <input name="patient"></label> <button>Register</button></form>
<p role="status">{message}</p>
<p><a href="/?patient=1%27+OR+%271%27=%271">Try an SQL injection</a></p>
"""


class Handler(BaseHTTPRequestHandler):
    """Answers every path with the form."""

    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        """Show the form."""
        self._show("")

    def do_POST(self) -> None:
        """Save a visit. A request that arrives twice is saved twice."""
        size = min(int(self.headers.get("Content-Length", 0)), FORM_BYTES_MAX)
        patient = parse_qs(self.rfile.read(size).decode()).get("patient", [""])[0]
        with VISITS.open("a", encoding="utf-8") as visits:
            visits.write(f"{patient}\n")
        self._show(f"{patient} is registered.")

    def log_message(self, *_: object) -> None:
        """Log nothing: the balancer does."""

    def _show(self, message: str) -> None:
        if self.path == "/slow":
            time.sleep(SLOW_S)
        server = socket.gethostname()
        page = PAGE.format(
            system=server.partition("-")[0].upper(),
            server=server,
            client=html.escape(self.headers.get("X-Forwarded-For", self.client_address[0])),
            message=html.escape(message),
        ).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
