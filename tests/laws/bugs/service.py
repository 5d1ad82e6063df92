"""Run the daemon of the inherited site as systemd does, in virtual time.

``tests/packaging/test_restarts.py`` has the real systemd.
"""

import asyncio
import contextlib
from collections.abc import Iterator

import pytest

from qlop.cli import options
from qlop.daemon.main import Daemon
from qlop.daemon.wiring.restarts import Restarts
from qlop.reporting.telemetry import systemd
from tests.inherited.site import InheritedSite
from tests.planted_bugs import EndlessLoop

WATCHDOG_S = 300
RESTART_S = 60
"""systemd waits only five seconds, but each start costs the test a process."""
STEP_S = 10


class Service:
    """``starts`` counts the runs of the daemon, and ``errors`` has what has ended them."""

    def __init__(self, site: InheritedSite) -> None:
        self.site = site
        self.starts = 0
        self.errors: list[BaseException] = []
        self.pinged_s = site.seconds
        self._task: asyncio.Task | None = None
        self._starts_at_s = 0.0

    def notify(self, *assignments: str) -> bool:
        if systemd.WATCHDOG in assignments:
            self.pinged_s = self.site.seconds
        return True

    def start(self) -> None:
        self.starts += 1
        self.pinged_s = self.site.seconds
        self._task = self.site._loop.create_task(self._serve())  # noqa: SLF001
        self.site.sleep_through(STEP_S)

    async def _serve(self) -> None:
        site = self.site
        settings = options.settings_of(site.root / "qlop.yaml", None)
        try:
            async with Restarts(settings, watch=site.is_watched).noted():
                daemon = Daemon(settings, act=not site.is_watched, watch=site.is_watched)
                site.exchange_daemon(daemon, self._task)
                await daemon.run()
        except BaseException as error:  # noqa: BLE001 - the process ends
            self.errors.append(error)
            is_frozen = BaseExceptionGroup("", [error]).subgroup(EndlessLoop) is not None
            self._starts_at_s = site.seconds + RESTART_S
            if is_frozen:
                self._starts_at_s = self.pinged_s + WATCHDOG_S + STEP_S
        finally:
            site.exchange_daemon(None, None)

    def kill(self) -> None:
        self._task.cancel()
        self.site.sleep_through(STEP_S)

    def run_for(self, seconds: float) -> None:
        end_s = self.site.seconds + seconds
        while self.site.seconds < end_s:
            if self._task.done() and self.site.seconds >= self._starts_at_s:
                self.start()
            elif not self._task.done() and self.site.seconds > self.pinged_s + WATCHDOG_S:
                self.kill()
                self.start()
            else:
                self.site.sleep_through(STEP_S)


@contextlib.contextmanager
def as_service(site: InheritedSite) -> Iterator[Service]:
    """Stop the daemon of the site, and start it as a service."""
    site.stop_daemon()
    service = Service(site)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(systemd, "notify", service.notify)
        service.start()
        yield service
