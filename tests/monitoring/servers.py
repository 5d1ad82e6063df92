"""Run a real Prometheus and Alertmanager with the example files, and receive what they send.

with monitored(tmp_path, daemon.port) as servers:
    servers.wait_for("firing", "QlopGuestDown", guest="web")
"""

import contextlib
import json
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, override

from qlop.cli.demo import demo_monitoring
from qlop.cli.demo.demo_monitoring import Changes, Monitoring
from tests.e2e.served import TIMEOUT_S, wait_until


@dataclass(slots=True, kw_only=True)
class Receiver:
    """An HTTP server that records the path and the body of each request."""

    port: int = 0
    status: int = 200
    answer: bytes = b""
    requests: list[tuple[str, bytes]] = field(default_factory=list)


@contextlib.contextmanager
def receiving(answer: bytes = b"") -> Iterator[Receiver]:
    """Run a receiver on the loopback network."""
    receiver = Receiver(answer=answer)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            receiver.requests.append((self.path, body))
            self.send_response(receiver.status)
            self.send_header("Content-Type", "text/plain; version=0.0.4")
            self.end_headers()
            self.wfile.write(receiver.answer)

        def do_POST(self) -> None:
            self.do_GET()

        @override
        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        receiver.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield receiver
        finally:
            server.shutdown()


def query(prometheus: str, expression: str) -> list[dict[str, Any]]:
    """Return the series of a query. There are none while Prometheus starts."""
    url = f"{prometheus}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
    try:
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
            return list(json.load(answer)["data"]["result"])
    except urllib.error.HTTPError as error:
        with error:
            if error.code != 503:
                raise AssertionError(f"{expression}: {error.read().decode()}") from error
    except OSError:
        pass
    return []


@dataclass(frozen=True, slots=True)
class Servers:
    """Prometheus, Alertmanager, and the receiver of all alerts."""

    running: Monitoring
    receiver: Receiver

    def query(self, expression: str) -> list[dict[str, Any]]:
        """Return the series of a query."""
        assert not self.running.failure()
        return query(self.running.prometheus, expression)

    def sent(self, status: str, alert: str, **labels: str) -> list[dict[str, Any]]:
        """Return the alerts that were sent as ``firing`` or ``resolved``, with their receiver."""
        wanted = {"alertname": alert, **labels}
        return [
            {**found, "receiver": message["receiver"]}
            for message in (json.loads(body) for _, body in self.receiver.requests)
            for found in message["alerts"]
            if found["status"] == status and wanted.items() <= found["labels"].items()
        ]

    def wait_for(self, status: str, alert: str, **labels: str) -> dict[str, Any]:
        """Wait until such an alert was sent, and return it."""
        wait_until(
            lambda: self.sent(status, alert, **labels),
            within_s=2 * TIMEOUT_S,
            why=lambda: self.query("ALERTS or up"),
        )
        return self.sent(status, alert, **labels)[-1]


@contextlib.contextmanager
def monitored(directory: Path, port: int, *, scrapes_guests: bool = False) -> Iterator[Servers]:
    """Monitor the daemon at ``port``, from its first scrape on. Alerts fire without waiting."""
    with receiving() as receiver:
        changes = Changes(
            interval="1s",
            wait="0s",
            after_start="8s",
            receiver={"webhook_configs": [{"url": f"http://127.0.0.1:{receiver.port}/"}]},
            scrapes_guests=scrapes_guests,
        )
        with demo_monitoring.running(
            directory / "monitoring", f"127.0.0.1:{port}", changes
        ) as run:
            servers = Servers(run, receiver)
            wait_until(lambda: servers.query("qlop_build_info"))
            wait_until(lambda: not servers.query('ALERTS{alertname="QlopNotRunning"}'))
            receiver.requests.clear()
            yield servers
