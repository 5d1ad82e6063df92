"""Give each source of a guest a name, to detect when the manifest has another source."""

import re
from collections.abc import Iterable
from hashlib import sha256

from qlop.model.desired.state import (
    ArchiveSource,
    BackupSource,
    CloneSource,
    EmptySource,
    ExistingSource,
    ImageSource,
    IsoSource,
    Source,
    user_data_of,
)
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.ids import VmId

_EMPTY_DISKS = "empty"
"""The source of guests that start with empty disks. People install such a guest by hand, so
another installation medium is no reason to replace it."""

_TEMPLATE = "template:"
_BACKUP, _GUEST = "backup:", "guest:"
OLD_IMAGE = "+restored"
"""Ends the source of a container that was restored with another OCI image than its manifest had."""


def is_restored(build: str) -> bool:
    """Return whether the next guest of a replica is its backup, or an earlier guest again."""
    return build.startswith((_BACKUP, _GUEST))


def restored_volume(build: str) -> str:
    """Return the backup in the name of a source, empty for other sources."""
    return build.removeprefix(_BACKUP) if build.startswith(_BACKUP) else ""


def guest_name(vmid: VmId) -> str:
    """Return the name of an earlier guest as the source of the next one."""
    return f"{_GUEST}{vmid}"


def without_version(build: str) -> str:
    """Return the name of a source without the version of a template that qlop builds."""
    return build.partition("@")[0] if build.startswith(_TEMPLATE) else build


def has_version(build: str) -> bool:
    """Return whether a name has the version of a template: ``template:base@3-1a2b3c4d``.

    The next source of a guest has a version only if the guest just follows its template.
    """
    return without_version(build) != build


def may_return_to(old: OwnerMark) -> bool:
    """Return whether a replaced guest still has its disks, and the source of its manifest."""
    return is_restored(old.next_build) or (has_version(old.next_build) and not old.moved_disks)


def source_name(source: Source) -> str:
    """Return the name of a source. Empty for an existing guest, because its source is unknown.

    The way of copying (linked, to which storage) is not part of the name.
    """
    return with_user_data(_name(source), user_data_of(source))


def _name(source: Source) -> str:
    match source:
        case CloneSource(template=template, version=version):
            return f"{_TEMPLATE}{template}{version and '@'}{version}"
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
    rest, digest = split_user_data(build)
    if digest:
        return f"{source_text(rest)} with user data {digest}"
    kind, _, name = build.partition(":")
    if has_version(build):
        name, _, version = name.partition("@")
        return f"version {version.partition('-')[0]} of {kind} {name}"
    return f"{kind} {name.removesuffix(OLD_IMAGE)}"


def is_same_source(one: str, other: str, templates: Iterable[tuple[VmId, str]]) -> bool:
    """Return whether two names are of the same source.

    A source can have two names: the VMID and the name of a template. ``templates`` has both for
    all existing templates. The version of a template does not count.
    """
    (one, digest), (other, other_digest) = split_user_data(one), split_user_data(other)
    if digest != other_digest:
        return False
    one, other = without_version(one), without_version(other)
    if one == other:
        return True
    if not (one.startswith(_TEMPLATE) and other.startswith(_TEMPLATE)):
        return False
    names = {one.removeprefix(_TEMPLATE), other.removeprefix(_TEMPLATE)}
    return any(names == {str(vmid), name} for vmid, name in templates)


# Put a digest of the user data into the name of a source: ``template:base+user-data:1a2b3c4d``.

_DIGEST = re.compile(r"\+user-data:([0-9a-f]{8})")


def split_user_data(build: str) -> tuple[str, str]:
    """Return a name without its user data, and the digest of that. It is empty without any."""
    found = _DIGEST.search(build)
    return _DIGEST.sub("", build), found[1] if found else ""


def with_user_data(build: str, text: str) -> str:
    """Return a name with other user data. The version of a template stays at its end."""
    rest = split_user_data(build)[0]
    if not rest or not text:
        return rest
    name, at, version = rest.partition("@") if rest.startswith("template:") else (rest, "", "")
    return f"{name}+user-data:{sha256(text.encode()).hexdigest()[:8]}{at}{version}"
