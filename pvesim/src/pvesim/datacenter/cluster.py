"""Answer API calls about the whole cluster: version, membership, log."""

from pvesim.core.call import Call, Handlers, constant
from pvesim.messages import ApiError
from pvesim.outside import Json

RELEASE = "9.1"
_REPOID = "80cf92a64bef6889"
_JOIN_API_VERSION = 1
"""The value of PVE 9 (``PVE/Cluster/Setup.pm``)."""


def version(call: Call) -> Json:
    """Answer ``GET /version`` and ``GET /nodes/{node}/version``."""
    number = call.world.nodes[call.node].version
    return {"version": number, "release": number.rpartition(".")[0], "repoid": _REPOID}


def cluster_status(call: Call) -> Json:
    """Answer ``GET /cluster/status``. A single node has no entry for a cluster."""
    world = call.world
    rows: list[Json] = []
    if len(world.nodes) > 1:
        rows.append(
            {
                "type": "cluster",
                "id": "cluster",
                "name": world.spec.name,
                "version": len(world.nodes),
                "nodes": len(world.nodes),
                "quorate": 1 if world.is_quorate() or world.has_stale_members else 0,
            }
        )
    rows += [
        {
            "type": "node",
            "id": f"node/{node.name}",
            "name": node.name,
            "nodeid": node.node_id if len(world.nodes) > 1 else 0,
            "ip": node.api_ip or node.ip,
            "online": 1 if world.is_online(node.name) or world.has_stale_members else 0,
            "local": 1 if node.name == call.contacted else 0,
            "level": "",
        }
        for node in world.nodes.values()
    ]
    return rows


def log(call: Call) -> Json:
    """Answer ``GET /cluster/log``. The newest lines are first."""
    world = call.world
    sees_all = call.may("/", "Sys.Syslog")
    rows: list[Json] = []
    for entry in reversed(world.log):
        if not sees_all and entry.user.partition("!")[0] != call.who.user:
            continue
        rows.append(
            {
                "uid": str(entry.uid),
                "id": f"{entry.uid}:{entry.node}",
                "time": int(entry.at + world.clock_offset_s),
                "node": entry.node,
                "pid": entry.pid,
                "user": entry.user,
                "tag": entry.tag,
                "pri": entry.priority,
                "msg": entry.text,
            }
        )
        if len(rows) >= call.number("max", 500):
            break
    return rows


def config_nodes(call: Call) -> Json:
    """Answer ``GET /cluster/config/nodes``."""
    world = call.world
    if len(world.nodes) == 1:
        return []
    votes = {one.name: one.votes for one in world.spec.nodes}
    return [
        {
            "node": node.name,
            "name": node.name,
            "nodeid": str(node.node_id),
            "quorum_votes": str(votes.get(node.name, 1)),
            "ring0_addr": node.ip,
        }
        for node in world.nodes.values()
    ]


def config_qdevice(call: Call) -> Json:
    """Answer ``GET /cluster/config/qdevice``. The node answers also if that machine is dead."""
    world = call.world
    if not world.spec.qdevice or world.qdevice_state in {"", "stopped"}:
        return {}
    if world.qdevice_state == "crashed":  # Its socket is left, and refuses the connection.
        raise ApiError(
            "Can't use an undefined value as a symbol reference at"
            " /usr/share/perl5/PVE/API2/ClusterConfig.pm line 720."
        )
    return {
        "Algorithm": "LMS" if len(world.nodes) % 2 else "Fifty-Fifty split",
        "Model": "Net",
        "QNetd host": "192.0.2.7:5403",
        "State": world.qdevice_state,
        "Tie-breaker": "Node with lowest node ID",
    }


def config_totem(call: Call) -> Json:
    """Answer ``GET /cluster/config/totem``."""
    world = call.world
    if len(world.nodes) == 1:
        return None
    return {
        "cluster_name": world.spec.name,
        "config_version": str(len(world.nodes) + world.corosync_edits),
        "interface": {"0": {"linknumber": "0"}},
        "ip_version": "ipv4-6",
        "link_mode": "passive",
        "secauth": "on",
        "version": "2",
    }


HANDLERS: Handlers = {
    "GET /version": version,
    "GET /nodes/{node}/version": version,
    "GET /cluster/status": cluster_status,
    "GET /cluster/log": log,
    "GET /cluster/config/apiversion": constant(_JOIN_API_VERSION),
    "GET /cluster/config/nodes": config_nodes,
    "GET /cluster/config/qdevice": config_qdevice,
    "GET /cluster/config/totem": config_totem,
}
