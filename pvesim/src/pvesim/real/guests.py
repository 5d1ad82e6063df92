"""Keep one machine running for each chosen VM that runs in the simulated cluster.

Containers always stay simulated.
"""

import base64
import contextlib
import shlex
import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Interface
from urllib.parse import unquote

from pvesim.core.engine import World
from pvesim.core.software import Software
from pvesim.core.state import Guest, Kind, Process, Run
from pvesim.guests import applications, files, option_rules, power
from pvesim.qemu import options as qemu_options
from pvesim.real import machine as machines
from pvesim.real.firewall import GuestFirewall
from pvesim.real.inside.channel import BYTES
from pvesim.real.inside.systemctl import REBOOT
from pvesim.real.machine import Machine
from pvesim.real.network import Card, Network
from pvesim.shell import packages

_SHUTDOWN_S = 3.0
"""Real seconds that services still get to stop when the simulated shutdown has ended."""
_MOMENT_S = 0.02
"""A program that takes less time has ended at the first ``exec-status``."""


@dataclass(slots=True, kw_only=True)
class _System:
    """One boot of a guest, as its agent uses it (``RealSystem``)."""

    machine: Machine
    firewall: GuestFirewall
    run: Run
    booted_at: float
    cards: Sequence[Card]
    links: object = None
    """The state of the guest for which its cards were last connected."""
    shutdown: socket.socket | None = None
    programs: dict[int, socket.socket] = field(default_factory=dict)

    def start(self, pid: int, words: Sequence[str], stdin: bytes) -> bool:
        with contextlib.suppress(OSError):
            if self.machine.ask("find", words[0]):
                self.programs[pid] = self.machine.send("run", words, stdin.decode(BYTES))
                self.run.processes[pid] = Process(out=b"", err=b"", status=0, until=float("inf"))
        return pid in self.programs

    def collect(self, pid: int) -> None:
        if pid in self.programs and machines.has_answer(self.programs[pid], within_s=_MOMENT_S):
            done = machines.result_of(self.programs.pop(pid))
            self.run.processes[pid] = Process(
                out=done.out, err=done.err, status=done.status, until=0
            )

    def read(self, path: str) -> bytes:
        return str(self.machine.ask("read", path)).encode(BYTES)

    def write(self, path: str, content: bytes) -> None:
        self.machine.ask("write", path, content.decode(BYTES))

    def close(self) -> None:
        for connection in filter(None, (self.shutdown, *self.programs.values())):
            connection.close()


class RealGuests:
    """The machines of a cluster's VMs. The server of the cluster calls ``update``."""

    def __init__(
        self, world: World, network: Network, chosen: Callable[[Guest], bool] = lambda _: True
    ) -> None:
        self._world = world
        self._network = network
        self._chosen = chosen
        self._systems: dict[int, _System] = {}
        self._disks: dict[int, str] = {}
        world.real = self

    def machine(self, name: str) -> Machine | None:
        """Return the machine of the running guest with this name."""
        for vmid, system in list(self._systems.items()):
            if system.machine.name == name and self._is_current(vmid, system):
                return system.machine
        return None

    def system(self, guest: Guest) -> _System | None:
        """Return the operating system of a guest, if it is a real one."""
        known = self._systems.get(guest.vmid)
        if known is None or not self._is_current(guest.vmid, known):
            self.update()
        return self._systems.get(guest.vmid)

    def write_firewall_logs(self) -> None:
        """Add the connections that the machines have noted to the logs of their nodes."""
        for vmid, system in self._systems.items():
            if self._is_current(vmid, system):
                with contextlib.suppress(OSError):
                    system.firewall.write_log(self._world, self._world.guests[vmid])

    def saved(self, software: Software) -> Software:
        """Return the software with a copy of its files."""
        return replace(software, disk=self._network.disks.create(software.disk))

    def update(self) -> None:
        """Start, stop and connect machines, so that they match their guests."""
        world = self._world
        if world.viewer:  # An isolated node has only a copy of the guests.
            return
        for vmid, system in list(self._systems.items()):
            if not self._is_current(vmid, system) or system.machine.exit_status is not None:
                self._end(vmid, system)
        for guest in list(world.guests.values()):
            run = guest.run
            if run is None or world.now < run.booted_at or guest.kind is not Kind.QEMU:
                continue
            if guest.vmid not in self._systems and self._chosen(guest):
                self._boot(guest, run)
            if guest.vmid in self._systems:
                self._follow(guest, self._systems[guest.vmid])

    def close(self) -> None:
        """Close the connections to all machines. Call this after the server has stopped."""
        self._world.real = None
        while self._systems:
            self._systems.popitem()[1].close()

    def _is_current(self, vmid: int, system: _System) -> bool:
        guest = self._world.guests.get(vmid)
        is_same_process = guest is not None and guest.run is system.run
        return is_same_process and system.booted_at == system.run.booted_at

    def _end(self, vmid: int, system: _System) -> None:
        world = self._world
        if self._is_current(vmid, system) and system.machine.exit_status == REBOOT:
            power.restart_system(world, world.guests[vmid], boot_s=world.spec.timing.boot_s)
        elif self._is_current(vmid, system):
            power.kill(world, world.guests[vmid])
        elif shutdown := _shutdown(system):
            machines.has_answer(shutdown, within_s=_SHUTDOWN_S)
        self._network.power_off(system.machine)
        self._systems.pop(vmid).close()

    def _boot(self, guest: Guest, run: Run) -> None:
        volume = power.root_volume(self._world, guest)
        if volume is None or volume.software.is_imported:
            return
        script = "" if volume.software.disk else _files_script(volume.software)
        if volume.software.disk != self._disks.get(guest.vmid):  # New, restored or rolled back.
            volume.software = self.saved(volume.software)
            self._disks[guest.vmid] = volume.software.disk
        if keys := unquote(run.booted_with.get("sshkeys", "")):
            script += machines.account_script(run.booted_with.get("ciuser", "debian"), keys)
        cards = [
            _card(self._world, guest, name, f"{ip}/{prefix}")
            for name, ip, prefix in applications.addresses(guest)
            if ip
        ]
        name = files.hostname(self._world, guest)
        machine = self._network.boot(name, volume.software.disk, cards, script)
        self._systems[guest.vmid] = _System(
            machine=machine,
            firewall=GuestFirewall(machine),
            run=run,
            booted_at=run.booted_at,
            cards=cards,
        )

    def _follow(self, guest: Guest, system: _System) -> None:
        """Apply changes of a running guest. A paused or hanging guest is disconnected."""
        _shutdown(system)
        keys = [f"net{card.name[3:]}" for card in system.cards]
        works = not (system.run.paused or system.run.hung)
        links = (works, guest.node, [guest.config.get(key) for key in keys])
        if links != system.links:
            cards = [
                _card(self._world, guest, card.name, str(card.address))
                for key, card in zip(keys, system.cards, strict=True)
                if works and key in guest.config and not applications.is_unplugged(guest, key)
            ]
            if system.links is not None or cards != system.cards:
                self._network.connect(system.machine, cards)
            system.links = links
        with contextlib.suppress(OSError):  # The machine may just have ended.
            system.firewall.update(self._world, guest)


def _shutdown(system: _System) -> socket.socket | None:
    """Stop the services of a guest that shuts down. Return the connection for the answer."""
    if system.run.shuts_down and system.shutdown is None:
        with contextlib.suppress(OSError):
            system.shutdown = system.machine.send("shut down")
    return system.shutdown


def _card(world: World, guest: Guest, name: str, address: str) -> Card:
    number = name[3:]
    options = qemu_options.parse_net(guest.config[f"net{number}"])
    bridge = options.get("bridge", "")
    is_isolated = bridge in world.nodes[guest.node].isolated
    return Card(
        port=f"tap{guest.vmid}i{number}",
        name=name,
        address=IPv4Interface(address),
        gateway=option_rules.ipconfig(guest, number, booted=True).get("gw", ""),
        mac=options.get("macaddr", ""),
        isolated_bridge=f"{guest.node}/{bridge}" if is_isolated else "",
    )


def _files_script(software: Software) -> str:
    """Return a shell script that creates the simulated files of a disk, such as a template's."""
    lines = []
    for path, content in software.files.items():
        mode = 755 if content.startswith(b"#!") else 644
        write = (
            f"echo {base64.b64encode(content).decode()} | base64 -d | install -Dm{mode} /dev/stdin"
        )
        lines.append(f"{'mkdir -p' if path.endswith('/') else write} {shlex.quote(path)}\n")
    if software.has_cloud_init:
        lines += [f"apt-get install {name}\n" for name in packages.installed(software)]
    enabled = shlex.join(
        unit.name
        for unit in software.units
        if f"/etc/systemd/system/{unit.name}" in software.files
    )
    return "".join(lines) + (f"systemctl enable {enabled}\n" if enabled else "")
