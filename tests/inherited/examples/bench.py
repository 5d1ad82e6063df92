"""Do on the inherited site what the manual tells its reader to do."""

import contextlib
import json
import re
import shlex
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import pyrage
import pytest
import yaml

from pvesim.cluster_spec import ClusterSpec
from pvesim.core.engine import World
from pvesim.core.software import UnitState
from pvesim.core.state import Guest
from pvesim.guests import applications, power, units
from pvesim.shell import interpreter
from pvesim.shell.session import Session, Streams
from qlop.cli import main
from qlop.cli.printing import output
from qlop.daemon.web import local_socket
from qlop.daemon.wiring import assembly, features
from qlop.model.guest.guest_run import RunPlace
from qlop.model.messages.finding import Severity
from qlop.ports import CommandResult
from tests.inherited.site import InheritedSite, adopted
from tests.simulated import mirrors
from tests.simulated.k6 import SimK6
from tests.simulated.prober import SimSiteProber

CALM = "Nothing is down. NEEDS YOU (0) WAITS (0)"
_DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_STEP_S = 20


class Bench:
    """The clone, the terminal and the nodes. Edits stay in the clone until ``push``."""

    def __init__(self, site: InheritedSite, key: pyrage.x25519.Identity) -> None:
        self.site, self._key = site, key
        self.approves = False
        """Whether ``wait_until`` gives each approval that the status asks for."""

    @property
    def world(self) -> World:
        return self.site.cluster.world

    def named(self, name: str) -> list[Guest]:
        """Return the guests with a name, the oldest first. A replaced guest keeps its name."""
        guests = self.world.guests.values()
        return [guest for guest in guests if name_of(guest) == name]

    def running(self, name: str) -> Guest | None:
        return next((guest for guest in self.named(name) if guest.is_running), None)

    def option(self, name: str, key: str) -> str:
        """Return an option that is in effect in a running guest. Empty if it has none."""
        guest = self.running(name)
        return guest.config.get(key, "") if guest is not None else ""

    def file(self, name: str, path: str) -> str:
        """Return a file in a running guest. Empty if it has none."""
        guest = self.running(name)
        return power.installed(self.world, guest).files.get(path, b"").decode() if guest else ""

    def is_active(self, name: str, unit_name: str) -> bool:
        guest = self.running(name)
        unit = units.find(self.world, guest, unit_name) if guest else None
        return unit is not None and units.state(guest, unit) is UnitState.ACTIVE

    def backends(self, name: str) -> set[str]:
        """Return the addresses and ports to which the HAProxy in a guest sends requests."""
        guest = self.running(name)
        servers = guest.run.haproxy.servers.values() if guest and guest.run.haproxy else ()
        return {f"{server.address}:{server.port}" for server in servers if server.is_enabled}

    def started_copies(self) -> int:
        """Return how often a copy has started on the test network."""
        starts = [task for task in self.world.tasks.values() if task.type == "qmstart"]
        return sum(task.id.startswith("99") and task.exit == "OK" for task in starts)

    def in_guest(self, name: str, command: str) -> None:
        session = Session(world=self.world, guest=self.site.guest(name), pid=1)
        assert interpreter.run(session, shlex.split(command), Streams()) == 0

    def accident(self, name: str, words: str) -> None:
        self.site.do(f"guest {self.site.guest(name).vmid} {words}")

    def paste(self, text: str, into: str = "") -> None:
        """Save whole documents as files, and put other lines into the ``spec`` of ``into``."""
        for document in yaml.safe_load_all(text):
            kind = document.get("kind")
            if kind is None:
                self._merge(into, document.get("spec", document))
            elif kind == "Cluster":
                self._merge("cluster", document["spec"])
            else:
                name = document["metadata"]["name"]
                self._save(name if kind == "Service" else f"{kind}-{name}", document)

    def spec(self, name: str) -> dict:
        return yaml.safe_load(self.site.manifest(name).read_text())["spec"]

    def _merge(self, name: str, spec: dict) -> None:
        document = yaml.safe_load(self.site.manifest(name).read_text())
        self._save(name, {**document, "spec": _merged(document["spec"], spec)})

    def _save(self, name: str, document: dict) -> None:
        text = yaml.dump(document, Dumper=_QuotingDumper, sort_keys=False)
        self.site.manifest(name).write_text(text)

    def write(self, path: str, content: bytes) -> None:
        file = self.site.clone / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)

    def store_secret(self, name: str, value: bytes) -> None:
        self.write(f"secrets/{name}.age", pyrage.encrypt(value, [self._key.to_public()]))

    def allow_secrets(self) -> None:
        self.write("secrets/recipients.txt", f"{self._key.to_public()}\n".encode())

    def store_local_secret(self, name: str, value: str) -> None:
        write_private(self.site.root / "secrets" / name, value)
        self.site.read_secrets()

    def push(self) -> None:
        """Commit the clone, and fail if the daemon refuses a manifest."""
        self.site.type("git add -A && git commit -q --allow-empty -m Edit && git push -q")
        findings = self.site.view().status.findings
        errors = [finding for finding in findings if finding.severity is Severity.ERROR]
        assert not errors, errors

    def edit(self, into: str, text: str) -> None:
        self.paste(text, into)
        self.push()

    def grant_as_printed(self, command: str = "qlop doctor") -> None:
        """Run the commands that ``qlop doctor`` prints for the token."""
        report = self.run(command)
        commands = re.findall(r"^ *(pveum .*)$", report, re.MULTILINE)
        assert commands, report
        self.site.as_root("\n".join(commands), wait_s=0)

    def run(self, command: str) -> str:
        """Return the output of a command with any exit code, in lines of any length."""
        with pytest.MonkeyPatch.context() as patch:
            patch.delenv("QLOP_NOTIFY_URLS")  # Only the daemon sends, and doctor is faster.
            patch.setattr(output, "fitted", lambda _, text: text)
            patch.setattr(main, "outcome", _without_exit_code(main.outcome))
            return self.site.type(command, "yes")

    def status(self) -> str:
        return " ".join(self.run("qlop status").split())

    def get(self, route: str) -> object:
        path = self.site.root / "state" / "qlop.sock"
        return json.loads(local_socket.request(path, f"GET {route}", b"", 10)[1])

    def skip_to(self, day: str, hour: int, minute: int = 0, *, week: int = 0) -> None:
        """Stop the daemon until the next such time in UTC, because its cycles are costly.

        ``week=2`` waits for the second such day of a month.
        """
        self.site.stop_daemon()
        now = self.site.now()
        then = now.replace(hour=hour, minute=minute, second=0)
        then += timedelta(days=(_DAYS.index(day) - now.weekday()) % 7)
        while week and (then.day + 6) // 7 != week:
            then += timedelta(weeks=1)
        self.site.sleep_through((then - now).total_seconds())
        self.site.start_daemon()

    def wait_until(self, is_done: Callable[[], object], minutes: float = 15) -> None:
        end = self.site.now() + timedelta(minutes=minutes)
        while not is_done():
            assert self.site.now() < end, self.run("qlop status --all")
            self.site.sleep_through(_STEP_S)
            if self.approves:
                self._approve()

    def _approve(self) -> None:
        status = self.site.view().status
        if status.awaiting_approval or status.fuses:
            for command in re.findall(r"`(qlop approve [^`]+)`", self.status())[-1:]:
                self.site.type(command, "yes")


def name_of(guest: Guest) -> str:
    return guest.config.get("name") or guest.config.get("hostname", "")


def _merged(old: object, new: object) -> object:
    """Return a value after an edit. ``null`` removes a key. Entries with a slot are edited in place."""
    if isinstance(old, dict) and isinstance(new, dict):
        merged = old | {key: _merged(old.get(key), value) for key, value in new.items()}
        return {key: value for key, value in merged.items() if value is not None}
    if isinstance(old, list) and new and all("slot" in entry for entry in [*old, *new]):
        by_slot = _merged(*({entry["slot"]: entry for entry in side} for side in (old, new)))
        return [*by_slot.values()]
    return new


class _QuotingDumper(yaml.SafeDumper):
    """Quotes times such as 02:30, as the manual does."""


_QuotingDumper.add_implicit_resolver("tag:yaml.org,2002:int", re.compile(r"\d+:\d\d$"), ["0"])


def _without_exit_code(outcome: Callable[[list[str]], int]) -> Callable[[list[str]], int]:
    def run(words: list[str]) -> int:
        outcome(words)
        return 0

    return run


def write_private(file: Path, text: str) -> None:
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    file.chmod(0o600)


@contextlib.contextmanager
def opened(root: Path, spec: ClusterSpec, settings: str = "") -> Iterator[Bench]:
    """Yield an adopted site. Mirrors, k6 and logins are simulated, so nothing leaves the test."""
    key = pyrage.x25519.Identity.generate()
    write_private(root / "age-key", f"{key}\n")
    settings += f"\nsecrets: {{directory: {root}/secrets}}"
    late = SimpleNamespace(site=None)
    """The daemon is wired before ``adopted`` yields the site."""

    def open_url(url: str, *, is_verified: bool) -> object:
        return mirrors.SimMirrors(late.site.cluster.mirror).open(url, is_verified=is_verified)

    def measure(*arguments: object) -> object:
        return SimK6(late.site.cluster, late.site).measure(*arguments)

    @contextlib.asynccontextmanager
    async def log_in(place: RunPlace) -> AsyncIterator[_DatabaseClient]:
        yield _DatabaseClient(late.site, place.address)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(assembly, "HttpMirrors", lambda _: SimpleNamespace(open=open_url))
        patch.setattr(assembly, "Unpacker", lambda **parts: mirrors.unpacker(parts["mirrors"]))
        patch.setattr(assembly, "SiteProber", SimSiteProber)
        patch.setattr(assembly, "logins_for_checks", lambda ssh: ssh and log_in)
        patch.setattr(features, "K6", lambda **_: SimpleNamespace(measure=measure))
        with adopted(root, spec=spec, settings=settings) as late.site:
            yield Bench(late.site, key)


class _DatabaseClient:
    """Stands in for a query over SSH. ``tests/e2e/test_frozen_database.py`` runs real ones."""

    def __init__(self, site: InheritedSite, address: str) -> None:
        self._world, self._address = site.cluster.world, address

    async def run(self, _command: Sequence[str], *, timeout_s: float) -> CommandResult:
        guest = applications.guest_at(self._world, self._address)
        served = applications.serves(self._world, guest, 3306)
        if served is not None and served.status is not None and served.delay_s < timeout_s:
            return CommandResult(status=0)
        return CommandResult(status=1, errors="ERROR 2002 (HY000): Can't connect to local server")
