"""Serve a simulated cluster from a process of its own, so that its work is not measured."""

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import override

from bench import worlds
from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN, ClusterSpec
from pvesim.http.server import SimServer
from pvesim.messages import SimRequest, SimResponse
from qlop.adapters.settings.connections import ApiSettings

STARTUP_S = 300.0
"""Building 10,000 guests takes a while; nobody measures it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Served:
    """A cluster that is being served, and where."""

    url: str
    ca_file: Path
    directory: Path
    calls: Callable[[], int]
    """Returns the number of API calls that the server has answered."""

    def api(self) -> ApiSettings:
        """Return how to reach it."""
        token_id, _, secret = DEFAULT_TOKEN.partition("=")
        return ApiSettings.model_validate(
            {
                "endpoints": [self.url],
                "token_id": token_id,
                "token_secret": secret,
                "ca_file": self.ca_file,
            }
        )


@contextmanager
def serving(guests: int) -> Iterator[Served]:
    """Serve the cluster which matches ``worlds.desired(guests)``, in another process."""
    with _serving("serve", str(guests)) as served:
        yield served


@contextmanager
def fleet(nodes: int, guests: int) -> Iterator[Served]:
    """Serve a cluster of a given size, in another process."""
    with _serving("fleet", str(nodes), str(guests)) as served:
        yield served


@contextmanager
def vms(guests: int) -> Iterator[Served]:
    """Serve ``worlds.unmanaged_spec(guests)``, in another process."""
    with _serving("vms", str(guests)) as served:
        yield served


@contextmanager
def saved_vms(guests: int, storage: str) -> Iterator[Served]:
    """Serve ``worlds.spec_with_reader(guests)`` with a week of backups, in another process."""
    with _serving("saved", str(guests), storage) as served:
        yield served


@contextmanager
def _serving(*arguments: str) -> Iterator[Served]:
    with tempfile.TemporaryDirectory(prefix="qlop-bench-") as name:
        directory = Path(name)
        command = [sys.executable, "-m", "bench", *arguments, name]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe) as process:  # noqa: S603 - ours
            try:
                yield _announced(directory, process)
            finally:
                process.kill()


def serve(guests: int, directory: Path) -> None:
    """Serve the cluster that matches its manifests, until standard input ends."""
    serve_spec(worlds.converged_spec(guests), directory)


def serve_spec(spec: ClusterSpec, directory: Path, backups_on: str = "") -> None:
    """Serve a cluster until standard input ends. Answer each line with the number of calls.

    With ``backups_on``, a job has saved all guests but the first on this storage for a week.
    """
    cluster = _CountingCluster(spec, now=time.time() - (7 * 86400 if backups_on else 60))
    if backups_on:
        job = {"all": "1", "exclude": str(worlds.FIRST_VMID), "schedule": "01:00"}
        request = SimRequest(
            method="POST",
            path="/cluster/backup",
            params={**job, "storage": backups_on},
            authorization=f"PVEAPIToken={DEFAULT_TOKEN}",
        )
        cluster.handle(request, cluster.now)
    cluster.advance(time.time())
    server = SimServer(cluster, directory=directory)
    with server.in_background():
        ready = directory / "ready.new"
        ready.write_text(json.dumps({"url": server.url, "ca_file": str(server.ca_file)}))
        ready.rename(directory / "ready.json")
        for _ in sys.stdin:
            sys.stdout.write(f"{cluster.calls}\n")
            sys.stdout.flush()


class _CountingCluster(Cluster):
    calls = 0

    @override
    def handle(self, request: SimRequest, now: float) -> SimResponse:
        self.calls += not request.waited_s  # A call that waits for a lock comes here again.
        return super().handle(request, now)


def _announced(directory: Path, process: subprocess.Popen[bytes]) -> Served:
    deadline = time.monotonic() + STARTUP_S
    ready = directory / "ready.json"
    while not ready.exists():
        if process.poll() is not None or time.monotonic() > deadline:
            raise RuntimeError("the simulated cluster did not come up")
        time.sleep(0.05)
    said = json.loads(ready.read_text())

    def calls() -> int:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(b"\n")
        process.stdin.flush()
        return int(process.stdout.readline())

    return Served(url=said["url"], ca_file=Path(said["ca_file"]), directory=directory, calls=calls)
