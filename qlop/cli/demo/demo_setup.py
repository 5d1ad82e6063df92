"""Start the parts of the demo: a simulated cluster, a copy of the manifests, and a real daemon."""

import asyncio
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import field, replace
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

import yaml
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from qlop.adapters.journal import order_json
from qlop.adapters.settings.values import DEFAULT_LISTEN_PORT, Address
from qlop.adapters.system import paths, workers
from qlop.cli import order_options, simulator
from qlop.cli.client import daemon_client
from qlop.cli.demo import demo_cluster, demo_monitoring, demo_network, demo_signals
from qlop.cli.demo.demo_monitoring import Changes, Monitoring
from qlop.cli.demo.demo_story import REASON
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.controller.manifests import reader_process
from qlop.model.cluster.privileges import LEASE_FREE, LEASE_MAP, LEASE_MAPPING
from qlop.model.ids import VmId
from qlop.model.orders.orders import BackUp
from qlop.model.text.line import line
from qlop.model.value_class import value_class

if TYPE_CHECKING:
    from pvesim.cluster_spec import ClusterSpec
    from pvesim.serve.connection import Connection

DEMO_INTERVAL = "5s"
"""Shorter than in the manifests, so that the demo is quick."""
SETTINGS_FILE = "qlop.yaml"
JOURNAL = "journal.sqlite3"
SECRETS = "secrets"
STOP_S = 12.0
"""The daemon needs less than ten seconds to stop. After this time it is killed."""


@value_class
class DemoSetup:
    """The parts of a running demo."""

    home: Path
    manifests: Path
    socket: Path
    listen: Address
    daemon: subprocess.Popen[bytes]
    log: Path
    starts_empty: bool = False
    """The cluster had no templates and no files at the start."""
    monitoring: Monitoring | None = None
    ports_by_network: Mapping[str, int] = field(default_factory=dict)
    """With real guests: for each place, the local port that leads from there to the balancer."""

    @property
    def settings(self) -> Path:
        """Return the settings file of the daemon. With it other commands find the daemon."""
        return self.home / SETTINGS_FILE

    @property
    def page(self) -> str:
        """Return the address of the status page."""
        return f"http://{self.listen.authority}/"

    def log_end(self) -> str:
        """Return the last lines of the daemon's log."""
        lines = self.log.read_text(encoding="utf-8", errors="replace").splitlines()
        return "\n".join(lines[-12:])


@contextmanager
def set_up(
    *,
    manifests: Path,
    home: Path | None,
    port: int,
    speed: float,
    keep: bool,
    monitoring: bool = False,
    real: bool = False,
) -> Iterator[DemoSetup]:
    """Start a demo. Afterwards remove its directory, unless ``keep``.

    Edited manifests are always kept, and their path is printed.

    Raises:
        CommandError: if the manifests do not exist or the port is in use.
    """
    simulator.require()
    from pvesim.serve import running

    if not manifests.is_dir():
        raise CommandError(f"no manifests in {manifests.absolute()} (--desired-state)")
    if monitoring:
        demo_monitoring.programs()
    if real:
        demo_network.prepare_real_guests()
    directory = home or Path(tempfile.mkdtemp(prefix="qlop-demo-"))
    running.private(directory)
    copied = directory / "desired-state"
    before: dict[Path, bytes] = {}
    try:
        if not copied.exists():
            shutil.copytree(manifests, copied)
            adapt_manifests(copied, directory / SECRETS)
        before = _contents(copied)
        spec = demo_cluster.spec_for(copied)
        with _cluster(spec, directory, speed, real=real) as (connection, ports_by_network):
            listen = Address(host="127.0.0.1", port=free_port(port))
            servers = demo_monitoring.running(
                directory / "monitoring", listen.authority, Changes()
            )
            with (
                _daemon(directory, copied, listen, connection) as daemon,
                servers if monitoring else nullcontext() as started,
            ):
                yield DemoSetup(
                    home=directory,
                    manifests=copied,
                    socket=paths.socket_of(directory / JOURNAL, None),
                    listen=listen,
                    daemon=daemon,
                    log=directory / "daemon.log",
                    starts_empty=not spec.volumes,
                    monitoring=started,
                    ports_by_network=ports_by_network,
                )
    finally:
        if not keep:
            _remove(directory, copied, before)


def _contents(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def _remove(directory: Path, manifests: Path, before: dict[Path, bytes]) -> None:
    """Remove ``directory``, except for manifests that a person has edited."""
    if _contents(manifests) == before:
        shutil.rmtree(directory, ignore_errors=True)
        return
    for path in directory.iterdir():
        if path.is_dir() and path != manifests:
            shutil.rmtree(path, ignore_errors=True)
        elif path != manifests:
            path.unlink(missing_ok=True)
    terminal.show_on_stderr([line(f"Your edited manifests are kept in {manifests}")])


@contextmanager
def _cluster(
    spec: ClusterSpec, directory: Path, speed: float, *, real: bool
) -> Iterator[tuple[Connection, Mapping[str, int]]]:
    """Run a simulated cluster. Write its address to ``directory`` and for ``qlop sim do``."""
    from pvesim.serve import background, running

    server = background.server_for(replace(spec, timing=spec.timing.faster(speed)), directory)
    prepare_cluster(server.cluster.world)
    demo_cluster.back_up_runner(server.cluster)
    network = demo_network.real if real else demo_network.simulated
    default_directory = running.private(running.default_directory())
    with (
        network(server.cluster.world, directory) as ports_by_network,
        server.in_background(),
        running.announced(server, default_directory),
        running.announced(server, directory) as connection,
    ):
        yield connection, ports_by_network


@contextmanager
def _daemon(
    directory: Path, manifests: Path, listen: Address, connection: Connection
) -> Iterator[subprocess.Popen[bytes]]:

    config = directory / SETTINGS_FILE
    settings = {
        **simulator.settings(connection),
        "desired_state": str(manifests),
        "journal": str(directory / JOURNAL),
        "web": {"listen": listen.authority, "tokens": str(directory / "tokens")},
        "secrets": {"directory": str(directory / SECRETS)},
        "simulated_network": demo_network.settings(directory),
        "interval": DEMO_INTERVAL,
        "log": {"format": "json", "audit_socket": os.devnull},
    }
    config.write_text(yaml.safe_dump(settings, sort_keys=False), encoding="utf-8")
    with ExitStack() as at_end:
        with (directory / "daemon.log").open("ab") as log, demo_signals.delayed():
            # In a new session the daemon does not receive Ctrl-C. The demo stops it in an orderly way.
            process = subprocess.Popen(  # noqa: S603  # our own program
                [sys.executable, "-m", "qlop", "run", "--config", str(config)],
                env=workers.environment(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
            at_end.callback(_stop, process)
        yield process


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.send_signal(signal.SIGTERM)
    try:
        process.wait(STOP_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def free_port(wanted: int) -> int:
    """Return ``wanted`` if it is free. 0 means any free port, also if the default port is in use.

    Raises:
        CommandError: if another port than the default one was chosen and is in use.
    """
    candidates = [wanted]
    if wanted == DEFAULT_LISTEN_PORT:
        candidates.append(0)
    for candidate in candidates:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", candidate))
            except OSError:
                continue
            return int(probe.getsockname()[1])
    raise CommandError(f"port {wanted} is in use (--port)")


# Do the steps that qlop leaves to an administrator when a site is new.

if TYPE_CHECKING:
    from pvesim.core.engine import World

_VPN_KEY = "vpn-key"
_PUBLIC_KEY = re.compile(rb'(localSecret: vpn-key\}\s+publicKey: ")[^"]+')
_HOST = re.compile(rb"(host: \w+)\.queenlatifa\.\w+")
_DUMPS = "services/simrs/dumps.yaml"
_NO_DUMPS = b"# The guests of the demo have no database, so this manifest is switched off.\n#\n"


def prepare_cluster(world: World) -> None:
    """Create the mapping for the lease, and switch on the firewall of the cluster."""
    world.mappings["dir"] = {LEASE_MAPPING: {"map": LEASE_MAP, "description": LEASE_FREE}}
    world.firewall["cluster"] = {"enable": "1"}


def adapt_manifests(manifests: Path, secrets: Path) -> None:
    """Give a copy of the example its own VPN key, names that need no DNS, and no dumps."""
    key = X25519PrivateKey.generate()
    secrets.mkdir(mode=0o700, exist_ok=True)
    (secrets / _VPN_KEY).touch(mode=0o600)
    (secrets / _VPN_KEY).write_bytes(b64encode(key.private_bytes_raw()))
    public = b64encode(key.public_key().public_bytes_raw())
    for file in manifests.rglob("*.yaml"):
        before = file.read_bytes()
        after = _PUBLIC_KEY.sub(rb"\g<1>" + public, _HOST.sub(rb"\1.localhost", before))
        if file == manifests / _DUMPS:
            after = _NO_DUMPS + re.sub(rb"(?m)^(?=[^#\n])", b"# ", after)
        if after != before:
            file.chmod(0o644)
            file.write_bytes(after)


def order_backups(setup: DemoSetup) -> frozenset[str]:
    """Order a backup of each running guest whose manifest has ``backup``. Return these guests."""
    desired = asyncio.run(reader_process.read_once(setup.manifests)).desired
    status = daemon_client.ask(setup.socket, "status")
    if desired is None or not isinstance(status, daemon_client.DaemonReply):
        return frozenset()
    running = order_options.parse_state(status.document).running
    given = order_options.OrderOptions(reason=REASON)
    orders = [
        BackUp(
            **order_options.head(given, default=timedelta(hours=1)),
            service=want.service,
            index=want.index,
            name=want.name,
            storage=policy.storage,
            vmid=VmId(running[want.name][2]),
        )
        for want in desired.guests.values()
        if want.name in running and (policy := desired.services[want.service].backup)
    ]
    if orders:
        daemon_client.send(setup.socket, {"orders": [*map(order_json.encode, orders)]}, "orders")
    return frozenset(str(order.name) for order in orders)


def approve(ids: Sequence[str], settings: Path, environment: Mapping[str, str]) -> bool:
    """Run ``qlop approve``, and return whether it has succeeded."""
    options = ("--config", str(settings), "--reason", REASON)
    command = [sys.executable, "-m", "qlop", "approve", *ids, *options]
    done = subprocess.run(command, env=environment, capture_output=True, check=False)  # noqa: S603  # our own program
    return done.returncode == 0
