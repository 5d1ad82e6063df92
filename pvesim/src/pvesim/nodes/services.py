"""List the services of a node, as ``PVE/API2/Services.pm`` does."""

from pvesim.core.call import Call, Handlers
from pvesim.core.engine import World
from pvesim.outside import Json

UNITS = (
    "chrony", "corosync", "cron", "ksmtuned", "lxcfs", "postfix", "proxmox-firewall",
    "pve-cluster", "pve-firewall", "pve-ha-crm", "pve-ha-lrm", "pve-lxc-syscalld", "pvedaemon",
    "pvefw-logger", "pveproxy", "pvescheduler", "pvestatd", "qmeventd", "spiceproxy", "sshd",
    "syslog", "systemd-journald", "systemd-timesyncd",
)  # fmt: skip
NOT_INSTALLED = frozenset({"syslog", "systemd-timesyncd"})


def is_running(world: World, name: str, unit: str) -> bool:
    """Return whether systemd shows a unit of a node as active."""
    node = world.nodes[name]
    if unit in NOT_INSTALLED or unit in node.stopped_units:
        return False
    with_own_state = {
        "corosync": len(world.nodes) > 1,
        "pve-ha-lrm": name not in world.ha.stopped_lrms,
        "pvedaemon": node.daemon_up,
        "pveproxy": node.proxy_up,
        "pvestatd": node.statd_up,
    }
    return with_own_state.get(unit, True)


def index(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/services``."""
    rows: list[Json] = []
    for unit in UNITS:
        runs = is_running(call.world, call.node, unit)
        rows.append(
            {
                "service": unit,
                "name": unit,
                "desc": f"{unit}.service",
                "state": "running" if runs else "dead",
                "active-state": "active" if runs else "inactive",
                "unit-state": "not-found" if unit in NOT_INSTALLED else "enabled",
            }
        )
    return rows


HANDLERS: Handlers = {"GET /nodes/{node}/services": index}
