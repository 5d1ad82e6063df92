"""Run the commands of qlop in machines with the real programs, without a cluster."""

import contextlib
import http.client
import threading
from base64 import b64encode
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import override

from pvesim.real.machine import Machine
from qlop.adapters.pve.calls import files
from qlop.adapters.pve.calls.balancer import parse_balancer, read_command, write_command
from qlop.model.action.action import SetServers, WriteFile
from qlop.model.desired.state import Desired
from qlop.model.features.balancer import ObservedBalancer, RouteRequest, Server
from qlop.model.features.files import DesiredFile, with_mark, with_secrets
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.reading import Known
from qlop.ports import CommandResult
from tests.time_limits import TIMEOUT_S

WEB = ServiceName("web")
_NAME, _VMID, _VM, _NODE = GuestName("lb"), VmId(100), GuestKind.VM, NodeName("pve1")


@dataclass
class RealBalancer:
    """A guest of the balancer ``lb``."""

    machine: Machine
    index: int = 1
    written: dict[str, DesiredFile] = field(default_factory=dict)

    def equip(self, desired: Desired, secret: str = "") -> str:
        """Write the files that have changed. Return the first error, or an empty text."""
        for file in desired.services[ServiceName("lb")].files:
            if (file.index or self.index) != self.index or self.written.get(file.path) == file:
                continue
            digest = self.machine.run(["sha256sum", file.path]).out[:64].decode()
            action = WriteFile(
                subject=_NAME, vmid=_VMID, kind=_VM, node=_NODE, file=file, digest=digest
            )
            values = dict.fromkeys(file.secrets, secret)
            data = with_secrets(file, values, "0" * 32) if values else with_mark(file)
            done = self.machine.run(files.command_for(action), stdin=b64encode(data))
            if done.status:
                return f"{file.path}: {(done.out + done.err).decode()}"
            self.written[file.path] = file
        return ""

    def set(self, *servers: Server) -> None:
        """Set the servers, and check that HAProxy has them."""
        removed = {one.replica for one in self.read().servers} - {one.replica for one in servers}
        action = SetServers(
            subject=_NAME, vmid=_VMID, kind=_VM, node=_NODE, servers=servers, removed=(*removed,)
        )
        found = self._run(write_command(action))
        assert (found.servers, found.is_saved) == (servers, True)

    def read(self, *certificates: str) -> ObservedBalancer:
        """Return the state of HAProxy."""
        return self._run(read_command(certificates))

    def answers(self, desired: Desired) -> dict[str, tuple[str, int]]:
        """Send the test requests, and return the result and the status for each service."""
        balancer = desired.services[ServiceName("lb")].balancer
        assert balancer is not None
        requests = [one.request for one in balancer.routes if one.request]
        found = self._run(read_command((), requests), requests)
        return {name: (one.result.name, one.status) for name, one in found.answers.items()}

    def process(self) -> str:
        """Return the id of the worker process. A reload changes it."""
        return self.machine.sh("echo show info | socat - /run/qlop-haproxy.sock | grep ^Pid:")

    def _run(
        self, command: Sequence[str], requests: Sequence[RouteRequest] = ()
    ) -> ObservedBalancer:
        done = self.machine.run(command)
        result = CommandResult(status=done.status, output=done.out.decode(), errors="")
        found = parse_balancer(result, requests)
        assert isinstance(found, Known), done
        return found.value


@dataclass
class Application:
    """Web servers that answer with their index. The first request for ``/crash`` gets no answer."""

    servers: list[Server] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)
    sick: set[int] = field(default_factory=set)
    statuses: dict[str, int] = field(default_factory=dict)
    """The status for each host name. With -1, the answer is not HTTP."""
    finish: threading.Event = field(default_factory=threading.Event)
    """``/slow`` waits for this."""

    def answer(self, index: int, request: BaseHTTPRequestHandler) -> None:
        """Answer one request."""
        line, path = f"{request.command} {request.path}", request.path
        request.rfile.read(int(request.headers.get("Content-Length", 0)))
        self.requests.append(line)
        if path == "/crash" and self.requests.count(line) == 1:
            request.close_connection = True
            return
        if path == "/slow":
            self.finish.wait(TIMEOUT_S)
        body = str(request.headers.get_all("X-Forwarded-For") if path == "/client" else index)
        status = 500 if path == "/healthz" and index in self.sick else 200
        status = self.statuses.get(request.headers["Host"], status)
        request.wfile.write(
            f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )


@contextlib.contextmanager
def application(address: str) -> Iterator[Application]:
    """Run two web servers in this process."""
    app, indexes = Application(), dict[object, int]()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        @override
        def handle(self) -> None:
            with contextlib.suppress(ConnectionError):  # HAProxy ends its checks with a reset.
                super().handle()

        def do_GET(self) -> None:
            app.answer(indexes[self.server], self)

        def do_POST(self) -> None:
            self.do_GET()

    with contextlib.ExitStack() as stack:
        for index in (1, 2):
            server = stack.enter_context(ThreadingHTTPServer((address, 0), Handler))
            indexes[server] = index
            app.servers.append(
                Server(service=WEB, index=index, address=address, port=server.server_port)
            )
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
            stack.callback(server.shutdown)
        yield app


def ask(address: str, *requests: str) -> list[str]:
    """Send requests such as ``GET /`` on one connection. Return each body, or else the status."""
    answers = []
    headers = {"Host": "WEB.example:80", "X-Forwarded-For": "forged"}
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_S)) as client:
        for method, path in map(str.split, requests):
            client.request(method, path, headers=headers)
            answer = client.getresponse()
            body = answer.read().decode()
            answers.append(body if answer.status == 200 else str(answer.status))
    return answers
