"""Run the commands of ``pvesim do`` that wear out or fill the disks and the memory of a node."""

import math
from dataclasses import replace

from pvesim.core.disk_state import WARNINGS, Disk
from pvesim.core.state import Node, Storage
from pvesim.messages import ScriptError

HELP = """\
node NODE root fill PERCENT                      fill its root file system (5 % at first)
node NODE memory fill PERCENT                    other programs fill its memory up to this level
node NODE arc fill PERCENT                       ZFS's cache takes this share of the memory, if it is free
disk NODE NAME health VERDICT                    what SMART says about sda, …: PASSED, FAILED, UNKNOWN
disk NODE NAME wear PERCENT                      the used part of an SSD's life
disk NODE NAME wear-style STYLE                  the value that PVE reads: normal, upwards, zero
disk NODE NAME error-style STYLE                 normal, or samsung: only attribute 187 counts unreadable sectors
disk NODE NAME kind KIND                         ssd (at first), hdd, nvme, sas, raid, usb
disk NODE NAME pending | uncorrectable N         unreadable sectors; NVMe has only the second, as media errors
disk NODE NAME defects N                         reallocated sectors, or the grown defects of SAS
disk NODE NAME warning REASON                    of NVMe: spare, temperature, reliability, read-only, none
disk NODE NAME smart fail | work                 whether smartctl can read its attributes
disk NODE NAME replace                           put in a new disk, with another serial number
zpool NODE POOL read | write | cksum N           its disk has had N errors, which ZFS has repaired
zpool NODE POOL clear                            `zpool clear`: reset these counters
zpool NODE POOL scan scrub | resilver | none     show a running scan
zpool NODE POOL spare AVAIL | INUSE | none       give the pool a hot spare
"""
POOL_VERBS = frozenset({"read", "write", "cksum", "clear", "scan", "spare"})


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
        case ["spare", "none"]:
            node.zfs_spares.pop(name, None)
        case ["spare", "AVAIL" | "INUSE" as state]:
            node.zfs_spares[name] = state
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
        case ["wear-style", "normal" | "upwards" | "zero" as style]:
            node.disks[name] = replace(old, wear_style=style)
        case ["error-style", "normal" | "samsung" as style]:
            node.disks[name] = replace(old, error_style=style)
        case ["kind", "ssd" | "hdd" | "nvme" | "sas" | "raid" | "usb" as kind]:
            node.disks[name] = replace(old, kind=kind)
        case ["pending", count]:
            node.disks[name] = replace(old, pending=int(count))
        case ["uncorrectable", count]:
            node.disks[name] = replace(old, uncorrectable=int(count))
        case ["defects", count]:
            node.disks[name] = replace(old, defects=int(count))
        case ["warning", "none"]:
            node.disks[name] = replace(old, warning="")
        case ["warning", reason] if reason in WARNINGS:
            node.disks[name] = replace(old, kind="nvme", warning=reason)
        case ["smart", "fail" | "work" as outcome]:
            node.disks[name] = replace(old, answers_smart=outcome == "work")
        case ["replace"]:
            node.disks[name] = Disk(kind=old.kind, replacements=old.replacements + 1)
        case _:
            raise ScriptError(f"'disk {node.name} {' '.join(words)}' is unknown. See 'help'.")
    return f"disk {name} on {node.name}: {' '.join(words[1:])}"
