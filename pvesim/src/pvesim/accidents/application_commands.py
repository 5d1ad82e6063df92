"""Run the commands that change what a client sees of the applications in guests."""

from dataclasses import replace
from ipaddress import ip_interface

from pvesim.accidents import software_commands
from pvesim.cluster import Cluster
from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind
from pvesim.guests import connections, power
from pvesim.messages import ScriptError

HELP = """\
guest VMID reboot SECONDS                        a reboot from inside, without a task, takes so long
guest VMID slow-start SECONDS [UNIT]             after each boot, a service listens so much later
guest VMID certificate DAYS [LIFE [UNIT]]        a certificate ends in DAYS, after a life of LIFE days
guest VMID page TEXT [UNIT]                      the text of each web page of a service
guest VMID reports INTERFACE ADDRESS/PREFIX      the guest reports an address at which nobody reaches it
guest VMID floating ADDRESS/PREFIX               a floating address moves to the first card of this guest
vlan TAG | untagged drop | pass                  packets from outside the cluster to a VLAN are dropped
"""
VERBS = frozenset({"reboot", "slow-start", "certificate", "page", "reports", "floating"})

_DAY_S = 86_400.0
_LIFE_DAYS = 365.0


def command(world: World, guest: Guest, verb: str, words: list[str]) -> str:
    """Run ``guest VMID VERB …`` and return a message."""
    if verb == "reboot":
        return _reboot(world, guest, _seconds(words[0]))
    if verb == "reports":
        guest.reports[words[0]] = str(ip_interface(words[1]))
        return f"guest {guest.vmid} reports {words[1]} on {words[0]}"
    if verb == "floating":
        return _move_floating_address(world, guest, words[0])
    if verb == "certificate":
        return _certificate(world, guest, words)
    unit = software_commands.named_unit(world, guest, words[1:])
    if verb == "page":
        software_commands.install(world, guest, replace(unit, page=words[0]))
        return f"guest {guest.vmid}: {unit.name} has another page"
    software_commands.install(world, guest, replace(unit, start_s=_seconds(words[0])))
    return f"guest {guest.vmid}: {unit.name} listens {words[0]} s after a boot"


def vlan(cluster: Cluster, words: list[str]) -> str:
    """Run ``vlan TAG drop | pass``."""
    tag = words[0] if words[0] == connections.UNTAGGED else str(int(words[0]))
    dropped = cluster.world.dropped_vlans
    {"drop": dropped.add, "pass": dropped.discard}[words[1]](tag)
    return f"VLAN {tag} is {'cut off' if tag in dropped else 'reachable'}"


def _seconds(word: str) -> float:
    if not 0 <= (seconds := float(word)) < float("inf"):
        raise ValueError("write the seconds")
    return seconds


def _move_floating_address(world: World, guest: Guest, word: str) -> str:
    """Take an address from the guest that has it, and give it to this guest."""
    address = ip_interface(word)
    for other in world.guests.values():
        if other.floating == str(address.ip):
            other.floating = ""
            other.reports.pop("eth0", None)
    guest.floating, guest.reports["eth0"] = str(address.ip), str(address)
    return f"guest {guest.vmid} has the floating address {address}"


def _reboot(world: World, guest: Guest, boot_s: float) -> str:
    if not guest.is_running:
        raise ScriptError(f"guest {guest.vmid} is not running")
    if guest.kind is Kind.LXC:  # Its node starts a new process.
        power.kill(world, guest)
        power.launch(world, guest).booted_at = world.now + boot_s
    else:
        power.restart_system(world, guest, boot_s=boot_s)
    return f"guest {guest.vmid} reboots"


def _certificate(world: World, guest: Guest, words: list[str]) -> str:
    """Give the named service a certificate, or else all services of the guest."""
    days, life_days = float(words[0]), float(words[1]) if words[1:] else _LIFE_DAYS
    if not (abs(days) < 10_000 and 0 < life_days < 10_000):
        raise ValueError("write days below 10000")
    ends_at = world.stamp() + days * _DAY_S
    found = power.installed(world, guest).units
    if words[2:]:
        found = (software_commands.named_unit(world, guest, words[2:]),)
    validity = (ends_at - life_days * _DAY_S, ends_at)
    software_commands.install(world, guest, *(replace(one, certificate=validity) for one in found))
    return f"guest {guest.vmid}: the certificate ends in {days:g} days"
