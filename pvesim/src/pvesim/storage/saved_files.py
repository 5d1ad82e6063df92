"""Show the files in a backup as the tree that ``proxmox-file-restore`` lists.

A container is one archive with all saved mount points (``PVE/VZDump/LXC.pm``). A VM has drives,
and in them partitions, LVM volumes, or a file system without a table (``disk.rs`` of
proxmox-restore-daemon). Paths are tuples of names.
"""

import posixpath
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from pvesim.core import conffile
from pvesim.core.software import Os, Software
from pvesim.core.state import Kind, Volume
from pvesim.guests import drives

Path = tuple[str, ...]

ARCHIVE = "root.pxar.didx"
SPLIT_ARCHIVE = "root.mpxar.didx"
ROOT_PARTITION = "part/1"


@dataclass(frozen=True, slots=True)
class Node:
    """An entry of the tree. ``kind`` is its letter in a list: d, f, l, h, or v for a drive.

    ``content`` is the target of a link. ``is_unmountable`` is for a partition without a file system.
    """

    kind: str
    content: bytes = b""
    is_unmountable: bool = False


Tree = dict[Path, Node]
FOLDER = Node("d")


def split(path: str) -> Path:
    """Return the names in a path."""
    return tuple(filter(None, path.split("/")))


def tree_of(backup: Volume, archive: str = ARCHIVE) -> Tree:
    """Return all entries of a backup. Those of a container are in ``archive``."""
    config = conffile.parse(backup.config)[0]
    tree: Tree = {}
    if backup.saved_kind is Kind.LXC:
        points: dict[Path, Path | None] = {(): (archive,)}
        for key in filter(drives.is_mount, config):
            if key != "rootfs":
                point = split(drives.parse(config[key]).get("mp", ""))
                points[point] = (archive, *point) if key in backup.saved else None
        _add(tree, backup.saved["rootfs"].software, config.get("hostname", ""), points)
        return tree
    tree |= {_drive(key): Node("v") for key in backup.saved}
    for key, disk in backup.saved.items():
        if disk.software.os is not Os.NONE:
            # Debian's cloud images also have these two partitions, for BIOS and for UEFI.
            _place(tree, key, "part/14")
            tree[*_drive(key), "part", "14"] = Node("d", is_unmountable=True)
            tree[*_place(tree, key, "part/15"), "EFI"] = FOLDER
            places = {"/": (key, ROOT_PARTITION), **disk.software.file_systems}
            points = {
                split(point): _place(tree, slot, place) if slot in backup.saved else None
                for point, (slot, place) in places.items()
            }
            _add(tree, disk.software, config.get("name", ""), points)
    return tree


def _drive(key: str) -> Path:
    return (f"drive-{key}.img.fidx",)


def _place(tree: Tree, key: str, place: str) -> Path:
    """Add an empty file system to a drive, and return its path."""
    path = (*_drive(key), *split(place))
    for length in range(2, len(path) + 1):
        tree.setdefault(path[:length], Node("v") if length == 2 else FOLDER)
    return path


def _add(tree: Tree, software: Software, name: str, points: Mapping[Path, Path | None]) -> None:
    """Add each file to the file system that has it. ``points`` has None for an unsaved one."""
    for path, node in _nodes(software, name):
        point = max((one for one in points if path[: len(one)] == one), key=len)
        _put(tree, points[point], path[len(point) :], node)
    for point in filter(None, points):
        outer = max((one for one in points if one != point and point[: len(one)] == one), key=len)
        _put(tree, points[outer], point[len(outer) :], FOLDER)


def _put(tree: Tree, root: Path | None, path: Path, node: Node) -> None:
    if root is not None:
        for length in range(len(path)):
            tree.setdefault((*root, *path[:length]), FOLDER)
        tree.setdefault((*root, *path), node)


def _nodes(software: Software, name: str) -> Iterator[tuple[Path, Node]]:
    for path, content in software.files.items():
        yield split(path), FOLDER if path.endswith("/") else Node("f", content)
    for path, (target, is_hard) in software.links.items():
        yield split(path), Node("h" if is_hard else "l", target.encode())
    yield ("etc", "hostname"), Node("f", f"{software.hostname or name}\n".encode())
    lines = (
        f"{_device(slot, place)} {point} ext4 defaults 0 1\n"
        for point, (slot, place) in {"/": ("", ROOT_PARTITION), **software.file_systems}.items()
    )
    yield ("etc", "fstab"), Node("f", "".join(lines).encode())


def _device(slot: str, place: str) -> str:
    kind, *names = split(place)
    if kind == "lvm":
        return "/dev/mapper/" + "-".join(name.replace("-", "--") for name in names)
    return f"UUID={f'{slot}{place}'.encode().hex()}"


def below(tree: Tree, folder: Path) -> list[Path]:
    """Return the paths of everything in a folder, each folder before its content."""
    return sorted(path for path in tree if path[: len(folder)] == folder and path != folder)


def root_of(path: Path) -> Path:
    """Return the root of the file system in a path of a VM."""
    return path[: {"raw": 2, "lvm": 4}.get("".join(path[1:2]), 3)]


def followed(tree: Tree, path: Path) -> Path | None:
    """Return the file or folder that the helper VM finds at a path, None if it finds nothing.

    It follows links in its own directory tree, so an absolute link leads nowhere.
    """
    root = found = root_of(path)
    rest, links_left = list(path[len(root) :]), 40
    while rest:
        found = split(posixpath.normpath("/".join(("", *found, rest.pop(0)))))
        node = tree.get(found)
        if node is None or not links_left or found[: len(root)] != root:
            return None
        if node.kind == "h":
            found = (*root, *split(node.content.decode()))
        elif node.kind == "l":
            if node.content.startswith(b"/"):
                return None
            found, rest = found[:-1], [*split(node.content.decode()), *rest]
            links_left -= 1
    return found if found in tree else None
