"""Run the commands of ``pvesim do`` that wear out or fill the disks and the memory of a node."""

import math
from dataclasses import replace

from pvesim.core.disk_state import Disk
from pvesim.core.state import Node, Storage
from pvesim.messages import ScriptError

HELP = """\
node NODE root fill PERCENT                      fill its root file system (5 % at first)
node NODE memory fill PERCENT                    other programs fill its memory up to this level
node NODE arc fill PERCENT                       ZFS's cache takes this share of the memory, if it is free
disk NODE NAME health VERDICT                    what SMART says about sda, …: PASSED, FAILED, UNKNOWN
disk NODE NAME wear PERCENT                      the used part of an SSD's life
disk NODE NAME replace                           put in a new disk, with another serial number
zpool NODE POOL read | write | cksum N           its disk has had N errors, which ZFS has repaired
zpool NODE POOL clear                            `zpool clear`: reset these counters
zpool NODE POOL scan scrub | resilver | none     show a running scan
"""
POOL_VERBS = frozenset({"read", "write", "cksum", "clear", "scan"})


def share_of(percent: str) -> float:
    """Return 0.95 for ``95%`` or ``95``."""
    return float(percent.rstrip("%")) / 100


def metadata(storage: Storage, nodes: list[str], word: str) -> str:
    """Fill or damage the metadata of a thin pool, and return its state.

    Raises:
        ScriptError: the storage is no thin pool.
    """
    if storage.type != "lvmthin":
        raise ScriptError(f"storage '{storage.name}' is not on LVM-thin, so it has no metadata")
    if word == "damage":
        storage.metadata_damaged_on.update(nodes)
        return "damaged"
    used = math.ceil(storage.metadata_bytes * share_of(word))
    storage.metadata_fill_bytes |= dict.fromkeys(nodes, used)
    return f"{word.rstrip('%')} % full"


def node_usage(node: Node, words: list[str]) -> str:
    """Run ``node NODE root | memory | arc fill PERCENT``.

    Raises:
        ScriptError: the command is invalid.
    """
    what, verb, percent = words
    share = share_of(percent)
    if verb != "fill" or not 0 <= share <= 1:
        raise ScriptError("node NODE root | memory | arc fill PERCENT, from 0 to 100")
    if what == "root":
        node.rootfs_share = share
    elif what == "memory":
        node.memory_fill_bytes = math.ceil(node.memory_bytes * share)
    else:
        node.arc_max_bytes = int(node.memory_bytes * share)
    return f"node {node.name}: {what} at {percent}"


def pool(node: Node, words: list[str]) -> str:
    """Run ``zpool NODE POOL …`` with one of ``POOL_VERBS``.

    Raises:
        ScriptError: the command is invalid.
    """
    name = words[0]
    match words[1:]:
        case ["read" | "write" | "cksum" as counter, count]:
            node.zfs_counters.setdefault(name, {})[counter] = int(count)
        case ["clear"]:
            node.zfs_counters.pop(name, None)
        case ["scan", "none"]:
            node.zfs_scans.pop(name, None)
        case ["scan", "scrub" | "resilver" as scan]:
            node.zfs_scans[name] = scan
        case _:
            raise ScriptError(f"'zpool {node.name} {' '.join(words)}' is unknown. See 'help'.")
    return f"pool {name} on {node.name}: {' '.join(words[1:])}"


def disk(node: Node, words: list[str]) -> str:
    """Run ``disk NODE NAME …``. A new name adds a disk.

    Raises:
        ScriptError: the command is invalid.
    """
    name = words[0]
    old = node.disks.get(name, Disk())
    match words[1:]:
        case ["health", verdict]:
            node.disks[name] = replace(old, health="FAILED!" if verdict == "FAILED" else verdict)
        case ["wear", percent]:
            node.disks[name] = replace(old, wear_percent=int(percent.rstrip("%")))
        case ["replace"]:
            node.disks[name] = Disk(replacements=old.replacements + 1)
        case _:
            raise ScriptError("disk NODE NAME health VERDICT | wear PERCENT | replace")
    return f"disk {name} on {node.name}: {' '.join(words[1:])}"
