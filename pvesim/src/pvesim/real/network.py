"""Connect machines in a closed network. No packet can leave it.

Each subnet is a bridge. The network namespace that has the bridges routes between all of them.
"""

import contextlib
import ctypes
import itertools
import os
import socket
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import IPv4Interface
from pathlib import Path

from pvesim.messages import PvesimError
from pvesim.real import host
from pvesim.real.disks import Disks
from pvesim.real.machine import Machine

ADDRESS = "10.10.10.10"
_CONNECT_S = 5.0
_NETWORK_NAMESPACE = 0x40000000


@dataclass(frozen=True, slots=True, kw_only=True)
class Card:
    """A network card. Without ``gateway``, the first address of the subnet is the router."""

    port: str
    """The name of the cable's other end, on the bridge."""
    address: IPv4Interface
    name: str = "eth0"
    gateway: str = ""
    mac: str = ""
    isolated_bridge: str = ""
    """The name of a bridge without a router. Empty: the card is on the bridge of its subnet."""

    @property
    def router(self) -> str:
        """Return the address of the router."""
        return self.gateway or str(next(iter(self.address.network.hosts())))


class Network:
    """The router and the machines. Programs on the router have the source ``address``."""

    def __init__(self, address: str = ADDRESS) -> None:
        host.check()
        self.address = address
        self.disks = disks = Disks()
        self._bridges: dict[str, str] = {}
        self._cards: dict[Machine, Sequence[Card]] = {}
        self._numbers = itertools.count(1)
        self._lock = threading.RLock()
        _ip(disks.pid, ["link set lo up", f"address add {address}/32 dev lo"])
        host.run("nsenter", f"--target={disks.pid}", "--net", "sysctl", "net.ipv4.ip_forward=1")

    def dial(self, target: tuple[str, int], *, source: Machine | None = None) -> socket.socket:
        """Open a TCP connection from a machine, by default from the router. Any thread may call."""

        def inside() -> socket.socket:
            _enter(f"/proc/{(source or self.disks).pid}/ns/net")
            return socket.create_connection(target, _CONNECT_S)

        with ThreadPoolExecutor(1) as thread:
            connection = thread.submit(inside).result()
        connection.settimeout(None)
        return connection

    def add_machine(self, name: str, address: str) -> Machine:
        """Boot a machine that is not a guest, with an address such as ``10.10.60.5/24``."""
        card = Card(port=f"machine{next(self._numbers)}", address=IPv4Interface(address))
        machine = self.boot(name, self.disks.create(), [card])
        machine.sh("true")
        return machine

    def boot(self, name: str, disk: str, cards: Sequence[Card], script: str = "") -> Machine:
        """Start a machine. It runs ``script``, and then its services, in the background."""
        machine = Machine(name, self.disks, disk)
        outside, inside = [], ["link set lo up"]
        with self._lock:
            self._cards[machine] = cards
            for card in cards:
                mac = f"address {card.mac}" if card.mac else ""
                peer = f"peer name {card.name} {mac} netns {machine.pid}"
                outside += [f"link add {card.port} type veth {peer}"]
                inside += [f"address add {card.address} dev {card.name}"]
                inside += [f"link set {card.name} up"]
            for card in sorted(cards, key=lambda card: not card.gateway)[:1]:
                if card.router != str(card.address.ip):
                    inside.append(f"route add default via {card.router} dev {card.name} onlink")
            _ip(self.disks.pid, outside)
            _ip(machine.pid, inside)
            self.connect(machine, cards)
        machine.send("boot", script.encode().decode("latin-1")).close()
        return machine

    def connect(self, machine: Machine, cards: Sequence[Card]) -> None:
        """Connect these cards of a machine to their bridges, and disconnect the others."""
        wanted = {card.port: card for card in cards}
        with self._lock:
            commands = []
            for port in [card.port for card in self._cards[machine]]:
                if port in wanted:
                    bridge = self._bridge(wanted[port])
                    commands += [f"link set {port} master {bridge} up"]
                    commands += [f"neigh flush to {wanted[port].address.ip} dev {bridge}"]
                else:
                    commands += [f"link set {port} down"]
            _ip(self.disks.pid, commands)

    def power_off(self, machine: Machine) -> None:
        """End a machine as a power cut does: nobody is told that its connections have ended."""
        with self._lock:
            for card in self._cards.pop(machine):
                with contextlib.suppress(PvesimError):  # The machine has ended by itself.
                    _ip(self.disks.pid, [f"link delete {card.port}"])
        machine.kill()

    def close(self) -> None:
        """End all machines, and free their disks."""
        while self._cards:
            self._cards.popitem()[0].kill()
        self.disks.close()

    def _bridge(self, card: Card) -> str:
        subnet = card.address.network
        key = card.isolated_bridge or str(subnet)
        if key not in self._bridges:
            number = len(self._bridges)
            name = self._bridges[key] = f"br{number}"
            # Without a fixed MAC address, a bridge changes it when a machine comes or goes.
            mac = f"02:00:00:00:{number.to_bytes(2).hex(':')}"
            arp = "off" if card.isolated_bridge else "on"
            commands = [f"link add {name} address {mac} arp {arp} up type bridge mcast_snooping 0"]
            if not card.isolated_bridge:
                commands += [f"address add {card.router}/32 dev {name}"]
                commands += [f"route add {subnet} dev {name} src {self.address}"]
            _ip(self.disks.pid, commands)
        return self._bridges[key]


@contextlib.contextmanager
def closed_network(address: str = ADDRESS) -> Iterator[Network]:
    """Move this thread to the router of a new network while the block runs.

    Threads and programs that it starts are there too. Sockets that are open stay where they are.

    Raises:
        PvesimError: this machine or this user can't run real guests.
    """
    with (
        Path("/proc/thread-self/ns/net").open("rb") as before,
        contextlib.closing(Network(address)) as network,
    ):
        _enter(f"/proc/{network.disks.pid}/ns/net")
        try:
            yield network
        finally:
            # A user namespace may not return to the host's network. The thread then keeps loopback.
            with contextlib.suppress(PermissionError):
                _enter(f"/proc/self/fd/{before.fileno()}")


def _enter(namespace: str) -> None:
    """Move this thread into a network namespace."""
    with Path(namespace).open("rb") as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), _NETWORK_NAMESPACE) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), namespace)


def _ip(pid: int, commands: Sequence[str]) -> None:
    """Run commands of ``ip`` in the network namespace of a process."""
    host.run("nsenter", f"--target={pid}", "--net", "ip", "-batch", "-", stdin="\n".join(commands))
