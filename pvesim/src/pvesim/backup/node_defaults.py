"""Give a backup the options that it lacks: from its storage, then from ``/etc/vzdump.conf``.

It follows ``new`` and ``read_vzdump_defaults`` in ``PVE/VZDump.pm``.
"""

from collections.abc import Mapping
from dataclasses import replace

from pvesim.backup import archives
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.state import Storage
from pvesim.messages import TaskError


def without_maxfiles(options: Mapping[str, str]) -> dict[str, str]:
    """Return options with ``maxfiles`` of PVE 8 as ``prune-backups``."""
    found = dict(options)
    if (count := found.pop("maxfiles", None)) is not None:
        found.setdefault("prune-backups", "keep-all=1" if count == "0" else f"keep-last={count}")
    return found


def of_node(world: World, node: str) -> dict[str, str]:
    """Return the options in the file of a node. Its storage wins over its ``dumpdir``."""
    found = without_maxfiles(world.nodes[node].vzdump_conf)
    if "storage" in found:
        found.pop("dumpdir", None)
    return found


def folder_of(storage: Storage) -> str:
    """Return the folder with the backups of a storage."""
    return archives.path(storage, "").rstrip("/")


def applied(call: Call) -> Call:
    """Return the call with its storage, its retention, and the other defaults of its node.

    Raises:
        TaskError: ``dumpdir`` is not the folder of a storage. A simulated node has no others.
    """
    world, given = call.world, without_maxfiles(call.params)
    conf = of_node(world, call.node)
    if given.keys() & {"storage", "dumpdir"}:
        conf = {key: value for key, value in conf.items() if key not in {"storage", "dumpdir"}}
    retention = conf.pop("prune-backups", "keep-all=1")
    params = {**conf, **given}
    if folder := params.get("dumpdir", "").rstrip("/"):
        stores = (one for one in world.storages.values() if not one.is_pbs)
        name = next((one.name for one in stores if folder_of(one) == folder), None)
        if name is None:
            raise TaskError(f"dumpdir '{folder}' does not exist")
        params["storage"] = name
    elif storage := world.storages.get(params.setdefault("storage", "local")):
        retention = storage.options.get("prune-backups", retention)
    return replace(call, params={"prune-backups": retention, **params})
