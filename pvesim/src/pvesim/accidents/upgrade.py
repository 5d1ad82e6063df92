"""Upgrade PVE on a node. ``ha.groups`` converts the HA groups after the last node."""

import re
from dataclasses import replace

from pvesim.cluster_spec import NodeSpec
from pvesim.core.engine import World
from pvesim.ha import groups
from pvesim.messages import ScriptError

NEWEST = NodeSpec(name="").version


def upgrade(world: World, node: str, version: str = NEWEST) -> None:
    """Install a newer version on a running node. This does not reboot it.

    Raises:
        ScriptError: the node is down, or the version is invalid or older than that of the node.
    """
    host = world.nodes[node]
    if not host.up:
        raise ScriptError(f"node {node} is down. First write: node {node} up")
    is_valid = re.fullmatch(r"[89]\.[0-9]+\.[0-9]+", version)
    if not is_valid or host.release > tuple(map(int, version.split("."))):
        raise ScriptError(f"'{version}' is not a version of PVE 8 or 9 from {host.version} on")
    host.version = version
    nodes = (
        replace(one, version=version) if one.name == node else one for one in world.spec.nodes
    )
    world.spec = replace(world.spec, nodes=tuple(nodes))
    if not world.ha.ticking:  # Without resources, no manager is simulated.
        groups.convert(world)
