"""Shut a node down or reboot it, as systemd does.

``pve-guests.service`` ends a running backup, and calls ``stopall`` as root. Then ``pve-ha-lrm``
shuts its guests down. With the default ``shutdown_policy``, they are frozen during a reboot, and
recovered on other nodes after a shutdown (``shutdown_request`` in ``PVE/HA/LRM.pm``).
"""

from collections.abc import Callable
from dataclasses import replace

from pvesim.accidents import failures
from pvesim.backup import vzdump
from pvesim.core import task_workers
from pvesim.core.access import Identity
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.ha import lrm
from pvesim.nodes import guests

_POLL_S = 1.0
_OTHER_SERVICES_S = 3.0
_REBOOT_S = 55.0


def shut_down(call: Call) -> None:
    """Answer ``POST /nodes/{node}/status``. No task names the caller."""
    world, node = call.world, call.world.nodes[call.node]
    if node.shuts_down:
        return
    node.shuts_down = True
    reboots = call.params["command"] == "reboot"

    def stop_ha_guests() -> None:
        if reboots:
            world.ha.stopped_lrms.add(node.name)
        _after(world, node.name, lrm.shut_down_all(world, node.name), stop_other_services)

    def stop_other_services() -> None:
        world.schedule(_OTHER_SERVICES_S, power_off)

    def power_off() -> None:
        failures.power_off(world, node.name)
        if reboots:
            world.schedule(_REBOOT_S, boot)

    def boot() -> None:
        world.ha.stopped_lrms.discard(node.name)
        failures.power_on(world, node.name)

    vzdump.stop_running(world, node.name)
    as_root = replace(call, who=Identity(user="root@pam"), params={"node": node.name})
    upid = as_root.fork("stopall", "", lambda task: guests.stop_all(as_root, task))
    _after(world, node.name, [str(upid)], stop_ha_guests)


def _after(world: World, node: str, upids: list[str], then: Callable[[], None]) -> None:
    """Go on when the tasks have ended, unless a power cut has ended the shutdown."""
    if not world.nodes[node].shuts_down:
        world.ha.stopped_lrms.discard(node)
    elif task_workers.alive(world, upids):
        world.schedule(_POLL_S, lambda: _after(world, node, upids, then))
    else:
        then()
