"""Serve a simulated cluster from a process of its own, so that its work is not measured."""

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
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
    second_url: str
    """That of another node. A program that uses it has its calls counted apart."""
    ca_file: Path
    directory: Path
    calls: Callable[[], int]
    """Returns the number of API calls that the server has answered."""
    second_calls: Callable[[], int]
    """Returns how many of them came to ``second_url``."""
    delay: Callable[[float], object]
    """Lets each later call occupy one of its node's workers for so many seconds."""
    share_workers: Callable[[float, int], object]
    """Lets each later call occupy one of a number of workers for so many seconds."""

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
def tagged_vms(guests: int) -> Iterator[Served]:
    """Serve ``worlds.spec_with_tag(guests)`` with a week of backups, in another process."""
    with _serving("tagged", str(guests)) as served:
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
    """Serve a cluster until standard input ends. Answer each line with the numbers of calls.

    A line with a number sets the seconds that each call takes. A second number is that of the
    workers which all calls share.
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
        ready.write_text(json.dumps({"urls": server.urls, "ca_file": str(server.ca_file)}))
        ready.rename(directory / "ready.json")
        for line in sys.stdin:
            if words := line.split():
                cluster.delay_s = float(words[0])
                cluster.free_at = [0.0] * int(words[1]) if words[1:] else []
            sys.stdout.write(f"{cluster.calls} {cluster.second_calls}\n")
            sys.stdout.flush()


class _CountingCluster(Cluster):
    calls = second_calls = 0
    delay_s = 0.0
    free_at: Sequence[float] = ()
    """When each worker is free again. Empty: calls wait only as in pvesim."""

    @override
    def handle(self, request: SimRequest, now: float) -> SimResponse:
        if not request.waited_s:  # A call that waits for a lock comes here again.
            self.calls += 1
            self.second_calls += request.node == "pve2"
        response = super().handle(request, now)
        if self.free_at:
            first, *others = sorted(self.free_at)
            ends_at = max(first, time.monotonic()) + self.delay_s
            self.free_at = [ends_at, *others]
            return replace(response, delay_s=response.delay_s + ends_at - time.monotonic())
        if self.delay_s:
            return replace(response, delay_s=response.delay_s + self.delay_s)
        return response


def _announced(directory: Path, process: subprocess.Popen[bytes]) -> Served:
    deadline = time.monotonic() + STARTUP_S
    ready = directory / "ready.json"
    while not ready.exists():
        if process.poll() is not None or time.monotonic() > deadline:
            raise RuntimeError("the simulated cluster did not come up")
        time.sleep(0.05)
    said = json.loads(ready.read_text())

    def send(line: object = "") -> list[int]:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(f"{line}\n".encode())
        process.stdin.flush()
        return [*map(int, process.stdout.readline().split())]

    return Served(
        url=said["urls"][0],
        second_url=said["urls"][1],
        ca_file=Path(said["ca_file"]),
        directory=directory,
        calls=lambda: send()[0],
        second_calls=lambda: send()[1],
        delay=send,
        share_workers=lambda seconds, workers: send(f"{seconds} {workers}"),
    )
