"""The schema of the source of a guest."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import ConfigDict, Field, GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, core_schema

from qlop.manifest.schema import suggestions
from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types, pve_limits
from qlop.manifest.schema.values.value_formats import invalid_value

# The schema of files that qlop fetches, and their short names.

_DEBIAN = "https://cloud.debian.org/images/cloud"
_UBUNTU = "https://cloud-images.ubuntu.com/releases"
_ALMA = "https://repo.almalinux.org/almalinux/9/cloud/x86_64/images"

CLOUD_IMAGES: Mapping[str, tuple[str, str]] = {
    "debian-13": (f"{_DEBIAN}/trixie/latest/debian-13-generic-amd64.qcow2", "SHA512SUMS"),
    "debian-12": (f"{_DEBIAN}/bookworm/latest/debian-12-generic-amd64.qcow2", "SHA512SUMS"),
    "ubuntu-26.04": (
        f"{_UBUNTU}/26.04/release/ubuntu-26.04-server-cloudimg-amd64.img",
        "SHA256SUMS",
    ),
    "ubuntu-24.04": (
        f"{_UBUNTU}/24.04/release/ubuntu-24.04-server-cloudimg-amd64.img",
        "SHA256SUMS",
    ),
    "almalinux-9": (f"{_ALMA}/AlmaLinux-9-GenericCloud-latest.x86_64.qcow2", "CHECKSUM"),
}
"""The URL of each image, and the file with its checksum in the same folder."""

APPLIANCES: Mapping[str, str] = {
    "debian-13": "debian-13-standard.tar.zst",
    "debian-12": "debian-12-standard.tar.zst",
    "ubuntu-26.04": "ubuntu-26.04-standard.tar.zst",
    "ubuntu-24.04": "ubuntu-24.04-standard.tar.zst",
    "almalinux-9": "almalinux-9-default.tar.xz",
    "rockylinux-9": "rockylinux-9-default.tar.xz",
}
"""The package of each archive in PVE's index, with the ending of its file."""

_HTTP = r"https?://[^\s/@]+/[!-~]{1,2000}"
_OCI = r"docker://[a-z0-9][a-zA-Z0-9_.:/-]{0,250}:\w[\w.-]{0,127}"
_ALGORITHMS = {64: "sha256", 128: "sha512"}


def _url(value: object) -> str:
    if isinstance(value, str) and re.fullmatch(f"{_HTTP}|{_OCI}", value, re.ASCII):
        return value
    raise invalid_value(  # The value is not shown, because it may have a password.
        "malformed",
        "this is not a valid URL of a file",
        "write https://HOST/PATH without a user and spaces, or docker://NAME:TAG",
    )


def _checksum(value: object) -> str:
    text = value.strip() if isinstance(value, str) else ""
    if re.fullmatch(_HTTP, text):
        return text
    found = re.fullmatch(r"(?:(sha256|sha512): ?)?([0-9a-f]+)", text.lower())
    algorithm = _ALGORITHMS.get(len(found[2])) if found else None
    if found and algorithm and found[1] in {None, algorithm}:
        return f"{algorithm}:{found[2]}"
    raise invalid_value(
        "malformed",
        "this is not a valid checksum",
        "write the 64 digits of SHA-256, the 128 of SHA-512, or the URL of a file with checksums",
    )


_TEXT = (("type", "string"),)


class Download(ManifestModel):
    """A file that qlop fetches. See [templates](templates.md#files-by-url)."""

    url: Annotated[str, field_types.Formatted(_url, _TEXT)] = Field(
        description="Address of the file; `docker://NAME:TAG` for an OCI image."
    )
    checksum: Annotated[str, field_types.Formatted(_checksum, _TEXT)] | None = Field(
        None,
        description="SHA-256 or SHA-512 of the download, or the URL of the publisher's file with"
        " checksums. Required, except for an OCI image.",
    )
    format: pve_limits.DiskFormat | None = Field(
        None,
        description="Format of the disk image, if qlop can't recognize it from the first bytes"
        " of the file. By default, the ending of the file name decides. For `.img`, qlop"
        " assumes `qcow2`, or `raw` if the file is compressed.",
    )


@dataclass(frozen=True, slots=True)
class _TextOrDownload:
    """Allow a volume or one of the short ``names`` instead of a download."""

    names: Collection[str] = ()

    def __get_pydantic_core_schema__(
        self, source: object, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        return core_schema.no_info_wrap_validator_function(
            self._read,
            handler.generate_schema(Download),
            serialization=core_schema.simple_ser_schema("any"),
            metadata={"pydantic_js_functions": [self._json]},
        )

    def _read(self, value: object, download: core_schema.ValidatorFunctionWrapHandler) -> object:
        if not isinstance(value, str):
            return download(value)
        if value.startswith(("http://", "https://", "docker://")):
            hint = "write {url: URL, checksum: CHECKSUM}"
            raise invalid_value("malformed", "a URL is not valid here", hint)
        if value in self.names or re.fullmatch(field_types.VOLUME_PATTERN, value):
            return value
        names = f", or one of {', '.join(self.names)}" if self.names else ""
        forms = f"write a volume (storage:path), {{url: URL, checksum: CHECKSUM}}{names}"
        hint = suggestions.did_you_mean(value, self.names, forms)
        raise invalid_value("malformed", f"{value!r} is not a valid volume or short name", hint)

    def _json(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        volume = {"type": "string", "pattern": field_types.VOLUME_PATTERN}
        names = [{"enum": [*self.names]}] if self.names else []
        return {"anyOf": [*names, volume, handler(core.get("schema", core))]}


DiskImage = Annotated[Download | str, _TextOrDownload(tuple(CLOUD_IMAGES))]
Iso = Annotated[Download | str, _TextOrDownload()]
Archive = Annotated[Download | str, _TextOrDownload(tuple(APPLIANCES))]


# The schema of the source of a guest.


class Clone(ManifestModel):
    """Clone a template."""

    template: field_types.TemplateRef | None = Field(
        None,
        description="Name of a Template document, or VMID or name of a template in PVE. If"
        " several templates have this name, qlop prefers the one on the node of the new guest,"
        " and then one whose disks that node can reach. If several fit equally, it creates no"
        " guest. Required.",
    )
    full: bool | None = Field(
        None,
        description="Copy the disks (`true`, the default) or link to the template's (`false`).",
    )
    storage: field_types.StorageRef | None = Field(
        None,
        description="Storage for the copied disks; by default that of the template. Not for a"
        " linked clone.",
    )
    follow: bool | None = Field(
        None,
        description="Replace the guests when the Template has a new version. qlop begins with"
        " one guest, works in the maintenance windows, and asks for no approval. **Data on the"
        " system disk is not kept.** Requires `whenMissing: recreate`. `false` by default.",
    )


class BackupSource(ManifestModel):
    """Restore a backup as a new guest, with new MAC addresses."""

    volume: field_types.BackupVolume | None = Field(
        None,
        description="The backup (`nas:backup/vzdump-qemu-110-2026_12_01-02_00_00.vma.zst`)."
        " Required.",
    )
    storage: field_types.StorageRef | None = Field(
        None,
        description="Storage for all disks; by default each disk returns to its old storage.",
    )


class Source(ManifestModel):
    """How the guest is created. Write exactly one of these keys.

    If you change the source of an existing guest, qlop replaces the guest by a new one. The
    replacement needs an approval, unless `changes` allows it.
    """

    model_config = ConfigDict(json_schema_extra={"maxProperties": 1})

    clone: Clone | None = Field(None, description="Clone a template.")
    image: DiskImage | None = Field(
        None,
        description="VM: a disk image that becomes the first disk of `disks`. Write a volume"
        " (`local:import/debian.qcow2`), a download, or a short name (`debian-13`). For a short"
        " name qlop builds a template with the guest agent. See [templates](templates.md).",
    )
    iso: Iso | None = Field(
        None,
        description="VM: an installation medium in drive `ide2`: a volume"
        " (`local:iso/debian-12.8.0-amd64-netinst.iso`), or a download.",
    )
    archive: Archive | None = Field(
        None,
        description="Container: a template archive. Write a volume"
        " (`local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst`), a download, or a short name"
        " (`debian-13`).",
    )
    backup: Annotated[BackupSource, field_types.Shorthand("volume")] | None = Field(
        None,
        description="A backup of a guest. `backup: VOLUME` is short for `backup: {volume:"
        " VOLUME}`. To restore a guest that exists or existed, use `qlop restore`.",
    )
    empty: Literal[True] | None = Field(
        None, description="VM: empty disks, for a boot from the network."
    )
    existing: Literal[True] | None = Field(
        None,
        description="An existing guest, to be adopted with `qlop adopt`. Requires `vmid`;"
        " qlop never creates this guest. Its tags and its name in PVE stay"
        " unchanged unless `tags` and `guestName` are set.",
    )
