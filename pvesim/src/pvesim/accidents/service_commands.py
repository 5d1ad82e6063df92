"""Run the commands that stop and start the services of the nodes, and the QDevice."""

from pvesim.accidents import isolation
from pvesim.cluster import Cluster
from pvesim.core.engine import World
from pvesim.messages import ScriptError
from pvesim.nodes import services

HELP = """\
service NODE UNIT down | up                      stop or start a service, such as pvescheduler
crm down | hang | up                             stop, block or restart pve-ha-crm on all nodes
qdevice down | up | remove                       stop, start or remove the QDevice of the cluster
qdevice stop | crash                             end corosync-qdevice on all nodes, until `up`
"""

_LINKS = frozenset({"corosync", "pve-cluster"})


def service(cluster: Cluster, words: list[str]) -> str:
    """Run ``service …``."""
    name, unit, state = words
    world = cluster.world
    installed = sorted({*services.UNITS} - services.NOT_INSTALLED)
    if name not in world.nodes:
        raise ScriptError(f"unknown node '{name}'. Nodes: {', '.join(world.nodes)}")
    if unit not in installed:
        raise ScriptError(f"unknown service '{unit}'. Services: {', '.join(installed)}")
    switch(world, name, unit, is_up={"up": True, "down": False}[state])
    return f"node {name}: {unit} {state}"


def switch(world: World, name: str, unit: str, *, is_up: bool) -> None:
    """Start or stop a service."""
    node = world.nodes[name]
    if unit == "pvedaemon":
        node.daemon_up = is_up
    elif unit == "pveproxy":
        node.proxy_up = is_up
    elif unit == "pvestatd":
        node.statd_up = is_up
    elif unit == "pve-ha-lrm":
        (world.ha.stopped_lrms.discard if is_up else world.ha.stopped_lrms.add)(name)
    elif not is_up:
        node.stopped_units.add(unit)
        if unit in _LINKS and len(world.nodes) > 1:
            isolation.isolate(world, name)
    elif unit in node.stopped_units:
        node.stopped_units.remove(unit)
        if unit in _LINKS and not _LINKS & node.stopped_units:
            isolation.rejoin(world, name)
        if unit == "pvescheduler":
            node.scheduler_at = world.now


def crm(cluster: Cluster, words: list[str]) -> str:
    """Run ``crm …``."""
    world = cluster.world
    is_up = {"down": False, "hang": True, "up": True}[words[0]]
    world.ha.is_crm_stopped = words[0] == "hang"
    for name in world.nodes:
        switch(world, name, "pve-ha-crm", is_up=is_up)
    return f"the HA manager is {'blocked' if world.ha.is_crm_stopped else words[0]}"


def qdevice(cluster: Cluster, words: list[str]) -> str:
    """Run ``qdevice …``."""
    world = cluster.world
    if not world.spec.qdevice:
        raise ScriptError("the cluster has no QDevice. Write 'qdevice: true' in its description.")
    states = {
        "up": "Connected",
        "down": "Connect failed",
        "stop": "stopped",
        "crash": "crashed",
        "remove": "",
    }
    state = states[words[0]]
    if bool(state) != bool(world.qdevice_state):
        world.corosync_edits += 1
    world.qdevice_state = state
    return f"QDevice: {words[0]}"
