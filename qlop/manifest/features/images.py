"""Check the files that qlop fetches for a service."""

import re
from collections.abc import Iterator

from qlop.manifest.convert import devices
from qlop.manifest.convert.source import image_of
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.guest.source import CLOUD_IMAGES, Download
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.guest.source_file import OCI, Content
from qlop.model.messages.finding import Finding

_ARCHIVE = re.compile(
    r"(?i)[^?#]*\.(zip|7z|rar|ova|box|t[gx]z|tbz2?|tar)(\.(gz|xz|zst|bz2))?([?#]|$)"
)
_CONTENTS = {"image": Content.DISK, "iso": Content.ISO, "archive": Content.ARCHIVE}


def check_images(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in the download or the short name of a source."""
    for key, value in spec.source or ():
        if isinstance(value, Download):
            yield from check_download(origins, ("source", key), _CONTENTS[key], value)
        is_short = key == "image" and isinstance(value, str) and value in CLOUD_IMAGES
        if not is_short or not origins.complete:
            continue
        if spec.disks and devices.slot_of(spec.disks[0]) != "scsi0":
            message = f"{value} has its system on scsi0"
            yield origins.error(("disks", 0), "contradiction", message, "write slot: scsi0")
        if not spec.networks:
            message = f"{value} requires a network, to install the guest agent"
            hint = "add networks: [{bridge: vmbr0, address: dhcp}]"
            yield origins.error(("source", key), "missing", message, hint)


def check_download(
    origins: ValueOrigins, path: Path, content: Content, download: Download
) -> Iterator[Finding]:
    """Yield the errors in the download at ``path``."""
    image, url = image_of(content, download), (*path, "url")
    if download.format is not None and content is not Content.DISK:
        message = "only a disk image has a format"
        yield origins.error((*path, "format"), "contradiction", message, "remove format")
    if not download.url.startswith(OCI):
        if download.checksum is None:
            hint = "add checksum: and the SHA-256 of the file, or the URL of a file with checksums"
            yield origins.error(url, "missing", "the download requires a checksum", hint)
        if content is not Content.ARCHIVE and _ARCHIVE.match(download.url):
            message = "this file is an archive, and a VM can't boot from it"
            hint = "write the URL of the image itself, which may end in .xz, .gz, .zst or .bz2"
            yield origins.error(url, "malformed", message, hint)
        elif image is not None and not image.name:
            hint = (
                "add format: qcow2, raw or vmdk"
                if content is Content.DISK
                else "the name of an archive must end with .tar.zst, .tar.xz, .tar.gz or .tar.bz2"
            )
            yield origins.error(url, "malformed", "the type of this file is unknown", hint)
    elif content is not Content.ARCHIVE:
        message, hint = (
            "an OCI image is for containers",
            "write type: container and source.archive",
        )
        yield origins.error(url, "contradiction", message, hint)
    elif download.checksum is not None:
        message = "PVE can't check the checksum of an OCI image"
        yield origins.error((*path, "checksum"), "contradiction", message, "remove checksum")
