"""Serve a small simulated cluster over HTTPS, and run the daemon as a process."""

import contextlib
import io
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import override

import pytest

from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec, GuestSpec, Timing, hospital
from pvesim.core.call import Call
from pvesim.http.server import SimServer
from pvesim.messages import SimRequest, SimResponse
from pvesim.serve import running
from qlop.adapters.journal import sqlite
from qlop.adapters.journal.sqlite import SqliteJournal
from qlop.adapters.pve.calls import lease_calls
from qlop.cli import main, simulator
from qlop.cycle.controller.manifests import cached
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import OwnerMark, derived_uuid, signed_description
from qlop.model.history.records import ActionRecord, GuestsSeen, JournalRecord
from qlop.model.ids import ClusterName, ServiceName, VmId
from qlop.ports import PortError
from qlop.sources import files, tree_process
from tests.time_limits import TIMEOUT_S
from tests.warm_start import programs

ROOT = Path(__file__).parents[2]
CLUSTER = ClusterName("hospital")
SECRET = "11111111-2222-3333-4444-555555555555"
"""The secret of the API token. It must not appear in any log, page, journal or plan."""

LATE_S = 3600.0
POLL_S, POLL_S_MAX = 0.03, 0.25
"""The pause between two checks grows, because each check costs processor time."""
SLOW_POLL_S_MAX = 1.0
"""A slow check, such as a command, takes only a quarter of the time, up to this pause."""

PREAMBLE = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec:
  nodes: [pve1, pve2, pve3]
  vmidRange: 10000-10099
  interval: 1s
  policy: {backoff: {first: 1s, max: 5s}}
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A request that changed the cluster, or started a task."""

    route: str
    path: str
    params: str
    upid: str


class RecordingCluster(Cluster):
    """A simulated cluster that records all changes, except renewals of the lease."""

    def __init__(self, spec: ClusterSpec, *, now: float) -> None:
        super().__init__(spec, seed=1, now=now)
        self.changes: list[Change] = []
        self.is_late: Callable[[SimRequest], bool] = lambda _: False
        """Requests whose answers come an hour late. They are carried out at once."""
        self.answer: Callable[[SimRequest, SimResponse], SimResponse] = lambda _, response: (
            response
        )
        """Replaces an answer before it is sent."""

    @override
    def handle(self, request: SimRequest, now: float) -> SimResponse:
        is_late = self.is_late(request)
        response = super().handle(request, now)
        response = self.answer(request, response)
        return replace(response, delay_s=LATE_S) if is_late else response

    @override
    def daemon_of(self, request: SimRequest) -> str:
        """Return the node whose worker answers. A late answer does not occupy a worker."""
        return "" if self.is_late(request) else super().daemon_of(request)

    @override
    def _run(self, call: Call, request: SimRequest) -> SimResponse:
        response = super()._run(call, request)
        if request.method != "GET" and call.route.template != lease_calls.ROUTE:
            self.changes.append(
                Change(
                    route=f"{request.method} {call.route.template}",
                    path=request.path,
                    params=str(sorted(request.params.items())),
                    upid=response.data if isinstance(response.data, str) else "",
                )
            )
        return response

    def routes(self) -> list[str]:
        """Return the method and path of all changes, sorted."""
        return sorted(f"{change.route.partition(' ')[0]} {change.path}" for change in self.changes)

    def files(self) -> dict[int, tuple[str, str, bool]]:
        """Return the node, the configuration file and the power of every guest."""
        guests = list(self.world.guests.values())
        return {guest.vmid: (guest.node, guest.text(), guest.is_running) for guest in guests}


def spec(*guests: GuestSpec, timing: Timing | None = None) -> ClusterSpec:
    """Return the simulated hospital with more guests and short tasks."""
    base = hospital()
    return ClusterSpec(
        name="hospital",
        nodes=base.nodes,
        storages=base.storages,
        volumes=base.volumes,
        guests=(*base.guests, *guests),
        users=base.users,
        timing=timing or Timing(copy_s_per_gib=0.5, guest_shutdown_s=0.5, boot_s=0.5),
    )


def managed_vm(service: str, vmid: int, **config: str) -> GuestSpec:
    """Return a stopped VM on shared storage, with the owner mark of a service."""
    uuid = derived_uuid(CLUSTER, ServiceName(service), 1, VmId(vmid))
    mark = OwnerMark(
        cluster=CLUSTER,
        service=ServiceName(service),
        index=1,
        vmid=VmId(vmid),
        hardware_id=f"uuid:{uuid}",
    )
    defaults = {
        "name": service,
        "memory": "512",
        "scsihw": "virtio-scsi-single",
        "scsi0": "nas:1,format=qcow2",
        "smbios1": f"uuid={uuid}",
        "tags": "qlop",
        "description": signed_description("", mark),
    }
    return GuestSpec(vmid=vmid, node="pve1", config={**defaults, **config})


def service(name: str, kind: GuestKind = GuestKind.VM, **changes: str) -> str:
    """Return the manifest of a service. By default its guest is stopped."""
    if kind is GuestKind.VM:
        defaults = {
            "type": "vm",
            "source": "{empty: true}",
            "disks": "[{slot: scsi0, storage: nas, format: qcow2, size: 1GiB}]",
        }
    else:
        defaults = {
            "type": "container",
            "source": "{archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}",
            "rootfs": "{storage: local-lvm, size: 1GiB}",
        }
    fields = {"memory": "512MiB", "power": "stopped", **defaults, **changes}
    lines = [f"  {key}: {value}" for key, value in fields.items() if value]
    head = f"---\napiVersion: qlop/v1\nkind: Service\nmetadata: {{name: {name}}}\nspec:\n"
    return head + "\n".join(lines) + "\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """The exit code and the output of a command."""

    returncode: int
    stdout: str
    stderr: str


@dataclass(slots=True)
class Site:
    """A simulated cluster, and a directory with manifests and a journal for qlop."""

    server: SimServer
    cluster: RecordingCluster
    home: Path
    environment: dict[str, str]

    @staticmethod
    def now() -> float:
        """Return a start time for a cluster that has then run for 20 seconds."""
        return time.time() - 20

    @property
    def journal(self) -> Path:
        return self.home / "state" / "journal.sqlite3"

    @property
    def desired(self) -> Path:
        return self.home / "desired"

    def declare(self, *services: str) -> None:
        """Write the manifests as an editor does: a new file replaces the old one."""
        text = PREAMBLE + "".join(services)
        self.desired.mkdir(exist_ok=True)
        new = self.home / "all.yaml.new"
        new.write_text(text)
        new.replace(self.desired / "all.yaml")

    def records(self) -> list[JournalRecord]:
        """Return the records in the journal."""
        try:
            return list(sqlite.read(self.journal))
        except PortError:
            return []

    def actions(self) -> list[JournalRecord]:
        """Return the records of actions in the journal."""
        return [record for record in self.records() if isinstance(record, ActionRecord)]

    def confirm_missing(self) -> None:
        """Create a journal in which a person has confirmed that no guest is missing.

        With a new journal and existing managed guests, qlop would create nothing.
        """
        with contextlib.closing(SqliteJournal(self.journal)) as journal:
            journal.append(GuestsSeen(at=datetime.now(UTC), gap_confirmed_by="ani"))

    def qlop(self, *arguments: str, **settings: str) -> CommandResult:
        """Run a command. ``settings`` change the environment."""
        return run({**self.environment, **settings}, *arguments)

    def do(self, command: str) -> None:
        """Change the cluster with a command of the simulator."""
        self.server.do(command)

    def delete(self, vmid: int) -> None:
        """Stop and delete a guest in the web interface. A daemon may start it in between."""

        def is_gone() -> bool:
            self.do("wait 0")
            guest = self.cluster.world.guests.get(vmid)
            is_idle = not any(f":{vmid}:" in task for task in self.running_tasks())
            if guest is not None and guest.is_running and is_idle:
                self.do(f"guest {vmid} delete")
            return guest is None

        self.do(f"guest {vmid} delete")
        wait_until(is_gone)

    def running_tasks(self) -> list[str]:
        """Return the running tasks of the cluster."""
        return [
            task.upid for task in list(self.cluster.world.tasks.values()) if task.end_at is None
        ]


@contextlib.contextmanager
def serve_site(home: Path, cluster_spec: ClusterSpec, *, speed: float = 1.0) -> Iterator[Site]:
    """Serve a new cluster while the context lasts."""
    with serve_cluster(home, RecordingCluster(cluster_spec, now=Site.now()), speed=speed) as site:
        yield site


@contextlib.contextmanager
def serve_cluster(home: Path, cluster: RecordingCluster, *, speed: float = 1.0) -> Iterator[Site]:
    """Serve an existing cluster while the context lasts."""
    secrets = running.private(home / "sim")
    (home / "qlop.yaml").touch()
    cluster.advance(time.time())
    server = SimServer(cluster, speed=speed, directory=secrets)
    with server.in_background():
        settings = {
            **simulator.environment(running.announce(server, secrets)),
            "QLOP_CONFIG": str(home / "qlop.yaml"),
            "QLOP_DESIRED_STATE": str(home / "desired"),
            "QLOP_JOURNAL": str(home / "state" / "journal.sqlite3"),
            "QLOP_LOG_LEVEL": "debug",
            "QLOP_LOG_FORMAT": "json",
        }
        yield Site(server, cluster, home, settings)


@contextlib.contextmanager
def in_this_process() -> Iterator[pytest.MonkeyPatch]:
    """Let a command read its files without a fork, which is slow in a process as large as this."""

    async def files_in(root: Path) -> SourceTree:
        return files.load(root)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "executable", programs.python())
        patch.setattr(tree_process, "load", lambda root, read=files.load: read(root))
        patch.setattr(cached, "_files_in", files_in)
        yield patch


def run(settings: Mapping[str, str], *arguments: str) -> CommandResult:
    """Run a command of qlop, and check that it shows no traceback and no secret.

    It runs in this process, because a new process needs almost a second to start.
    """
    output, errors = io.StringIO(), io.StringIO()
    with in_this_process() as patch:
        for name in [name for name in os.environ if name.startswith("QLOP_")]:
            patch.delenv(name)
        for name, text in {"QLOP_WEB_LISTEN": "127.0.0.1:1", **settings}.items():
            patch.setenv(name, text)
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
            code = main.outcome(arguments)
    result = CommandResult(returncode=code, stdout=output.getvalue(), stderr=errors.getvalue())
    assert "Traceback" not in result.stdout + result.stderr, result.stderr
    assert SECRET not in result.stdout + result.stderr
    return result


def clean_environment(settings: Mapping[str, str]) -> dict[str, str]:
    """Return an environment with these settings of qlop and no others."""
    others = {name: text for name, text in os.environ.items() if not name.startswith("QLOP_")}
    return {**others, "PYTHONPATH": f"{ROOT}:{others.get('PYTHONPATH', ROOT)}", **settings}


@dataclass(slots=True)
class Daemon:
    """A process of ``qlop run``, with its log and pages."""

    process: subprocess.Popen[bytes]
    port: int
    lines: list[bytes] = field(default_factory=list)
    log_ended: threading.Event = field(default_factory=threading.Event)

    @property
    def pid(self) -> int:
        """Return the id of the process."""
        assert self.process.args[0] == sys.executable, "run this daemon with is_forked=False"
        return self.process.pid

    def log(self) -> str:
        """Return the log so far."""
        return b"".join(self.lines).decode(errors="replace")

    def get(self, path: str) -> tuple[int, str]:
        """Return the status and body of a page. The status is 0 if there is no answer."""
        url = f"http://127.0.0.1:{self.port}{path}"
        try:
            with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()
        except OSError:
            return 0, ""

    def answers(self) -> bool:
        """Return whether the daemon answers requests."""
        return self.get("/healthz")[0] != 0

    def metric(self, name: str) -> float:
        """Return the value of a metric with these labels, -1 if it does not exist."""
        for line in self.get("/metrics")[1].splitlines():
            if line.startswith(f"{name} "):
                return float(line.rpartition(" ")[2])
        return -1.0

    def is_converged(self) -> bool:
        """Return whether all guests were converged in the last cycle."""
        status, body = self.get("/status")
        if status != 200:
            return False
        found = json.loads(body)
        is_idle = all(guest["inflight"] is None for guest in found["guests"])
        return found["ready"] == len(found["guests"]) and is_idle and not found["stalled"]

    def children(self) -> list[int]:
        """Return the ids of the daemon's child processes."""
        found = []
        for status in Path("/proc").glob("[0-9]*/status"):
            with contextlib.suppress(OSError):  # The process has ended meanwhile.
                if f"PPid:\t{self.pid}\n" in status.read_text():
                    found.append(int(status.parent.name))
        return found

    def reload(self) -> None:
        """Make the daemon read its manifests again."""
        self.process.send_signal(signal.SIGHUP)

    def kill(self) -> None:
        """Kill the daemon."""
        self.process.send_signal(signal.SIGKILL)
        self.process.wait(TIMEOUT_S)
        self.log_ended.wait(5)

    def terminate(self) -> None:
        """Stop the daemon."""
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(TIMEOUT_S) == 0, self.log()

    def await_cycles(self, count: int = 2) -> None:
        """Wait for more cycles. The second one has surely begun after this call."""
        name = "qlop_cycle_duration_seconds_count"
        wanted = self.metric(name) + count
        wait_until(lambda: self.metric(name) >= wanted, why=self.log)


_WITH_BUG = """
import runpy, sys
sys.executable = sys.argv.pop(1)  # Its workers are forked as usual.
exec(sys.argv.pop(1))
runpy.run_module("qlop", run_name="__main__")
"""


@contextlib.contextmanager
def run_daemon(
    site: Site | Mapping[str, str],
    bug: str = "",
    *,
    is_forked: bool = True,
    words: tuple[str, ...] = ("run",),
    **changes: str,
) -> Iterator[Daemon]:
    """Run the daemon while the context lasts. ``site`` may also be its settings.

    ``bug`` is code that its process runs first. Only then its log may have a traceback.
    A daemon that is not forked has a ``pid``. Its workers are still forked.
    """
    with_bug = [sys.executable, "-c", _WITH_BUG, programs.python(), bug]
    port = int(changes.get("QLOP_WEB_LISTEN", ":0").rpartition(":")[2]) or free_port()
    settings = site.environment if isinstance(site, Site) else site
    environment = clean_environment(
        {**settings, "QLOP_WEB_LISTEN": f"127.0.0.1:{port}", **changes}
    )
    with subprocess.Popen(
        [programs.python(), "-m", "qlop", *words]
        if is_forked and not bug
        else [*with_bug, *words],
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as process:
        running = Daemon(process, port)
        threading.Thread(target=_read, args=(running,), daemon=True).start()
        try:
            yield running
        finally:
            running.kill()
    assert SECRET not in running.log()
    _, found, rest = running.log().partition("Traceback")
    assert bug or not found, rest[:4000]


def _read(daemon: Daemon) -> None:
    assert daemon.process.stdout is not None
    daemon.lines.extend(iter(daemon.process.stdout.readline, b""))
    daemon.log_ended.set()


def free_port() -> int:
    """Return a free port."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


def wait_until(
    condition: Callable[[], object],
    *,
    within_s: float = TIMEOUT_S,
    why: Callable[[], object] = str,
) -> None:
    """Wait until ``condition`` is true.

    Raises:
        AssertionError: after ``within_s`` seconds, with the result of ``why``.
    """
    began = asked = time.monotonic()
    while not condition():
        waited_s, check_s = time.monotonic() - began, time.monotonic() - asked
        assert waited_s < within_s, f"still false after {within_s:.0f} s: {why()}"
        wait(max(min(POLL_S + waited_s / 20, POLL_S_MAX), min(3 * check_s, SLOW_POLL_S_MAX)))
        asked = time.monotonic()


def lose_node(server: SimServer, command: str) -> None:
    """Stop or isolate a node, and wait until the cluster has noticed it."""
    server.do(command)
    noticed_at = server.cluster.now + server.cluster.world.spec.timing.detect_s
    wait_until(lambda: server.now() > noticed_at)


def wait(seconds: float) -> None:
    """Wait in real time for another process."""
    time.sleep(seconds)  # noqa: TID251 - another process has no virtual time
