"""The inherited site, on which qlop's name server, git server, mail relay and backup server are guests."""

import contextlib
import shutil
from collections.abc import Iterator
from dataclasses import astuple, dataclass, replace
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message
from qlop.reporting.telemetry import machine
from tests.inherited.site import adopted, part
from tests.laws.bugs.service import Service, as_service
from tests.laws.needed_guests import network
from tests.laws.untidy.drawing import name_of
from tests.laws.untidy.site import UntidySite
from tests.laws.untidy.witness import LOOK_S

NODE = "pve1"
"""qlop talks to this node while it answers."""
OTHER_NODE = "pve2"


@dataclass(frozen=True, kw_only=True)
class Servers:
    """The names of the four guests."""

    dns: str
    git: str
    mail: str
    backup: str


VMS = Servers(dns="dc1", git="intranet", mail="mail", backup="erp-app")
CONTAINERS = Servers(dns="dns", git="wiki", mail="helpdesk", backup="unifi")


class NeedySite(UntidySite):
    """A server answers while its guest works. Git and mail also need the name server."""

    service: Service

    def __init__(self, cluster: Cluster, root: Path) -> None:
        super().__init__(cluster, root)
        self.servers: Servers | None = None

    def works(self, *names: str) -> bool:
        return all(map(self.witness.working, names))

    def depend_on(self, servers: Servers) -> None:
        self.servers = servers
        self._follow_guests()

    async def receive(self, destination: Destination, message: Message) -> str:
        self.cluster.advance(self.now().timestamp())
        if self.servers and not self.works(self.servers.mail, self.servers.dns):
            self.note(f"REFUSED {message.title}")
            return "the mail relay does not answer"
        return await super().receive(destination, message)

    def do(self, accident: str, wait_s: float = 0) -> None:
        self.note(f"ACCIDENT {accident}")
        super().do(accident, wait_s)

    def paste(self, script: str, introduction: str) -> None:
        super().paste(script, f"Run on {OTHER_NODE}, unless this names a node: {introduction}")

    def cut_power(self, seconds: float, *, stays_off: str = "") -> None:
        """Turn off all nodes and qlop's machine, whose disk keeps what it has at this moment."""
        for node in self.world.nodes:
            commands.do(self.cluster, f"node {node} down", self.now().timestamp())
        self.note("ACCIDENT power cut")
        state, disk = self.root / "state", self.root / "disk"
        shutil.copytree(state, disk, ignore=shutil.ignore_patterns("*.sock"))
        self.service.kill()
        self.service.errors.clear()  # It has the kill.
        shutil.rmtree(state)
        disk.rename(state)
        self.sleep_through(seconds)

        # qlop's machine boots faster than a node.
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(machine, "boot_id", lambda: "after the power cut")
            self.service.start()
        self.service.run_for(60)
        for node in self.world.nodes:
            if node != stays_off:
                self.do(f"node {node} up")

    def _follow_guests(self) -> None:
        self.world.schedule(LOOK_S, self._follow_guests)
        repository, hidden = self.root / "cluster.git", self.root / "unreachable.git"
        if not self.works(self.servers.git, self.servers.dns):
            repository, hidden = hidden, repository
        if hidden.exists():
            hidden.rename(repository)
        server = self.world.storages["pbs"].server
        if server.is_active:
            server.inactive_since = self.world.now
        server.is_down = not self.works(self.servers.backup)


@contextlib.contextmanager
def needing(
    root: Path, servers: Servers, *, alone: str = "", on_boot: bool = True
) -> Iterator[NeedySite]:
    """Yield the site with these four adopted guests, and the daemon as a service.

    All are on ``NODE``, or only the guest ``alone``.
    """
    with adopted(root, spec=_spec(servers, alone, on_boot=on_boot), kind=NeedySite) as site:
        site.stop_daemon()
        settings = root / "qlop.yaml"
        settings.write_text(settings.read_text().replace("interval: 1h", "interval: 2m"))
        site.depend_on(servers)
        with network.by_name(site, lambda: site.works(servers.dns)), as_service(site) as service:
            site.service = service
            service.run_for(60)
            site.forget_messages()
            site.transcript.clear()
            try:
                yield site
            finally:
                site.stop_daemon()


def _spec(servers: Servers, alone: str, *, on_boot: bool) -> ClusterSpec:
    """The backup server has the backups of the other three. Its own are on the NAS."""
    spec = part(*astuple(servers))
    guests = []
    for guest in spec.guests:
        node = NODE if alone in {"", name_of(guest)} else OTHER_NODE
        config = {**guest.config, "onboot": str(int(on_boot))}
        guests.append(replace(guest, node=node, config=config))
    vmids = {name_of(guest): str(guest.vmid) for guest in guests}
    nightly = spec.backup_jobs["backup-nightly"]
    jobs = {
        "backup-server": {**nightly, "vmid": vmids.pop(servers.backup)},
        "backup-nightly": {**nightly, "storage": "pbs", "vmid": ",".join(vmids.values())},
    }
    storages = (*spec.storages, cluster_spec.PBS)
    return replace(spec, guests=tuple(guests), storages=storages, backup_jobs=jobs)
