"""Run ``scripts/accept`` and qlop as real processes against pvesim, with a paced clock.

    with serving(directory) as bench:
        bench.grant("--storage local-lvm")          # runs the printed commands on a node
        run = bench.accept("--storage local-lvm --yes --only create")

The bench adds the endpoint, the token and the bridge. ``python -m tests.accept`` does this by hand.
"""

import asyncio
import contextlib
import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec, NodeSpec, StorageSpec, Timing
from pvesim.http import http
from pvesim.http.server import SimServer
from pvesim.lab import AUTHORIZATION
from pvesim.messages import SimRequest, SimResponse
from pvesim.serve import guest_network
from pvesim.shell import programs as guest_programs
from tests.accept import broken_qlop
from tests.accept.tiny_system import TinySystems
from tests.e2e import node_shell
from tests.sandbox.pacer import Pacer
from tests.warm_start import programs

ROOT = Path(__file__).parents[2]
PVE_8, PVE_9 = "8.4.14", "9.2.2"
ADDRESSES = "--address 192.0.2.200/24 --gateway 192.0.2.1"
_OWN_ADDRESS = "127.0.0.1"
_IMPORTS = {
    name: (broken_qlop.__name__, *programs.IMPORTS[name]) for name in ("qlop", programs.READER)
}
_WRAPPER = """#!/bin/sh
# Add the settings of the simulator behind the first brace of their file.
[ -z "$QLOP_CONFIG" ] || grep -q simulated_mirror "$QLOP_CONFIG" || sed -i '1a {},' "$QLOP_CONFIG"
exec {} -m qlop "$@"
"""
_WATCHER_S = 0.06
"""qlop's watcher of files is no Python, so it needs real time. Else it takes up to a minute."""


SITES = {
    "zfs": "--storage tank --backup-storage pbs",
    "two-nodes": "--storage local-lvm --backup-storage pbs --backups-stay",
}
"""The options that name the storages of each site of pvesim."""


def emptied(spec: ClusterSpec, version: str = PVE_9) -> ClusterSpec:
    """Return a cluster without its guests and files, and with ``vmbr9``, which has no ports."""
    bridges = {"bridges": ("vmbr0", "vmbr9"), "vlan_aware": ("vmbr0",), "isolated": ("vmbr9",)}
    return replace(
        spec,
        nodes=[replace(one, version=version, **bridges) for one in spec.nodes],
        guests=(),
        volumes=(),
        timing=Timing(agent_answer_s=0, boot_s=4, unpack_s=2),
    )


def three_nodes(version: str = PVE_9) -> ClusterSpec:
    """Return a cluster without guests, and with a storage of each usual type."""
    disks = ("images", "rootdir")
    spec = ClusterSpec(
        name="hospital",
        nodes=[NodeSpec(name=f"pve{n}") for n in (1, 2, 3)],
        storages=(
            cluster_spec.LOCAL,
            cluster_spec.LOCAL_LVM,
            StorageSpec(name="tank", type="zfspool", content=disks, options={"pool": "tank"}),
            replace(cluster_spec.NAS, content=("backup", *disks)),
            replace(cluster_spec.PBS, name="vault"),
        ),
        users=(cluster_spec.root(),),
    )
    return emptied(spec, version)


@dataclass(frozen=True)
class Run:
    """An ended command. ``folder`` has its result and its logs, if it has begun a run."""

    code: int
    output: str
    folder: Path | None

    def checks(self, verdict: str) -> set[str]:
        """Return the checks that have this verdict for some storage and kind of guest."""
        return {row["check"] for row in self.result["checks"] if row["result"] == verdict}

    @property
    def result(self) -> dict:
        return json.loads((self.folder / "result.json").read_text())


class _RecordingCluster(Cluster):
    def __init__(self, spec: ClusterSpec, now: float) -> None:
        super().__init__(spec, now=now)
        self.writes: list[SimRequest] = []
        self.after_call: Callable[[SimRequest], None] = lambda _: None

    def handle(self, request: SimRequest, now: float) -> SimResponse:
        response = super().handle(request, now)
        if request.method != "GET":
            self.writes.append(request)
        self.after_call(request)
        return response


@dataclass
class _Clock:
    pacer: Pacer

    def now(self) -> datetime:
        return datetime.fromtimestamp(self.pacer.clock.time(), UTC)

    async def sleep(self, span: timedelta) -> None:
        await asyncio.sleep(span.total_seconds())


class Bench:
    """A cluster and a machine beside it. Time passes only inside the methods.

    ``cluster.writes`` has each write that came over the network, also the refused ones.
    """

    def __init__(self, directory: Path, spec: ClusterSpec, pacer: Pacer) -> None:
        self.directory, self.pacer = directory, pacer
        self.cluster = _RecordingCluster(spec, pacer.clock.time())
        self.world = self.cluster.world
        self.server = SimServer(self.cluster, clock=_Clock(pacer), directory=directory)
        self.tiny = TinySystems(self.cluster, directory / "tiny")
        self.process: subprocess.Popen | None = None
        self._state = directory / "state"
        self._state.mkdir()
        self._older_runs: set[str] = set()
        self._edited_at = 0
        pacer.when_idle = self._before_tick
        self.use_token(*cluster_spec.DEFAULT_TOKEN.split("="))

    def use_token(self, token_id: str, secret: str) -> None:
        self._token_id, self.secret = token_id, secret
        (self.directory / "token").write_text(secret)

    def grant(self, options: str) -> None:
        """Run the commands that the script prints for these options, and use their token."""
        printed = subprocess.check_output(self._command(options), text=True)
        shell = asyncio.to_thread(node_shell.run, self.server, self.directory, [printed])
        said = self.pacer.loop.run_until_complete(shell)
        token = self.world.access.users["qlop-accept@pve"].tokens["run"]
        assert all(token.secret in line for line in said.splitlines()), said
        self.use_token("qlop-accept@pve!run", token.secret)
        self.cluster.writes.clear()

    def prepare_for_root(self) -> None:
        """Create only the pool and the storage of the script. That is faster than `grant`."""
        folder = {"path": "/var/lib/qlop-accept", "content": "iso,vztmpl,import"}
        self.as_root("POST", "/pools", poolid="qlop-accept")
        self.as_root("POST", "/storage", storage="qlop-accept", type="dir", **folder)

    @property
    def root_token(self) -> str:
        """Return the options for the token of root."""
        name, secret = cluster_spec.DEFAULT_TOKEN.split("=")
        (self.directory / "root").write_text(secret)
        return f"--token-id {name} --token-file {self.directory / 'root'}"

    @property
    def power_switch(self) -> str:
        """Return the options with which the script cuts the power of a simulated node."""
        curl = f"curl -fs --noproxy '*' --cacert {self.server.ca_file} {self.server.control} -d"
        off, on = (f"{curl} 'node {{node}} {state}'" for state in ("down", "up"))
        return shlex.join(["--power-off", off, "--power-on", on])

    @property
    def output(self) -> str:
        """Return what the last command has printed so far."""
        return (self.directory / "output").read_text()

    def accept(
        self,
        options: str,
        *,
        typed: str = "",
        is_cold: bool = False,
        after_call: Callable[[SimRequest], None] = lambda _: None,
    ) -> Run:
        """Run the script to its end. With ``is_cold``, qlop is its own child, and starts slowly.

        ``after_call`` runs before each answer of the API. It may send a signal to ``process``.
        """
        own = {
            "token-id": self._token_id,
            "token-file": self.directory / "token",
            "ca-file": self.server.ca_file,
            "tiny": self.directory / "tiny",
            "qlop": self.directory / ("cold-qlop" if is_cold else "qlop"),
            "directory": self._state,
        }
        given = shlex.join(f"--{name}={value}" for name, value in own.items())
        self._older_runs = {one.name for one in self._state.iterdir()}
        self.cluster.after_call = after_call
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        (self.directory / "typed").write_text(typed)
        with (
            (self.directory / "typed").open() as keyboard,
            (self.directory / "output").open("w") as screen,
            subprocess.Popen(
                ["env", "--default-signal=INT", *self._command(f"{given} {options}")],
                env={**os.environ, **self.pacer.environment, "PATH": path},
                stdin=keyboard,
                stdout=screen,
                stderr=screen,
            ) as self.process,
        ):
            try:
                while self.process.poll() is None:
                    self.wait(1)
            finally:
                self.process.kill()
                self.cluster.after_call = lambda _: None
        return Run(self.process.returncode, self.output, self._folder())

    def wait(self, seconds: float) -> None:
        """Let simulated time pass."""
        self.pacer.loop.run_until_complete(asyncio.sleep(seconds))

    def as_root(self, method: str, path: str, /, **form: object) -> object:
        """Make a call of an administrator. It must succeed."""
        params = {name: str(value) for name, value in form.items()}
        request = SimRequest(method=method, path=path, params=params, authorization=AUTHORIZATION)
        response = self.cluster.respond(request)
        assert response.status == 200, f"{path}: {response.reason} {response.errors}"
        return response.value()

    def processes(self) -> list[str]:
        """Return the processes of a run that stay. A worker of qlop ends only after its imports."""
        for _ in range(600):
            if not self._processes():
                break
            subprocess.run(["sleep", "0.1"], check=True)  # in the time of the machine
        return self._processes()

    def _processes(self) -> list[str]:
        """Return the command lines of the processes that work in the folder of a run."""
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cwd").readlink().is_relative_to(self._state):
                    found.append((process / "cmdline").read_text())
        return found

    def _command(self, options: str) -> list[str]:
        script = str(ROOT / "scripts/accept")
        return [script, self.server.url, "--bridge=vmbr0", *shlex.split(options)]

    def _folder(self) -> Path | None:
        new = {*os.listdir(self._state)} - self._older_runs  # noqa: PTH208
        return next((self._state / one for one in new if one.startswith("accept-")), None)

    def _before_tick(self) -> bool:
        self.tiny.notice_boots()
        before = self._edited_at
        with contextlib.suppress(FileNotFoundError):
            self._edited_at = os.stat(f"{self._folder()}/qlop/manifests").st_mtime_ns  # noqa: PTH116
        if self._edited_at != before:
            time.sleep(_WATCHER_S)  # noqa: TID251
        return self._edited_at != before


@contextlib.contextmanager
def serving(
    directory: Path,
    spec: ClusterSpec | None = None,
    broken: str = "",
    *,
    keeps_connections: bool = True,
) -> Iterator[Bench]:
    """Yield a bench with root's token. ``broken`` names a rule in ``broken_qlop.py``.

    PVE ends an idle connection after five seconds. ``keeps_connections`` saves the handshakes
    that this causes.
    """
    with contextlib.ExitStack() as stack:
        sockets = Path(stack.enter_context(tempfile.TemporaryDirectory()))  # a short path
        pacer = Pacer(sockets)
        runner = stack.enter_context(asyncio.Runner(loop_factory=lambda: pacer.loop))
        bench = Bench(directory, spec or three_nodes(), pacer)
        runner.run(bench.server.start())
        stack.callback(lambda: runner.run(bench.server.stop()))
        additions = stack.enter_context(pytest.MonkeyPatch.context())
        if keeps_connections:
            additions.setattr(http, "IDLE_S", 600)
        additions.setitem(guest_programs.ALL, "tiny", bench.tiny.program)
        connect = partial(guest_network.connect_simulated, bench.world, _OWN_ADDRESS)
        stack.enter_context(guest_network.unix_socket(sockets / "guests", connect))
        variables = {**pacer.environment, broken_qlop.VARIABLE: broken}
        warm = stack.enter_context(programs.serving(_IMPORTS, **variables))
        settings = {
            "simulated_mirror": bench.cluster.mirror.address,
            "simulated_network": {"socket": f"{sockets}/guests", "address": _OWN_ADDRESS},
        }
        for name, python in {"qlop": warm, "cold-qlop": sys.executable}.items():
            (directory / name).write_text(_WRAPPER.format(json.dumps(settings)[1:-1], python))
            (directory / name).chmod(0o755)
        yield bench
