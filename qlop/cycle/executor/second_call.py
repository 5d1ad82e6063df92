"""Check that the start may follow the shutdown with which the reboot of a container has begun.

If it may not, the reboot fails. The planner then finds a stopped guest, and decides about its start.
"""

from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse import parse_tasks
from qlop.adapters.pve.parsers.upid import parse_upid
from qlop.adapters.pve.reads import live_guest
from qlop.model.action.traits import TRAITS, Boot
from qlop.model.history.records import Intended
from qlop.model.ids import Upid
from qlop.ports import PveApi

START_WITHIN = timedelta(hours=1)
"""If qlop was away for longer, people may want the container to stay off."""


def is_due(intended: Intended, ended: Upid) -> bool:
    """Return whether a task was the shutdown in the reboot of a container."""
    task = parse_upid(ended)
    is_reboot = TRAITS[intended.verb].boot is Boot.IN_NEW_PROCESS
    return is_reboot and task is not None and task.verb == "vzshutdown"


async def sent_start(api: PveApi, intended: Intended, shutdown: Upid) -> Upid | None:
    """Return the start that has followed the shutdown, as after a lost answer or a kill of qlop.

    Raises:
        PortError: if the tasks could not be read.
    """
    answer = await api.call(read_calls.node_tasks(intended.node, intended.vmid))
    for task in live_guest.value_of(parse_tasks(answer)):  # The newest is first.
        if task.upid == shutdown:
            break
        if task.verb == "vzstart":
            return task.upid
    return None


async def reason_not_to_start(api: PveApi, intended: Intended, now: datetime) -> str:
    """Return why the start must not be sent, empty if it may be.

    Raises:
        PortError: if the container could not be read.
    """
    if now - intended.at > START_WITHIN:
        return "the reboot began more than an hour ago"
    config = await live_guest.config_of(api, intended.kind, intended.node, intended.vmid)
    mark = config.mark
    if mark is None or mark.hardware_id != config.hardware_id:
        return "the owner mark has changed"
    if (mark.service, mark.index, mark.vmid) != (intended.service, intended.index, intended.vmid):
        return "the owner mark has changed"
    return "it is being replaced" if mark.next_build else ""
