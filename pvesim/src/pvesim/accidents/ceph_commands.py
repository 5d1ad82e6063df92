"""Run the commands that install Ceph, and that break it."""

from math import inf

from pvesim.cluster import Cluster
from pvesim.core.ceph_state import Ceph
from pvesim.messages import ScriptError

HELP = """\
ceph install [NODE…]                             a monitor, manager and OSD on these nodes, or all
ceph mon | mgr | osd NODE down | up              a daemon hangs, or works again
ceph set | unset FLAG                            a flag of all OSDs, such as noout
ceph mute | unmute CHECK                         a health check, such as OSD_DOWN
ceph min_size COPIES | recovery SECONDS          the copies that I/O needs; the time to recover
ceph hosts SUFFIX                                name the CRUSH hosts NODE-SUFFIX
"""


def command(cluster: Cluster, words: list[str]) -> str:
    """Run ``ceph …``."""
    nodes = cluster.world.nodes
    if words[0] == "install":
        new = Ceph(nodes=sorted({nodes[name].name for name in words[1:] or nodes}))
        new.min_size = min(new.min_size, len(new.nodes))
        for node in nodes.values():
            node.ceph = new if node.name in new.nodes else None
    elif ceph := next((node.ceph for node in nodes.values() if node.ceph), None):
        _change(ceph, words, cluster.now)
        ceph.epoch += 1
    else:
        raise ScriptError("Ceph is not installed. Run: ceph install")
    return f"ceph {' '.join(words)}"


def _change(ceph: Ceph, words: list[str], now: float) -> None:
    match words:
        case ["mon" | "mgr" | "osd" as kind, node, "down" | "up" as state] if node in ceph.nodes:
            start, end = ceph.outages.get((kind, node), (0.0, 0.0))
            if (state == "up") == (end == inf):
                ceph.outages[kind, node] = (start, now) if state == "up" else (now, inf)
        case ["set" | "mute" as verb, name]:
            (ceph.flags if verb == "set" else ceph.muted).add(name)
        case ["unset" | "unmute" as verb, name]:
            (ceph.flags if verb == "unset" else ceph.muted).discard(name)
        case ["min_size", copies]:
            ceph.min_size = int(copies)
        case ["hosts", suffix]:
            ceph.host_suffix = f"-{suffix}"
        case ["recovery", seconds]:
            ceph.recovery_s = float(seconds)
        case _:
            raise ScriptError(f"'ceph {' '.join(words)}' is unknown. See 'help'.")
