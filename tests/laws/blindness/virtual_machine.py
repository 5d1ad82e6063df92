"""Run the real command line in this process, on a simulated cluster and in virtual time.

Only the edges of qlop are replaced: its clocks, its HTTP client, its network probes, and the
process that reads manifests. The journal and the orders are real files.
"""

import asyncio
import contextlib
import functools
import io
import os
import sys
import time
import types
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

import pytest
import structlog

from pvesim.cluster import Cluster
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.http.endpoints import Endpoints
from qlop.cli import main, options
from qlop.cli.printing import terminal
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.manifests.cached import CachedManifests
from qlop.cycle.observer.health.network import NetworkProber
from qlop.daemon.wiring import assembly, for_commands, manifest_sources
from qlop.reporting.telemetry import log
from qlop.reporting.telemetry.clock import SystemClock, SystemIds
from qlop.sources import files, tree_process
from qlop.upkeep.lease.cluster_lease import ClusterLease
from tests.laws.blindness.blind_api import BlindApi, Fault
from tests.local_manifests import Manifests
from tests.scenarios import setup_token
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import VirtualTimeLoop, time_at

PATIENCE_S = 600.0
"""After this time the person presses Ctrl-C."""
SERVED_MAX_S = 86400.0
TURNS_MAX = 200_000
"""The same for a command that spins, so that no time passes."""

_SETTINGS = """\
api: {{endpoints: ["https://127.0.0.1:1"], token_id: "{token}"}}
desired_state: {root}/desired
journal: {root}/state/journal.db
log: {{audit_socket: {root}/no-syslog}}
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ended:
    """The end of a command. ``output`` has both streams, with colors."""

    code: int
    output: str
    api: BlindApi


class Machine:
    """The machine of qlop, with its files in ``root``. It is also the clock."""

    def __init__(self, cluster: Cluster, root: Path, seconds: float = 0.0) -> None:
        self.cluster, self.root, self.seconds = cluster, root, seconds
        self._limit_s, self._turns = 0.0, 0
        user, _, self._secret = setup_token.TOKEN.partition("=")
        (root / "state").mkdir(parents=True, exist_ok=True)
        (root / "qlop.yaml").write_text(_SETTINGS.format(token=user, root=root))

    def now(self) -> datetime:
        return time_at(self.seconds)

    async def sleep(self, span: timedelta) -> None:
        await asyncio.sleep(span.total_seconds())

    def let_pass(self, seconds: float) -> None:
        """Move the clock during a command. Interrupt the command if it takes too long."""
        self.seconds, self._turns = round(self.seconds + seconds, 6), self._turns + 1
        if self.seconds > self._limit_s or self._turns > TURNS_MAX:
            self._limit_s, self._turns = self.seconds + PATIENCE_S, 0
            raise KeyboardInterrupt

    def run(
        self, words: Sequence[str], fault: Fault | None = None, patience_s: float = PATIENCE_S
    ) -> Ended:
        """Run a command to its end."""
        real = InProcessApi(self.cluster, self, token=setup_token.TOKEN)
        api, output = BlindApi(real, self.cluster.world, fault), io.StringIO()
        self._limit_s, self._turns = self.seconds + patience_s, 0
        _import(words[0])
        with (
            self._edges(api),
            structlog.testing.capture_logs(),
            contextlib.redirect_stdout(output),
            contextlib.redirect_stderr(output),
        ):
            code = main.outcome(words)
        return Ended(code=code, output=output.getvalue().replace(str(self.root), ""), api=api)

    def serve(self, course: Callable[[list[CycleResult]], Awaitable[None]]) -> None:
        """Run cycles as the daemon does, until ``course`` ends. It gets the list of their results."""
        real = InProcessApi(self.cluster, self, token=setup_token.TOKEN)
        cycles, errors = [], []

        async def both() -> None:
            settings = options.settings_of(self.root / "qlop.yaml", None)
            async with for_commands.read_write(settings) as parts:
                work = parts.run(
                    on_cycle=lambda one, _: cycles.append(one), on_error=errors.append
                )
                running = asyncio.create_task(work)
                try:
                    await course(cycles)
                finally:
                    parts.stop()
                    await running

        self._limit_s, self._turns = self.seconds + SERVED_MAX_S, 0
        _import("apply")
        with (
            self._edges(BlindApi(real, self.cluster.world, None)),
            structlog.testing.capture_logs(),
        ):
            asyncio.run(both())
        assert errors == []

    @contextlib.contextmanager
    def _edges(self, api: BlindApi, **others: object) -> Iterator[None]:
        """Replace the edges of qlop. ``others`` are used instead of the fakes with these names."""

        def client(*_: object, **__: object) -> object:
            api.begin_phase()
            return types.SimpleNamespace(call=api.call, close=tuple, endpoints=Endpoints(["pve"]))

        def manifests(*_: object) -> Manifests:
            tree = files.load(self.root / "desired")
            return _manifests(tree.files, () if tree.files else tree.findings)

        @contextlib.asynccontextmanager
        async def opened_manifests(*_: object) -> AsyncIterator[Manifests]:
            yield manifests()

        class Datetime(datetime, metaclass=_AnyDatetime):
            @classmethod
            def now(cls, zone=None):
                return self.now().astimezone(zone)

        def steady() -> float:
            return self.seconds

        seed_ids = SystemIds.__init__
        self.next_id_seed = round(self.seconds * 1000)

        def seed_next(ids: SystemIds) -> None:
            seed_ids(ids, self.next_id_seed)
            self.next_id_seed += 1

        fakes = {
            "ProxmoxerApi": client,
            "NetworkProber": lambda *_: _Prober(self.cluster, self),
            "CachedManifests": manifests,
            "manifests_for_command": opened_manifests,
            "datetime": Datetime,
            "time": types.SimpleNamespace(monotonic=steady, sleep=self.let_pass),
        }
        with pytest.MonkeyPatch.context() as patch:
            for module, name in _users(len(sys.modules)):
                patch.setattr(module, name, (fakes | others)[name])
            patch.setattr(tree_process, "load", lambda root, read=files.load: read(root))
            patch.setattr(SystemClock.__init__, "__defaults__", (self.now, steady))
            patch.setitem(ClusterLease.__init__.__kwdefaults__, "steady", steady)
            patch.setattr(SystemIds, "__init__", seed_next)
            patch.setattr(asyncio.events, "new_event_loop", lambda: _Loop(self))
            patch.setattr(log, "set_up", lambda **_: None)
            patch.setattr(os, "fsync", lambda _: None)  # This machine never loses its power.
            patch.setattr(sys, "stdin", io.StringIO())
            patch.setenv("QLOP_CONFIG", str(self.root / "qlop.yaml"))
            patch.setenv("QLOP_API_TOKEN_SECRET", self._secret)
            patch.setattr(terminal.output, "is_colored", lambda _: True)
            yield


class _AnyDatetime(type):
    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, datetime)


class _Prober(SimProber):
    async def close(self) -> None:
        pass


class _Loop(VirtualTimeLoop):
    """A loop with the clock of the machine. A command may run several, one after the other."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        super().__init__()
        select = self._jumping.select

        def jump(timeout: float | None = None) -> list:
            self._jumping.skipped_s = 0.0
            ready = select(timeout)
            machine.let_pass(self._jumping.skipped_s)
            return ready

        self._jumping.select = jump

    def time(self) -> float:
        return self._machine.seconds


_EDGES = {
    "ProxmoxerApi": ProxmoxerApi,
    "NetworkProber": NetworkProber,
    "CachedManifests": CachedManifests,
    "manifests_for_command": manifest_sources.manifests_for_command,
}
_WITH_EDGES = (
    "qlop.cli.",
    "qlop.daemon.wiring.",
    "qlop.upkeep.early_warnings.",
    "qlop.cycle.observer.health.confined",
)
_CLOCKS = {"datetime": datetime, "time": time}


@functools.cache
def _import(command: str) -> None:
    """Import the modules of a command, so that their edges can be found."""
    assert assembly.components
    main.application([command])


@functools.lru_cache(maxsize=1)
def _users(_number_of_modules: int) -> list[tuple[types.ModuleType, str]]:
    """Return where the command line and the wiring use an edge."""
    return [
        (module, name)
        for path, module in [*sys.modules.items()]
        if path.startswith(_WITH_EDGES)
        for name, real in (_EDGES | _CLOCKS).items()
        if vars(module).get(name) is real
    ]


@functools.cache
def _manifests(found: tuple, findings: tuple) -> Manifests:
    manifests = Manifests(lambda: files.SourceTree(root="desired", files=found, findings=findings))
    manifests.load()
    manifests.load = manifests.in_force
    return manifests
