"""Recognise a source whose spelling has changed: its mirror, its checksum, or its line ends."""

import re
from urllib.parse import unquote

from qlop.model.desired.source_name import OLD_IMAGE, source_name, split_user_data, with_user_data
from qlop.model.desired.state import CloneSource, FileSource, ImageSource, Source, user_data_of
from qlop.model.guest.source_file import DesiredImage, public
from qlop.model.observed.last_known import KnownSource

_FILE = re.compile(r"\.(img|raw|qcow2|vmdk|tar|tgz)(\.\w+)?$")
_SELECTS = re.compile(
    r"[?&](v|ver|version\w*|generation|id|ref|tag|release|build|file|path)=", re.IGNORECASE
)
"""Keys of a query that choose the file. Other keys, such as a signature, only give access."""
_NO_VERSION = re.compile(r"x86[_-]64|(amd|arm|aarch|x)64|qcow2|bz2|ext4")
_TOP_FOLDER = re.compile(r"^((pub|vault|archives?|images|cdimage|mirrors?)/)+")
"""Other folders of one server may be variants of an image, such as ``bios`` and ``uefi``."""
_CHANNEL = re.compile(r"\b(?:stable|beta|alpha|lts|testing|daily|nightly)\b")


def spelling_of(source: Source, build: str, hardware_id: str) -> KnownSource:
    """Return what the journal keeps for a guest with this source, which its mark calls ``build``."""
    image = source.image if isinstance(source, FileSource) else None
    return KnownSource(
        build=build,
        hardware_id=hardware_id,
        url=public(image.url) if image else "",
        checksum=image.checksum if image and image.is_pinned else "",
        meaning=source.meaning if isinstance(source, CloneSource | ImageSource) else "",
    )


def respelled(build: str, source: Source, known: KnownSource | None = None) -> str:
    """Return the source in an owner mark, with the manifest's spelling for parts that are the same.

    A mark has only a URL or a checksum, and a digest of the exact text. ``known`` has the rest.
    """
    if (text := user_data_of(source)) and isinstance(source, CloneSource | ImageSource):
        plain = text.replace("\r\n", "\n")
        forms = (plain, plain.rstrip(), f"{plain.rstrip()}\n")
        texts = (one.replace("\n", end) for one in forms for end in ("\n", "\r\n"))
        is_known = known is not None and known.meaning and known.meaning == source.meaning
        if is_known or any(with_user_data(build, one) == build for one in texts):
            build = with_user_data(build, text)
    if isinstance(source, FileSource) and source.image is not None:
        old, new = (split_user_data(one)[0] for one in (build, source_name(source)))
        kind, _, origin = old.removesuffix(OLD_IMAGE).partition(":")
        url, checksum = (known.url, known.checksum) if known and known.url else (origin, origin)
        if new.startswith(f"{kind}:") and is_same_file(url, checksum, source.image):
            build = build.replace(old, new)
    return build


def is_same_file(url: str, checksum: str, image: DesiredImage) -> bool:
    """Return whether ``image`` is the file that had this public URL and checksum.

    Two checksums of one algorithm decide. Otherwise only the addresses can be compared.
    """
    if image.is_pinned and checksum.partition(":")[0] == image.checksum.partition(":")[0]:
        return checksum == image.checksum
    if url and url == public(image.url):
        return True
    old, new = (unquote(re.split(r"[?#]", one)[0]) for one in (url, image.url))
    if not all(one.startswith(("http://", "https://")) for one in (old, new)):
        return False
    return bool(_FILE.search(new)) and not _SELECTS.search(image.url) and _is_mirror(old, new)


def _is_mirror(one: str, other: str) -> bool:
    """Return whether two servers have the same file. Its version is in its name or its folders."""
    short, long = sorted((one.split("/")[2:], other.split("/")[2:]), key=len)
    if short[0] == long[0] or short[-1] != long[-1]:
        return len({_TOP_FOLDER.sub("", "/".join(parts[1:])) for parts in (short, long)}) == 1
    if {*_CHANNEL.findall(one)} != {*_CHANNEL.findall(other)}:
        return False
    first, second = ({*filter(_has_version, parts[1:-1])} for parts in (short, long))
    if _has_version(short[-1]):
        return first <= second or second <= first
    return first == second and long[1 - len(short) :] == short[1:]


def _has_version(name: str) -> bool:
    return any(map(str.isdigit, _NO_VERSION.sub("", name)))
