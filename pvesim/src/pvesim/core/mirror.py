"""Simulate the servers from which images, their checksums and container archives come.

A file has a few bytes of content, so its checksum is real. Its size in PVE is ``size_bytes``. The
names of ``CHECKSUM_FILES`` exist in every folder, and list the files of this folder.
"""

import bz2
import gzip
import hashlib
import lzma
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from pvesim.cluster_spec import GIB, MirrorFileSpec
from pvesim.core.software import Os, Software

ARCHIVES = "http://download.proxmox.com/images/system"
"""The folder of the archives in the index of each node."""

CHECKSUM_FILES = {"SHA256SUMS": "sha256", "SHA512SUMS": "sha512", "CHECKSUM": "sha256"}

_DEBIAN = "https://cloud.debian.org/images/cloud"
_UBUNTU = "https://cloud-images.ubuntu.com/releases"
_ALMA = "https://repo.almalinux.org/almalinux/9/cloud/x86_64/images"
_IMAGES = (
    f"{_DEBIAN}/trixie/latest/debian-13-generic-amd64.qcow2",
    f"{_DEBIAN}/bookworm/latest/debian-12-generic-amd64.qcow2",
    f"{_UBUNTU}/26.04/release/ubuntu-26.04-server-cloudimg-amd64.img",
    f"{_UBUNTU}/24.04/release/ubuntu-24.04-server-cloudimg-amd64.img",
    f"{_ALMA}/AlmaLinux-9-GenericCloud-latest.x86_64.qcow2",
)
_ARCHIVES = (
    "almalinux-9-default_20240911_amd64.tar.xz",
    "debian-12-standard_12.12-1_amd64.tar.zst",
    "debian-13-standard_13.6-1_amd64.tar.zst",
    "rockylinux-9-default_20240912_amd64.tar.xz",
    "ubuntu-24.04-standard_24.04-2_amd64.tar.zst",
    "ubuntu-26.04-standard_26.04-1_amd64.tar.zst",
)
_COMPRESS: Mapping[str, Callable[[bytes], bytes]] = {
    "xz": lambda data: lzma.compress(data, preset=0),
    "gz": lambda data: gzip.compress(data, mtime=0),
    "bz2": bz2.compress,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorFile:
    """A file. ``unpacked`` is its content without the compression that its name has."""

    content: bytes
    unpacked: bytes = b""
    size_bytes: int = 0
    software: Software = field(default_factory=lambda: Software(os=Os.PLAIN))


class MirrorDownError(ConnectionRefusedError):
    """The server of a URL does not answer."""


class Mirror:
    """The files by URL. The query of a URL is ignored.

    ``faults`` has ``down``, ``corrupt`` or ``missing`` for all URLs that contain its key.
    """

    def __init__(self, files: Iterable[MirrorFileSpec] = ()) -> None:
        self.files: dict[str, MirrorFile] = {}
        self.faults: dict[str, str] = {}
        self.address = ""
        """``http://127.0.0.1:PORT`` while the mirror is served there."""
        self._versions: dict[str, int] = {}
        for url in _IMAGES:
            self.publish(MirrorFileSpec(url=url))
        for name in _ARCHIVES:
            self.publish(MirrorFileSpec(url=f"{ARCHIVES}/{name}", size_gib=0.12))
        for file in files:
            self.publish(file)

    def publish(self, spec: MirrorFileSpec, software: Software | None = None) -> None:
        """Add a file, or replace it. Without a text, each version has another content."""
        version = self._versions[spec.url] = self._versions.get(spec.url, 0) + 1
        data = (spec.text or f"{spec.url} {version}").encode()
        compress = None if ".tar." in spec.url else _COMPRESS.get(spec.url.rpartition(".")[2])
        self.files[spec.url] = MirrorFile(
            content=compress(data) if compress else data,
            unpacked=data,
            size_bytes=int(spec.size_gib * GIB),
            software=software or Software(os=Os(spec.os)),
        )

    def fault_of(self, url: str) -> str:
        """Return what is wrong with a URL, empty if nothing is."""
        return next((fault for part, fault in self.faults.items() if part in url), "")

    def get(self, url: str) -> MirrorFile | None:
        """Return the file that a server sends, None for the status 404.

        Raises:
            MirrorDownError: the server refuses the connection.
        """
        url = re.split(r"[?#]", url)[0]
        fault, file = self.fault_of(url), self.files.get(url)
        if fault == "down":
            raise MirrorDownError("Connection refused")
        if fault == "missing":
            return None
        if file is None:
            return self._checksums(url)
        if fault == "corrupt":
            return MirrorFile(content=file.content + b"?", size_bytes=file.size_bytes)
        return file

    def url_of(self, path: str) -> str:
        """Return the URL of the file that the mirror serves on loopback as ``/HOST/PATH``."""
        path = path.partition("?")[0]
        plain = f"http:/{path}"
        is_plain = any(url.startswith(plain.rpartition("/")[0] + "/") for url in [*self.files])
        return plain if is_plain else f"https:/{path}"

    def software_of(self, data: bytes) -> Software:
        """Return the software of an uploaded disk image, which may be an unpacked file."""
        found = (file.software for file in self.files.values() if file.unpacked == data)
        return next(found, Software(os=Os.PLAIN))

    def _checksums(self, url: str) -> MirrorFile | None:
        folder, _, name = url.rpartition("/")
        lines = [
            f"{hashlib.new(CHECKSUM_FILES[name], file.content).hexdigest()}  {parts[2]}\n"
            for one, file in [*self.files.items()]
            if name in CHECKSUM_FILES and (parts := one.rpartition("/"))[0] == folder
        ]
        return MirrorFile(content="".join(lines).encode()) if lines else None
