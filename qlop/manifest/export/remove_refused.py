"""Find the smallest part of a manifest to remove if the checks refuse a value."""

import re
from collections.abc import Mapping

from qlop.manifest.yaml.positions import Path, Yaml, path_text

_STEP = re.compile(r"([^.\[\]]+)|\[(\d+)\]")

_NEEDED: Mapping[tuple[str, str], Path] = {
    ("networks", "bridge"): ("networks",),
    ("rng", "source"): ("rng",),
    ("audio", "device"): ("audio",),
}
"""Required keys, with the part to remove instead. qlop removes NICs that are not in ``networks``,
so the whole list must be removed."""

_INDEPENDENT_ITEMS = frozenset({"disks", "mountPoints", "cdDrives"})
"""Lists from which single items can be removed. Devices that are not in them stay unchanged."""


def parse_path(text: str) -> Path:
    """Return the path of a text like ``spec.disks[0].size``."""
    return tuple(int(index) if index else key for key, index in _STEP.findall(text))


def part_to_remove(path: Path) -> Path:
    """Return the path of the smallest part with ``path`` that can be removed."""
    head, last = str(path[0]), str(path[-1])
    needed = _NEEDED.get((head, last))
    if needed is not None:
        return needed
    if head in _INDEPENDENT_ITEMS and len(path) >= 2:
        is_required = last in {"hostPath", "path", "slot", "volume"} or len(path) == 2
        return path[:2] if is_required else _without_items(path, start=2)
    if head == "networks" and len(path) > 2:
        return _without_items(path, start=2)
    return _without_items(path, start=0)


def label_of(spec: Mapping[str, Yaml], path: Path) -> str:
    """Return ``path`` for people. Items have their slot instead of their position."""
    items, position = spec.get(str(path[0])), path[1] if len(path) > 1 else None
    item = items[position] if isinstance(items, list) and isinstance(position, int) else None
    if isinstance(item, dict) and "slot" in item:
        return path_text((str(item["slot"]), *path[2:]))
    return path_text(path)


def _without_items(path: Path, *, start: int) -> Path:
    """Return ``path`` up to its first list, because lists can only be removed as a whole."""
    for depth, step in enumerate(path):
        if isinstance(step, int) and depth >= start:
            return path[:depth]
    return path
