"""Run the daemon with two real web servers behind a real balancer."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from qlop.model.action.verb import Verb
from qlop.model.history.records import Finished, Intended, Outcome
from tests.e2e.served import Daemon, run_daemon, wait_until
from tests.features.balancer.machines import RealBalancer
from tests.real_guests.real_site import RealSite, real_site, vm
from tests.time_limits import TIMEOUT_S

ADDRESS = "10.10.20.21"
BALANCER = f"""\
---
apiVersion: qlop/v1
kind: LoadBalancer
metadata: {{name: lb}}
spec:
  guest:
    source: {{clone: {{template: debian-12-cloud, storage: nas}}}}
    memory: 512MiB
    cloudInit: {{user: admin}}
    networks: [{{bridge: vmbr0, address: {ADDRESS}/24, gateway: 10.10.20.1}}]
"""
_UNIT = "[Service]\nExecStart=/usr/bin/python3 -m http.server -d /srv 8080\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class PublishedSite:
    """The running site."""

    real: RealSite
    daemon: Daemon

    @property
    def balancer(self) -> RealBalancer:
        """Return the guest of the balancer."""
        return RealBalancer(self.real.guest("lb"))

    def changes(self) -> list[tuple[str, float]]:
        """Return the reason of each change of servers, and the seconds until it was confirmed."""
        records = self.real.site.records()
        ends = {
            (one.action, one.attempt): one.at
            for one in records
            if isinstance(one, Finished) and one.outcome is Outcome.SUCCEEDED
        }
        return [
            (one.reason, (end - one.at).total_seconds())
            for one in records
            if isinstance(one, Intended) and one.verb is Verb.SET_SERVERS
            if (end := ends.get((one.action, one.attempt)))
        ]

    def roll_out(self, version: int) -> list[tuple[str, float]]:
        """Restart both web servers with a new page, and return the changes of servers."""
        before = len(self.changes())
        _declare(self.real, f"[{{path: /srv/index.html, content: v{version}, reload: app}}]")
        wait_until(lambda: "web-2 joins" in str(self.changes()[before:]), why=self.daemon.log)
        return self.changes()[before:]


@contextlib.contextmanager
def published_site(home: Path) -> Iterator[PublishedSite]:
    """Create the guests, and wait until both web servers have joined."""
    with real_site(home) as real:
        _declare(real, "[]")
        with run_daemon(real.site) as daemon:
            for web in map(real.guest, ("web-1", "web-2")):
                web.write("/etc/systemd/system/app.service", _UNIT)
                web.sh("systemctl start app")
            site = PublishedSite(real=real, daemon=daemon)
            wait_until(
                lambda: str(site.changes()).count("joins") == 2,
                within_s=2 * TIMEOUT_S,
                why=daemon.log,
            )
            wait_until(daemon.is_converged, why=daemon.log)
            yield site


def _declare(real: RealSite, files: str) -> None:
    web = vm(
        "web",
        "10.10.20.1{index}/24",
        replicas="2",
        cloudInit="{user: admin}",
        health="[{http: {port: 8080}, interval: 1s, timeout: 1s}]",
        publish="{port: 8080}",
        files=files,
    )
    real.site.declare(web, BALANCER)
