"""Run the real daemon in virtual time, on a cluster that people have built by hand."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim.accidents import commands
from pvesim.cluster_spec import ClusterSpec
from qlop.cli import options
from qlop.daemon import signals
from qlop.daemon.main import Daemon
from qlop.daemon.wiring import reading
from qlop.model.status.view import View
from qlop.reporting.notify.message import Message
from qlop.reporting.notify.notifier import Notifier
from tests.e2e.served import free_port
from tests.guides.desk import Desk
from tests.simulated import node_commands
from tests.watch.risks.office import Office


class WatchDesk(Desk):
    """``sent`` has all notifications, and ``reads`` the routes of all calls."""

    sent: list[Message]
    reads: list[str]

    @contextlib.contextmanager
    def daemon(self, *, act: bool = False, watch: bool = True) -> Iterator[None]:
        listen = [f"web.listen=127.0.0.1:{free_port()}"]
        settings, before = options.settings_of(self.root / "qlop.yaml", listen), self._daemon
        self._daemon = Daemon(settings, act=act, watch=watch)
        running = self._loop.create_task(self._daemon.run())
        self.wait(60)
        try:
            yield
        finally:
            self._loop.call_soon(signals.stop, self._daemon.shared)
            self._beside(running)
            self._daemon = before

    def do(self, accident: str, seconds: float = 150) -> None:
        commands.do(self.cluster, accident, self.now().timestamp())
        self.wait(seconds)

    def root_runs(self, line: str, seconds: float = 150) -> None:
        node_commands.run(self.cluster, line)
        self.wait(seconds)

    def skip_days(self, days: int) -> None:
        self._limit_s += days * 86400
        self.wait(days * 86400)

    def view(self) -> View:
        return self._daemon.control.view()

    def troubles(self) -> dict[str, str]:
        return {one.name: one.trouble.value for one in self.view().status.watched.guests}

    def told(self, text: str) -> list[str]:
        """Return the titles of the messages that contain a text."""
        return [one.title for one in self.sent if text in f"{one.title} {one.body}"]


@contextlib.contextmanager
def watch_desk(root: Path, spec: ClusterSpec, **token: object) -> Iterator[WatchDesk]:
    """Yield qlop's machine. By default, it has the token of ``setup --read-only``."""
    office = Office(root, spec, **token)
    desk = WatchDesk(office.cluster, root, office.machine.seconds)
    desk.sent, desk.reads = [], []

    async def send(_: object, message: Message) -> str:
        desk.sent.append(message)
        return ""

    with desk.opened(), pytest.MonkeyPatch.context() as patch:
        client = reading.ProxmoxerApi()
        call = client.call
        client.call = lambda one: desk.reads.append(one.route) or call(one)
        patch.setattr(reading, "GetOnlyApi", reading.ProxmoxerApi)
        patch.setattr(Notifier.__init__, "__defaults__", (send,))
        patch.setenv("QLOP_NOTIFY_URLS", "json://127.0.0.1:1")
        yield desk
