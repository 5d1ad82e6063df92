"""A desk for the jobs that happen mostly in the GUI. It also collects what the team is told."""

import contextlib
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from qlop.cli import options
from qlop.daemon import signals
from qlop.daemon.main import Daemon
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message
from qlop.reporting.notify.notifier import Notifier
from qlop.reporting.render import pveum
from qlop.sources.write.git_writer import GitWriter
from qlop.write_back.keep import process
from tests.e2e.served import free_port
from tests.guides.blocks import DOCS
from tests.guides.desk import TYPING_S, Desk, _without_time
from tests.guides.guide import Guide
from tests.guides.reader import Reader
from tests.guides.test_daily import DAY_S, GRANTS, GUESTS, MONDAY_S
from tests.scenarios import setup_token
from tests.simulated import node_commands
from tests.virtual_time import BEGAN

JOB = "pvesh create /cluster/backup --id nightly --schedule 19:30 --storage pbs --all 1"


class Office(Desk):
    """A desk whose daemon may write to git, and can be stopped and started."""

    def __init__(self, cluster: Cluster, root: Path) -> None:
        super().__init__(cluster, root, MONDAY_S)
        self.messages: list[str] = []

    async def receive(self, _: Destination, message: Message) -> str:
        self.messages.append(message.body)
        return ""

    def start_daemon(self) -> None:
        self._daemon = Daemon(options.settings_of(self.root / "qlop.yaml", None), act=True)
        self._running = self._loop.create_task(self._daemon.run())
        self.wait(TYPING_S)

    def stop_daemon(self) -> None:
        if self._daemon is not None:
            self._loop.call_soon(signals.stop, self._daemon.shared)
            self._beside(self._running)
            self._daemon = None

    def sleep_through(self, seconds: float) -> None:
        """Wait for longer than a command may take."""
        self._limit_s += seconds
        self.wait(seconds)

    def do(self, accident: str) -> None:
        commands.do(self.cluster, accident, self.cluster.now)

    def in_git(self, file: str) -> str:
        """Return a manifest as the git server has it."""
        words = ["git", "-C", self.root / "cluster.git", "show", f"main:{file}"]
        return subprocess.check_output(words, text=True)

    @contextlib.contextmanager
    def reading(self, page: str, guide: Guide) -> Iterator[Reader]:
        """Follow a page, and check in the end that all of its quotations were right."""
        reader = Reader(self, DOCS / page)
        yield reader
        assert reader.remaining == []
        assert not reader.differences, "\n\n".join(reader.differences)
        guide.remaining[:] = [one for one in guide.remaining if one.language != "console"]


@contextlib.contextmanager
def opened(root: Path, *before: str, guests=GUESTS, by_hand: str = "keep") -> Iterator[Office]:
    """Adopt guests that a job of PVE saves. Root has run the commands ``before`` on a node."""
    base = cluster_spec.hospital()
    spec = replace(base, guests=guests, storages=(*base.storages, cluster_spec.PBS))
    now = BEGAN.timestamp() + MONDAY_S
    cluster = Cluster(setup_token.set_up(spec, {}, ()), seed=1, now=now - 2 * DAY_S)
    lease = [one for one in pveum.setup_commands(GRANTS, pveum.CALLER) if "/mapping/dir" in one]
    node_commands.run(cluster, "\n".join([JOB, *lease]))
    cluster.advance(now - 300)
    for line in before:
        node_commands.run(cluster, line)
    cluster.advance(now)
    office = Office(cluster, root)
    with office.opened(), pytest.MonkeyPatch.context() as patch:
        patch.setattr(Notifier.__init__, "__defaults__", (office.receive,))
        for owner, name in ((GitWriter, "write"), (GitWriter, "check"), (process, "patch_of")):
            patch.setattr(owner, name, _without_time(getattr(owner, name)))
        patch.setenv("QLOP_NOTIFY_URLS", "json://127.0.0.1:1/")
        office.type("qlop import --all --cluster hospital --out .")
        for file in office.clone.rglob("*.yaml"):
            file.write_text(file.read_text().replace("byHand: ask", f"byHand: {by_hand}"))
        office.type("git add . && git commit -qm 'Import all guests' && git push -qu origin HEAD")
        with (root / "qlop.yaml").open("a") as settings:
            settings.write(f"git: {{url: {root}/cluster.git, interval: 1h}}\n")
            settings.write(f"web: {{listen: '127.0.0.1:{free_port()}'}}\nkeep: {{write: true}}\n")
        office.start_daemon()
        try:
            office.type("qlop adopt --all")
            office.wait(120)
            office.messages.clear()
            yield office
        finally:
            office.stop_daemon()
