"""Give each source of a guest a name, to detect when the manifest has another source."""

from collections.abc import Iterable

from qlop.model.desired.state import (
    ArchiveSource,
    BackupSource,
    CloneSource,
    EmptySource,
    ExistingSource,
    ImageSource,
    IsoSource,
    Source,
)
from qlop.model.ids import VmId

_EMPTY_DISKS = "empty"
"""The source of guests that start with empty disks. People install such a guest by hand, so
another installation medium is no reason to replace it."""

_TEMPLATE = "template:"
_BACKUP, _GUEST = "backup:", "guest:"


def is_restored(build: str) -> bool:
    """Return whether the next guest of a replica is its backup, or an earlier guest again."""
    return build.startswith((_BACKUP, _GUEST))


def guest_name(vmid: VmId) -> str:
    """Return the name of an earlier guest as the source of the next one."""
    return f"{_GUEST}{vmid}"


def source_name(source: Source) -> str:
    """Return the name of a source. Empty for an existing guest, because its source is unknown.

    The way of copying (linked, to which storage) is not part of the name.
    """
    match source:
        case CloneSource(template=template):
            return f"{_TEMPLATE}{template}"
        case ImageSource(volume=volume, image=image):
            return f"image:{image.origin if image else volume}"
        case ArchiveSource(volume=volume, image=image):
            return f"archive:{image.origin if image else volume}"
        case BackupSource(volume=volume):
            return f"{_BACKUP}{volume}"
        case IsoSource() | EmptySource():
            return _EMPTY_DISKS
        case ExistingSource():
            return ""


def source_text(build: str) -> str:
    """Return the name of a source for people: ``template debian-12``."""
    if build == _EMPTY_DISKS:
        return "empty disks"
    kind, _, name = build.partition(":")
    return f"{kind} {name}"


def is_same_source(one: str, other: str, templates: Iterable[tuple[VmId, str]]) -> bool:
    """Return whether two names are of the same source.

    A source can have two names: the VMID and the name of a template. ``templates`` has both for
    all existing templates.
    """
    if one == other:
        return True
    if not (one.startswith(_TEMPLATE) and other.startswith(_TEMPLATE)):
        return False
    names = {one.removeprefix(_TEMPLATE), other.removeprefix(_TEMPLATE)}
    return any(names == {str(vmid), name} for vmid, name in templates)
