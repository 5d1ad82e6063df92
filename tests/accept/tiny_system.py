"""Simulate the programs in ``accept/tiny``. Their values are on the simulated volumes."""

import json
import uuid
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from urllib.parse import urlsplit

from accept.tiny import build
from pvesim.cluster import Cluster
from pvesim.cluster_spec import MirrorFileSpec
from pvesim.core.software import Os, Software, Unit, UnitState
from pvesim.core.state import Guest, Kind, Run, Volume
from pvesim.firewall import incoming
from pvesim.guests import applications, drives, power, units
from pvesim.shell import effects
from pvesim.shell.session import Session, Streams
from pvesim.storage import volumes

_PROGRAM, _VALUE = "/bin/tiny", "/value"
_WEB = Unit(name="httpd.service", ports=(80,))
_KERNEL_KIB = 40_000


@dataclass
class _Boot:
    """What a guest has only until its next boot."""

    run: Run
    at: float
    settings: dict[str, str]
    address: IPv4Interface | None
    value: str = ""
    id: str = field(default_factory=lambda: str(uuid.uuid4()))


class TinySystems:
    """The tiny guests of a cluster. ``folder`` gets the placeholders for ``--tiny``."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self._world = cluster.world
        self._boots: dict[int, _Boot] = {}
        disk = MirrorFileSpec(url="https://tiny.test/tiny.raw", text="tiny".ljust(1 << 20))
        cluster.mirror.publish(disk, Software(os=Os.AGENT, mounts=(), files={_PROGRAM: b""}))
        folder.mkdir()
        (folder / build.DISK).write_text(disk.text)
        (folder / build.ARCHIVE).write_text("tiny")

    def notice_boots(self) -> None:
        """Let each new boot read its settings."""
        for vmid, guest in self._world.guests.items():
            run, old = guest.run, self._boots.get(vmid)
            if run and not (old and old.run is run and old.at == run.booted_at):
                self._boots[vmid] = _Boot(run, run.booted_at, dict(run.devices), _address(guest))

    def program(self, session: Session, words: list[str], streams: Streams) -> int:
        """Run ``/bin/tiny``."""
        self.notice_boots()
        match words:
            case _ if not self._is_tiny(session.guest):
                return 127
            case ["used", *addresses]:
                session.seconds += 3
                used = [one for one in addresses if self._neighbour(session.guest, one)]
                streams.write("".join(f"{one}\n" for one in used))
            case ["join", address]:
                self._boots[session.guest.vmid].address = IPv4Interface(address)
            case ["get", url]:
                answer = self._get(session.guest, url)
                session.seconds += 0 if answer else 3
                streams.write(answer or "silent\n")
            case _:
                return 64
        return 0

    def _is_tiny(self, guest: Guest) -> bool:
        return guest.kind is Kind.LXC or _PROGRAM in power.installed(self._world, guest).files

    def _segment(self, guest: Guest) -> object:
        """Return a value that is equal for guests which get each other's broadcasts."""
        card = drives.parse(guest.run.devices.get("net0", ""), "model")
        if "bridge" not in card or card.get("link_down") == "1":
            return guest.vmid
        is_closed = card["bridge"] in self._world.nodes[guest.node].isolated
        return card["bridge"], card.get("tag"), is_closed and guest.node

    def _neighbour(self, source: Guest, address: str) -> Guest | None:
        for guest in self._world.guests.values():
            if guest is not source and guest.run and guest.run.booted_at <= self._world.now:
                own = self._boots[guest.vmid].address
                if (
                    own
                    and str(own.ip) == address
                    and self._segment(guest) == self._segment(source)
                ):
                    return guest
        return None

    def _get(self, source: Guest, text: str) -> str:
        url, own = urlsplit(text), self._boots[source.vmid].address
        guest = self._neighbour(source, url.hostname)
        if not (guest and own and IPv4Address(url.hostname) in own.network):
            return ""
        served = applications.serves(self._world, guest, url.port)
        answers = (
            self._is_tiny(guest)
            and url.port in {80, 81}
            and url.path == "/cgi-bin/state"
            and served == applications.Served(status=200)
            and incoming.connect(self._world, guest, str(own.ip), url.hostname, url.port)
        )
        return self._serve(guest, url.query) if answers else ""

    def _serve(self, guest: Guest, query: str) -> str:
        boot, session = self._boots[guest.vmid], Session(world=self._world, guest=guest, pid=1)
        system, data = power.root_volume(self._world, guest), self._data_disk(guest)
        if query.startswith("write="):
            boot.value = query.removeprefix("write=")
            for disk in filter(None, (system, data)):
                files = {**disk.software.files, _VALUE: boot.value.encode()}
                disk.software = replace(disk.software, files=files)
        elif query == "fail":
            units.install(self._world, guest, _WEB)
            session.later(lambda: session.set_unit(_WEB.name, UnitState.FAILED), after_s=1)
        elif query == "crash":
            effects.power_off(session)
        state = {
            "system": volumes.software_on(system).files.get(_VALUE, b"").decode(),
            "data": volumes.software_on(data).files.get(_VALUE, b"").decode(),
            "memory": boot.value,
            "boot": boot.id,
            "data_kib": data.size_bytes // 1024 if data else 0,
            "memory_kib": 1024 * int(boot.settings["memory"]) - _KERNEL_KIB,
            "search": boot.settings.get("searchdomain", "") if guest.kind is Kind.LXC else "",
        }
        return json.dumps(state)

    def _data_disk(self, guest: Guest) -> Volume | None:
        for key, text in guest.config.items():
            if key == "scsi1" or (drives.is_mount(key) and "mp=/data" in text.split(",")):
                return volumes.find(self._world, drives.parse(text)["file"], guest.node)
        return None


def _address(guest: Guest) -> IPv4Interface | None:
    """Return the fixed address that PVE gives a guest. A VM needs a cloud-init drive for it."""
    devices = guest.run.devices
    has_drive = any("-cloudinit" in text for text in devices.values())
    text = drives.parse(devices.get("ipconfig0" if has_drive else "net0", "")).get("ip", "")
    return IPv4Interface(text) if "/" in text else None
