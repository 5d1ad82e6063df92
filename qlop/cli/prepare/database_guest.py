"""Find the database server in a guest, and give qlop a login and an account there, as root."""

import asyncio
import contextlib
import re
import shlex
import socket
import subprocess
import time
from pathlib import Path
from typing import Final

from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.reads.guest_agent import GuestAgent, error_text
from qlop.adapters.settings.connections import GuestSshSettings
from qlop.adapters.settings.settings import Settings
from qlop.cli.prepare.wishes import DumpWishes, Engine
from qlop.cli.printing.terminal import CommandError
from qlop.features.dumps.run import reachable_guest
from qlop.features.dumps.run.database_server import version_numbers
from qlop.features.dumps.run.mariadb.mariadb_dump import NEEDED
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import apt
from qlop.model.guest.guest import GuestKind, GuestPlace
from qlop.model.observed.state import ObservedGuest
from qlop.model.value_class import value_class
from qlop.ports import CommandResult, PortError
from qlop.reporting.telemetry.clock import SystemClock

TIMEOUT_S: Final = 1800.0
"""apt may wait for the first boot and for its locks."""
BOOT_S: Final = 300.0
_PAUSE_S: Final = 2.0
_SCRIPT: Final = Path(__file__).with_suffix(".sh")
_SERVER: Final = re.compile(r"(?m)^(mysql_family|postgresql) (\d[!-~]*)\s(\d+)(.*)$")
_HOST_KEY: Final = re.compile(r"(?m)^host_key ([\w@.-]+ [\w+/=]+)")
_NO_AGENT: Final = "If the guest has no guest agent, allow one login with ssh: --login root"


@value_class
class Server:
    """A database server that answers."""

    engine: Engine
    version: str
    size_bytes: int
    locales: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """Return the product and its version."""
        names = {Engine.MARIADB: "MariaDB", Engine.MYSQL: "MySQL", Engine.POSTGRESQL: "PostgreSQL"}
        return f"{names[self.engine]} {self.version}"

    @property
    def major(self) -> tuple[int, ...]:
        """Return the part of the version that a test guest shares."""
        return version_numbers(self.version)[: 1 if self.engine is Engine.POSTGRESQL else 2]

    def serves(self, engine: Engine) -> bool:
        """Return whether the programs for an engine work with this server."""
        return (engine is Engine.POSTGRESQL) == (self.engine is Engine.POSTGRESQL)


@value_class
class Inspection:
    """What a guest has. ``refusals`` are the errors of clients that got no answer."""

    system: str
    host_keys: tuple[str, ...]
    servers: tuple[Server, ...]
    refusals: tuple[str, ...]


def parse(output: str) -> Inspection:
    """Return what ``inspect`` of the script has printed."""
    servers = []
    for family, version, size, locales in _SERVER.findall(output):
        of_mysql = Engine.MARIADB if "MariaDB" in version else Engine.MYSQL
        servers.append(
            Server(
                engine=Engine.POSTGRESQL if family == "postgresql" else of_mysql,
                version=version.partition("-")[0],
                size_bytes=int(size),
                locales=tuple(locales.split()),
            )
        )
    return Inspection(
        system="".join(re.findall(r"(?m)^system ([\w.-]+)$", output)),
        host_keys=tuple(_HOST_KEY.findall(output)),
        servers=tuple(servers),
        refusals=tuple(one.strip() for one in re.findall(r"(?m)^refused ([ -~]*)", output)),
    )


def command(macs: tuple[str, ...], *words: str) -> tuple[str, ...]:
    """Return the command that calls a function of the script. It has no secrets."""
    script = (
        f'apt_get() {{ {apt.NO_RESTARTS} {apt.APT_GET} "$@"; }}\n'
        f"wait_for_first_boot() {{ {apt.wait_for_cloud_init()}; }}\n"
    ) + _SCRIPT.read_text(encoding="ascii")
    return "sh", "-c", script, "sh", "\n".join(macs), *words


def account_words(server: Server, user: str, *, may_write: bool) -> tuple[str, ...]:
    """Return the call of the script that creates an account, and adds its privileges."""
    if server.engine is not Engine.POSTGRESQL:
        if may_write:
            grant = f"GRANT ALL ON *.* TO '{user}'@localhost WITH GRANT OPTION"
        else:
            grant = f"GRANT {', '.join(NEEDED)}, EXECUTE ON *.* TO '{user}'@localhost"
        return "add_mysql_family", user, grant
    if may_write:
        return "add_postgresql", user, f'ALTER ROLE "{user}" SUPERUSER'
    # PostgreSQL 13 lacks this role. The first dump names what a person has to grant.
    reads = f'GRANT pg_read_all_data TO "{user}"' if server.major >= (14,) else ""
    return "add_postgresql", user, reads


def uses_agent(guest: ObservedGuest, wishes: DumpWishes) -> bool:
    """Return whether only the guest agent can give root in a guest."""
    return guest.kind is GuestKind.VM and not wishes.login


class DatabaseGuest:
    """Root in a managed guest: through its agent, or with the person's own ``ssh``."""

    def __init__(
        self,
        settings: Settings,
        ssh: GuestSshSettings,
        wishes: DumpWishes,
        guest: tuple[DesiredGuest, ObservedGuest],
    ) -> None:
        self._settings, self._ssh, self._wishes = settings, ssh, wishes
        self._want, self._guest = guest
        self.name = self._want.name
        if not (wishes.login or uses_agent(self._guest, wishes)):
            raise CommandError(f"{self.name} is a container.", _NO_AGENT)
        self.address, self._macs = "", tuple[str, ...]()

    def inspect(self, *, boot_s: float = 0.0) -> Inspection:
        """Return what the guest has. A guest that boots gets ``boot_s`` to answer.

        Raises:
            CommandError: if it does not answer.
        """
        end_s = time.monotonic() + boot_s
        while True:
            try:
                self.address, self._macs = asyncio.run(self._reach())
                found = parse(self.run("inspect"))
                if not found.host_keys:
                    raise CommandError(  # noqa: TRY301 - the first boot creates the keys
                        f"{self.name} has no SSH server.", "Install openssh-server there."
                    )
            except CommandError:
                if time.monotonic() >= end_s:
                    raise
                time.sleep(_PAUSE_S)
            else:
                return found

    def add_login(self, public_key: str) -> None:
        """Let qlop's key log in. An existing line with this key changes only by --allow-from."""
        limits = f'restrict,from="{self._wishes.allow_from or self._own_address()}"'
        self.run("add_login", self._ssh.user, public_key, limits, self._wishes.allow_from)

    def run(self, *words: str) -> str:
        """Call a function of the script, and return its output.

        Raises:
            CommandError: if it fails.
        """
        called = command(self._macs, *words)
        result = self._over_ssh(called) if self._wishes.login else asyncio.run(self._agent(called))
        if result.status != 0:
            raise CommandError(f"A command has failed in {self.name}: {error_text(result)}")
        return result.output

    async def _reach(self) -> tuple[str, tuple[str, ...]]:
        with contextlib.closing(ProxmoxerApi(self._settings.api)) as api:
            found = await reachable_guest.reach(api, self._ssh, self._want, self._guest)
        if isinstance(found, str):
            raise CommandError(found)
        return found.login.host, found.macs

    async def _agent(self, called: tuple[str, ...]) -> CommandResult:
        guest = self._guest
        place = GuestPlace(vmid=guest.vmid, kind=guest.kind, node=guest.node)
        try:
            with contextlib.closing(ProxmoxerApi(self._settings.api)) as api:
                return await GuestAgent(api, SystemClock(), place).run(called, timeout_s=TIMEOUT_S)
        except PortError as error:
            message = f"The guest agent of {self.name} can't run a command: {error}"
            raise CommandError(message, _NO_AGENT) from None

    def _over_ssh(self, called: tuple[str, ...]) -> CommandResult:
        """Run a command with ``ssh``, which asks on the terminal for a password or a host key."""
        user = self._wishes.login
        remote = shlex.join(called if user == "root" else ("sudo", "-n", *called))
        words = ["ssh", "-n", "-p", str(self._ssh.port), "-l", user, "--", self.address, remote]
        done = subprocess.run(words, capture_output=True, text=True, errors="replace", check=False)  # noqa: S603
        return CommandResult(status=done.returncode, output=done.stdout, errors=done.stderr)

    def _own_address(self) -> str:
        """Return the address from which this machine reaches the guest. Nothing is sent."""
        family = socket.AF_INET6 if ":" in self.address else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            try:
                probe.connect((self.address, self._ssh.port))
            except OSError as error:
                message = (
                    f"This machine can't reach {self.name} ({self.address}): {error.strerror}"
                )
                raise CommandError(message) from None
            return str(probe.getsockname()[0])
