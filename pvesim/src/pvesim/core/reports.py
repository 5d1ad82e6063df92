"""Tell what is left of the last report of a node."""

from pvesim.core.engine import World

STALE_S = 300.0
"""After this time the published status of a node is no longer used."""


def listed_uptime(world: World, name: str) -> int:
    """Return the uptime that a node published last (``extract_node_stats``). 0: it is too old."""
    node, pushed_at = world.nodes[name], world.pushed_at[name]
    if world.now - pushed_at > STALE_S:
        return 0
    return int(pushed_at - node.boot_at) if pushed_at >= node.boot_at else node.earlier_uptime_s
