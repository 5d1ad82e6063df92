"""Enter the site ``inherited`` as its team does: with the token of setup, import and adopt.

    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.add("erp-app", "health: [{tcp: {port: 443}}]")
        site.do("guest 104 crash-app", wait_s=120)
        assert site.guest("erp-app").is_running

``watched`` yields the same site with a watcher, and the token of ``setup --read-only``.

The daemon, its commands, git and the notifications are real, and time is virtual. Mark such a test
with ``real`` and ``slow``. ``pvesim/src/pvesim/inherited.yaml`` describes the guests.
"""

import contextlib
import re
from collections.abc import Awaitable, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path

import pytest
import yaml

from pvesim import cluster_spec
from pvesim.accidents import colleague, commands
from pvesim.accidents.colleague import Step
from pvesim.cluster import Cluster
from pvesim.cluster_spec import AclSpec, ClusterSpec
from pvesim.core.state import Guest, Task
from qlop.cli import options
from qlop.daemon.main import Daemon
from qlop.daemon.wiring import reading
from qlop.daemon.wiring.restarts import Restarts
from qlop.manifest.load import load
from qlop.model.cluster.privileges import READ_ONLY
from qlop.model.orders.orders import Order
from qlop.model.status.view import View
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message
from qlop.reporting.notify.notifier import Notifier
from qlop.reporting.render import pveum
from qlop.sources import files
from qlop.sources.write.git_writer import GitWriter
from qlop.upkeep.own_files import OwnFiles
from tests.e2e.served import free_port
from tests.guides.desk import TYPING_S, _without_time
from tests.guides.office import Office
from tests.guides.test_daily import GRANTS, MONDAY_S
from tests.inherited.replay import type_once
from tests.scenarios import setup_token
from tests.simulated import node_commands
from tests.virtual_time import BEGAN

_SINCE_BACKUP_S = 35 * 60
"""The simulation begins this long before the test, so that the nightly job has run."""


class _Dumper(yaml.SafeDumper):
    """Quotes times such as 01:00, which qlop refuses without quotes."""


_Dumper.add_implicit_resolver("tag:yaml.org,2002:int", re.compile(r"^\d+:\d+$"), "0")


class InheritedSite(Office):
    """``messages`` has the text of each notification since the adoption, or the watcher's start.

    ``sent`` has the same notifications with their titles, and ``sent_at`` their times.
    """

    def __init__(self, cluster: Cluster, root: Path) -> None:
        super().__init__(cluster, root)
        self.sent: list[Message] = []
        self.sent_at: list[datetime] = []
        self.is_watched = False

    async def receive(self, destination: Destination, message: Message) -> str:
        self.sent.append(message)
        self.sent_at.append(self.now())
        return await super().receive(destination, message)

    def titles(self, text: str = "") -> list[str]:
        """Return the titles of the notifications that contain a text, in the title or the body."""
        return [
            message.title
            for message in self.sent
            if text in " ".join(f"{message.title} {message.body}".split())
        ]

    def forget_messages(self) -> None:
        self.messages.clear()
        self.sent.clear()
        self.sent_at.clear()

    def sleep_through(self, seconds: float) -> None:
        self._turns = 0  # A long play is no command that spins.
        super().sleep_through(seconds)

    def start_daemon(self) -> None:
        settings = options.settings_of(self.root / "qlop.yaml", None)
        self._daemon = Daemon(settings, act=not self.is_watched, watch=self.is_watched)
        self._running = self._loop.create_task(self._daemon.run())
        self.wait(TYPING_S)

    @property
    def daemon(self) -> Daemon | None:
        return self._daemon

    def exchange_daemon(self, daemon, running):
        """Work with another daemon from now on. Return the present one, with its task."""
        before = self._daemon, self._running
        self._daemon, self._running = daemon, running
        return before

    def guest(self, name: str) -> Guest:
        """Return what pvesim holds. Tests judge by this, and not by an output of qlop."""
        for guest in self.cluster.world.guests.values():
            if name in (guest.config.get("name"), guest.config.get("hostname")):
                return guest
        raise AssertionError(f"no guest is called {name}")

    def tasks(self, name: str) -> list[Task]:
        """Return the tasks that qlop has started for a guest, the oldest first."""
        vmid = str(self.guest(name).vmid)
        tasks = self.cluster.world.tasks.values()
        return [task for task in tasks if task.id == vmid and pveum.CALLER in task.upid]

    def view(self) -> View:
        return self._daemon.control.view()

    def give(self, orders: Sequence[Order]) -> None:
        """Give orders as the page does."""
        self._beside(self._daemon.control.give(orders))

    def awaited[Result](self, work: Awaitable[Result]) -> Result:
        """Return the result of a request of the page. The daemon runs meanwhile."""
        return self._beside(work)

    def ask_for_cycle(self) -> None:
        self._daemon.control.trigger()

    def told(self, text: str) -> list[str]:
        """Return the notifications that contain a text."""
        return [message for message in self.messages if text in " ".join(message.split())]

    def do(self, accident: str, wait_s: float = 0) -> None:
        """Run a command of ``pvesim do``."""
        commands.do(self.cluster, accident, self.now().timestamp())
        self.sleep_through(wait_s)

    def as_root(self, script: str, node: str = "pve1", wait_s: float = 30) -> None:
        node_commands.run(self.cluster, script, node)
        self.sleep_through(wait_s)

    def in_gui(self, name: str, method: str, path: str = "", /, **params: str) -> None:
        """Let a colleague act on a guest: ``in_gui("wiki", "PUT", "/config", memory="2048")``."""
        step = Step(method=method, path=colleague.path_of(self.guest(name)) + path, params=params)
        colleague.act(self.cluster, "budi@pve", [step])
        self.wait(10)

    def in_api(self, method: str, path: str, /, **params: str) -> None:
        """Let root make any call: ``in_api("PUT", "/storage/nas", disable="1")``."""
        colleague.act(self.cluster, "root@pam", [Step(method=method, path=path, params=params)])
        self.sleep_through(60)

    def manifest(self, name: str) -> Path:
        """Return the file of a service, or of the ``cluster``, in the clone."""
        return self.clone / f"{name}.yaml"

    def add(self, name: str, text: str) -> None:
        """Edit a manifest, and push it."""
        self.type("git pull -q")
        self.edit(name, text)
        self.push(f"Edit {name}")

    def edit(self, name: str, text: str) -> None:
        """Merge YAML into the ``spec`` of a manifest in the clone. ``key: null`` removes a key."""
        document = yaml.safe_load(self.manifest(name).read_text())
        document["spec"] = _merged(document["spec"], yaml.safe_load(text))
        self.manifest(name).write_text(yaml.dump(document, Dumper=_Dumper, sort_keys=False))
        loaded = load(files.load(self.clone))
        assert loaded.desired is not None, loaded.findings

    def push(self, subject: str) -> None:
        """Commit all files of the clone."""
        self.type(f"git add -A && git commit -qm '{subject}' && git pull -q -r && git push -q")

    def revert(self) -> None:
        """Revert the newest commit of the clone."""
        self.type("git revert --no-edit HEAD >/dev/null && git pull -q -r && git push -q")


def _merged(old: dict, new: dict) -> dict:
    merged = dict(old)
    for key, value in new.items():
        if value is None:
            merged.pop(key, None)
        elif isinstance(value, dict) and isinstance(old.get(key), dict):
            merged[key] = _merged(old[key], value)
        else:
            merged[key] = value
    return merged


def part(*names: str) -> ClusterSpec:
    """Return the site with only these guests. Without names, it has all."""
    spec = cluster_spec.site("inherited")
    return cluster_spec.only(spec, *names) if names else spec


def _reading_only(spec: ClusterSpec) -> ClusterSpec:
    """Leave qlop only the privileges of ``setup --read-only``. The colleagues keep theirs."""
    callers = (pveum.CALLER.partition("!")[0], pveum.CALLER)
    acl = [entry for entry in spec.acl if entry.who not in callers]
    acl += [AclSpec(path=READ_ONLY.path, who=who, role=READ_ONLY.role) for who in callers]
    return replace(spec, roles={**spec.roles, READ_ONLY.role: READ_ONLY.privileges}, acl=acl)


@contextlib.contextmanager
def set_up(
    root: Path,
    spec: ClusterSpec,
    *,
    privileges: Iterable[str] = (),
    reads_only: bool = False,
    kind: type[InheritedSite] = InheritedSite,
) -> Iterator[InheritedSite]:
    """Yield qlop's machine with a token and an empty repository, on Monday at 01:00 UTC.

    ``privileges`` names features of ``model/cluster/privileges.py`` that the token gets too.
    """
    now = BEGAN.timestamp() + MONDAY_S
    with_token = setup_token.set_up(spec, {}, privileges)
    if reads_only:
        with_token = _reading_only(with_token)
    cluster = Cluster(with_token, seed=1, now=now - _SINCE_BACKUP_S)
    for line in pveum.setup_commands(GRANTS, pveum.CALLER):
        if "/mapping/dir" in line and not reads_only:  # The lease.
            node_commands.run(cluster, line)
    cluster.advance(now)
    site = kind(cluster, root)
    with site.opened(), pytest.MonkeyPatch.context() as patch:
        patch.setattr(Notifier.__init__, "__defaults__", (site.receive,))
        patch.setattr(OwnFiles.__init__, "__defaults__", (site.receive,))
        patch.setattr(Restarts.__init__, "__defaults__", (site.receive,))
        patch.setattr(GitWriter, "check", _without_time(GitWriter.check))
        patch.setattr(reading, "GetOnlyApi", reading.ProxmoxerApi)
        patch.setenv("QLOP_NOTIFY_URLS", "json://127.0.0.1:1/")
        try:
            yield site
        finally:
            site.stop_daemon()


@contextlib.contextmanager
def adopted(
    root: Path,
    *names: str,
    spec: ClusterSpec | None = None,
    privileges: Iterable[str] = (),
    keeps: bool = False,
    settings: str = "",
    kind: type[InheritedSite] = InheritedSite,
) -> Iterator[InheritedSite]:
    """Yield the site with these guests, or all, after their adoption by a running daemon.

    With ``keeps``, qlop may write to git, and commits changes by hand. ``settings`` is more YAML
    for the file of settings.
    """
    spec = spec or part(*names)
    privileges = tuple(privileges)
    situation = repr((spec, privileges, keeps, settings))
    with set_up(root, spec, privileges=privileges, kind=kind) as site:
        type_once(site, "qlop import --all --cluster hospital --out .", situation)
        if keeps:
            cluster = site.manifest("cluster")
            cluster.write_text(cluster.read_text().replace("byHand: ask", "byHand: keep"))
            settings += "\nkeep: {write: true}"
        site.type("git add . && git commit -qm 'Import all guests' && git push -qu origin HEAD")
        with (root / "qlop.yaml").open("a") as file:
            file.write(f"git: {{url: {root}/cluster.git, interval: 1h}}\n")
            file.write(f"web: {{listen: '127.0.0.1:{free_port()}'}}\n{settings}\n")
        site.start_daemon()
        type_once(site, "qlop adopt --all", situation)
        site.wait(60)
        site.forget_messages()
        yield site


@contextlib.contextmanager
def watched(
    root: Path, *names: str, spec: ClusterSpec | None = None, settings: str = ""
) -> Iterator[InheritedSite]:
    """Yield the site with these guests, or all, and a watcher that has run for a minute."""
    with set_up(root, spec or part(*names), reads_only=True) as site:
        with (root / "qlop.yaml").open("a") as file:
            file.write(f"web: {{listen: '127.0.0.1:{free_port()}'}}\n{settings}\n")
        site.is_watched = True
        site.start_daemon()
        site.wait(60)
        site.forget_messages()
        yield site
