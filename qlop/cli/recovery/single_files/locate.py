"""Find a path of a guest in its backup.

A container is one archive with all saved mount points. A VM has drives with file systems, and only
its ``/etc/fstab`` says where they were mounted. A path counts as missing only if its folder was
listed: a failed list is an error.
"""

import io
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from qlop.adapters.pve.parsers.parse_file_restore import Entry, EntryKind
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.single_files import local_copy
from qlop.cli.recovery.single_files.request import ROOT, Request
from qlop.cli.recovery.single_files.saved_tree import SavedTree
from qlop.model.observed.state import GuestConfig
from qlop.model.text.line import printable
from qlop.model.value_class import value_class
from qlop.ports import PortError

_DRIVE = re.compile(r"drive-((?!efidisk|tpmstate).+)\.img\.fidx")
_DEPTHS = {"raw": 0, "part": 1, "zpool": 1, "lvm": 2}
"""How many names follow each of PVE's groups before a file system begins (``disk.rs``)."""
_NO_FILE_SYSTEM = "no supported file system"
_OTHER_GROUP = "bucket/component path not found"
"""PVE lists the LVM volumes of a drive in each of its volume groups."""
_FSTAB = PurePosixPath("/etc/fstab")
_FSTAB_BYTES_MAX = 1 << 20
_VOLUME = re.compile(r"/dev/(?!disk/|md/)[^/]+/")
"""A volume of LVM. If it is in the backup, PVE shows its name."""
_DEVICE = re.compile(r"(?:PART)?(?:UUID|LABEL)=|/dev/")


@value_class
class Place:
    """An entry in a backup. ``path`` is inside the archive or file system at ``root``.

    ``file_system`` is None for a container.
    """

    root: PurePosixPath
    path: PurePosixPath
    entry: Entry
    file_system: str | None = None
    warnings: tuple[str, ...] = ()

    @property
    def in_backup(self) -> PurePosixPath:
        """Return the path for PVE."""
        return self.root / self.path.relative_to(ROOT)


def in_container(files: SavedTree, request: Request, config: GuestConfig) -> Place:
    """Return the place of a path in the backup of a container.

    Raises:
        CommandError: if the backup does not have it.
    """
    if request.file_system is not None:
        raise CommandError(
            f"{request.name} is a container, so its backup has only one file system.",
            "Leave out --file-system.",
        )
    mounts = {
        ROOT / disk.properties.get("mp", ""): (
            slot,
            slot == "rootfs"
            or (disk.storage is not None and disk.properties.get("backup") == "1"),
        )
        for slot, disk in config.disks.items()
    }
    point = _mount_point(request.path, [*mounts])
    if point in mounts and not mounts[point][1]:
        raise CommandError(
            f"{request.path} is not in the backup: it is on the mount point {point}"
            f" ({mounts[point][0]}), which was not saved.",
            "PVE saves a mount point only if it has backup=1, and never a folder of the node.",
        )
    archives = [name for name in files.entries(ROOT) if re.fullmatch(r"root\.m?pxar\.didx", name)]
    if not archives:
        raise CommandError("The backup has no archive with the files of the container.")
    place = _walk(files, ROOT / archives[0], request.path, None)
    if place.path != request.path:
        raise _not_found(request, [place])
    warnings = (
        f"{one} is empty in the backup: PVE has not saved the mount point {slot}."
        for one, (slot, is_saved) in mounts.items()
        if not is_saved and request.path in one.parents
    )
    return replace(place, warnings=tuple(warnings))


def in_vm(files: SavedTree, request: Request) -> Place:
    """Return the place of a path in the backup of a VM.

    Raises:
        CommandError: if no file system has it, or if more than one may have it.
    """
    roots = dict(_file_systems(files))
    if request.file_system is not None:
        if request.file_system not in roots:
            raise CommandError(
                f"The backup has no file system {request.file_system}.",
                printable(f"Its file systems: {', '.join(roots) or 'none'}"),
            )
        chosen = {request.file_system: roots[request.file_system]}
        return _only_place(files, request, chosen, request.path)
    readable, skipped = _readable(files, request, roots)
    system, mounts = _mounts(files, readable)
    point = _mount_point(request.path, [*mounts])
    path, is_guess = ROOT / request.path.relative_to(point), False
    if point == ROOT and system is not None:
        # ZFS mounts its file systems without /etc/fstab, and PVE shows them at their paths.
        readable = {
            name: root
            for name, root in readable.items()
            if name == system or name.startswith("zpool/")
        }
    elif point != ROOT:
        source = mounts[point]
        if not _DEVICE.match(source):
            raise CommandError(
                f"/etc/fstab mounts {point} from {source}, which is not a disk of the VM.",
                "If that is another folder of the VM, ask for the path there. Otherwise the backup"
                " does not have these files.",
            )
        taken = {name for name in readable if {*_devices(name)} & {*mounts.values()} - {source}}
        others = {name: root for name, root in readable.items() if name not in {system, *taken}}
        named = {name: root for name, root in others.items() if source in _devices(name)}
        if (
            not named and path == ROOT
        ):  # Each file system has a root, so finding one proves nothing.
            problem = (
                f"{point} is mounted from {source}. PVE does not say which file system that is."
            )
            raise _choose(request, problem, [*others], path)
        readable = named or others
        is_guess = not named and (bool(_VOLUME.match(source)) or _has_rival(point, mounts, roots))
    place = _only_place(files, request, readable, path, skipped)
    if is_guess:  # The right disk may lack the path, or may not be in the backup.
        problem = (
            f"Only {place.file_system} has {path}, but PVE does not say whether that is {point}."
        )
        raise _choose(request, problem, [str(place.file_system)], path)
    warnings = (
        f"{one} is on another file system, so its files are not included."
        for one in mounts
        if request.path in one.parents
    )
    return replace(place, warnings=tuple(warnings))


def _has_rival(
    point: PurePosixPath, mounts: Mapping[PurePosixPath, str], file_systems: Iterable[str]
) -> bool:
    """Return whether another file system with data is mounted by a name that PVE does not show."""
    named = {device for name in file_systems for device in _devices(name)}
    return any(
        one not in {point, ROOT} and not one.is_relative_to("/boot") and source not in named
        for one, source in mounts.items()
        if _DEVICE.match(source) and not source.startswith(("/dev/sr", "/dev/cdrom", "/dev/fd"))
    )


def _only_place(
    files: SavedTree,
    request: Request,
    roots: Mapping[str, PurePosixPath],
    path: PurePosixPath,
    skipped: Sequence[str] = (),
) -> Place:
    places = [_walk(files, root, path, name) for name, root in roots.items()]
    match [place for place in places if place.path == path]:
        case []:
            raise _not_found(request, places, skipped)
        case [place]:
            return place
        case several:
            names = [str(place.file_system) for place in several]
            raise _choose(request, f"{len(names)} file systems have {path}.", names, path)


def _walk(
    files: SavedTree, root: PurePosixPath, path: PurePosixPath, file_system: str | None
) -> Place:
    """Return the place of a path, or else of the longest beginning of it that exists."""
    top = Entry(name="", kind=EntryKind.FOLDER)
    place = Place(root=root, path=ROOT, entry=top, file_system=file_system)
    for name in path.parts[1:]:
        is_folder = place.entry.kind is EntryKind.FOLDER
        if not is_folder or (entry := files.entries(place.in_backup).get(name)) is None:
            break
        place = replace(place, path=place.path / name, entry=entry)
    return place


def _file_systems(files: SavedTree) -> Iterator[tuple[str, PurePosixPath]]:
    """Yield the name and path of each file system. A volume on several drives has one name."""
    for drive in filter(None, map(_DRIVE.fullmatch, files.entries(ROOT))):
        for group in files.entries(ROOT / drive[0]):
            paths = [ROOT / drive[0] / group]
            for _ in range(_DEPTHS.get(group, 1)):
                paths = [path / name for path in paths for name in files.entries(path)]
            disk = () if group in {"lvm", "zpool"} else (drive[1],)
            yield from (("/".join((*disk, *path.parts[2:])), path) for path in paths)


def _readable(
    files: SavedTree, request: Request, roots: Mapping[str, PurePosixPath]
) -> tuple[dict[str, PurePosixPath], list[str]]:
    """Return the file systems that PVE can mount, and the names of the others, such as swap.

    Raises:
        CommandError: if one fails for another reason. It may have the path too.
    """
    readable, skipped, errors = dict[str, PurePosixPath](), list[str](), list[str]()
    for name, root in roots.items():
        try:
            files.entries(root)
        except PortError as error:
            if _NO_FILE_SYSTEM in error.message:
                skipped.append(name)
            elif _OTHER_GROUP not in error.message:
                errors.append(f"PVE can't read the file system {name}: {error}.")
        else:
            readable[name] = root
    if errors:
        raise _choose(request, errors[0], [*readable], request.path)
    return readable, skipped


def _mounts(
    files: SavedTree, roots: Mapping[str, PurePosixPath]
) -> tuple[str | None, dict[PurePosixPath, str]]:
    """Return the only file system with an ``/etc/fstab``, and the source of each mount point."""
    places = [_walk(files, root, _FSTAB, name) for name, root in roots.items()]
    found = [one for one in places if one.path == _FSTAB and one.entry.size_bytes]
    if len(found) != 1 or (size := found[0].entry.size_bytes or 0) > _FSTAB_BYTES_MAX:
        return None, {}
    content = io.BytesIO()
    with files.download(found[0].in_backup, is_folder=False) as read:
        local_copy.copy(read, content, size)
    rows = (text.split() for text in os.fsdecode(content.getvalue()).split("\n"))
    return found[0].file_system, {
        PurePosixPath(row[1].replace("\\040", " ")): row[0]
        for row in rows
        if len(row) > 2 and not row[0].startswith("#") and row[1].startswith("/")
    }


def _mount_point(path: PurePosixPath, points: Sequence[PurePosixPath]) -> PurePosixPath:
    return next((one for one in (path, *path.parents) if one in points), ROOT)


def _devices(file_system: str) -> tuple[str, ...]:
    """Return the names of an LVM volume in ``/dev``."""
    group, *names = file_system.split("/")
    mapped = "-".join(name.replace("-", "--") for name in names)
    return (f"/dev/{'/'.join(names)}", f"/dev/mapper/{mapped}") if group == "lvm" else ()


def _choose(
    request: Request, problem: str, names: Sequence[str], path: PurePosixPath
) -> CommandError:
    commands = [request.command(path, name) for name in names]
    advice = "Choose a file system. With --list, you can look into each of them first:"
    return CommandError(problem, "\n".join([advice, *commands]) if names else "")


def _not_found(
    request: Request, places: Sequence[Place], skipped: Sequence[str] = ()
) -> CommandError:
    """Return the error for a path of which only the beginnings in ``places`` exist."""
    longest = max((len(place.path.parts) for place in places), default=0)
    steps = ["If it was deleted earlier, choose an older backup with --at."]
    for place in (one for one in places if len(one.path.parts) == longest):
        if place.entry.kind is EntryKind.FOLDER:
            steps.append(
                f"To see what exists: {request.command(place.path, place.file_system, '--list')}"
            )
        else:
            kind = place.entry.kind.value
            steps = [
                printable(f"{place.path} is a {kind}, and not a folder. Write the real path.")
            ]
    if skipped:
        steps.append(
            printable(f"PVE finds no file system that it can read on {', '.join(skipped)}.")
        )
    if all(place.file_system for place in places):
        steps.append("PVE does not show links with an absolute target, or disks with backup=0.")
        steps.append("For a file system that /etc/fstab does not have, add --file-system.")
    return CommandError(f"{request.path} is not in this backup.", "\n".join(steps))
