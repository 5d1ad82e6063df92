"""Apply the simulated firewall to a real guest, with nftables in its own network namespace."""

import re
from collections.abc import Iterator
from copy import deepcopy

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.firewall import incoming
from pvesim.guests import drives
from pvesim.real.machine import Machine, result_of

_TABLE = "ip pvesim"
_CONNECTION = "ip saddr . ip daddr . meta l4proto . th dport"
_LOGGED = re.compile(r"([\d.]+) \. ([\d.]+) \. (6|17) \. (\d+)")


class GuestFirewall:
    """The rules that one machine has loaded."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._source: object = None
        self._rules: list[str] = []

    def update(self, world: World, guest: Guest) -> None:
        """Load the rules of the guest, if they have changed."""
        if not self._rules and f"guest/{guest.vmid}" not in world.firewall:
            return
        source = (world.firewall, world.rules, guest.config)
        if source == self._source:
            return
        if (rules := [*_rules(world, guest)]) != self._rules:
            lines = (
                f"add table {_TABLE}",
                f"add set {_TABLE} logged {{ type ipv4_addr . ipv4_addr . inet_proto . inet_service; flags dynamic; }}",
                f"add chain {_TABLE} incoming {{ type filter hook prerouting priority mangle; }}",
                f"flush chain {_TABLE} incoming",
                *(
                    f"add rule {_TABLE} incoming {rule}"
                    for rule in ("ct state established,related accept", *rules)
                ),
            )
            # A slow boot must not block the server of the cluster.
            done = result_of(
                self._machine.send("run at once", ["nft", "-f", "-"], "\n".join(lines))
            )
            assert not done.err, f"nftables refuses the rules of {guest.vmid}: {done.err!r}"
            self._rules = rules
        self._source = deepcopy(source)

    def write_log(self, world: World, guest: Guest) -> None:
        """Add one line to the node's log for each client and port since the last call."""
        if self._rules:
            listed = self._machine.sh(
                f"nft -n list set {_TABLE} logged; nft flush set {_TABLE} logged"
            )
            for source, target, number, port in _LOGGED.findall(listed):
                incoming.connect(
                    world,
                    guest,
                    source,
                    target,
                    int(port),
                    protocol="tcp" if number == "6" else "udp",
                )


def _rules(world: World, guest: Guest) -> Iterator[str]:
    for card in drives.numbered(guest.config, "net"):
        for rule in incoming.filters(world, guest, card):
            if not rule.sources:
                continue
            match = f"iifname eth{card[3:]} ip saddr {{ {', '.join(map(str, rule.sources))} }}"
            match += "".join(f" ip saddr != {network}" for network in rule.excluded)
            if rule.protocol:
                match += f" meta l4proto {rule.protocol}"
            if rule.ports:
                ports = ("-".join(map(str, dict.fromkeys(pair))) for pair in rule.ports)
                match += f" th dport {{ {', '.join(ports)} }}"
            if rule.logged_as:
                yield f"{match} add @logged {{ {_CONNECTION} }}"
            yield f"{match} {'accept' if rule.accepts else 'drop'}"
