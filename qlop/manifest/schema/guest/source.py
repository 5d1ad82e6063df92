"""The schema of the source of a guest."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest import images
from qlop.manifest.schema.values import field_types


class Clone(ManifestModel):
    """Clone a template."""

    template: field_types.TemplateRef | None = Field(
        None,
        description="Name of a Template document, or VMID or name of a template in PVE. With a"
        " name, a template on the chosen node"
        " is preferred; otherwise one whose disks that node can reach. Required.",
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
        description="Replace the guests when the Template has a new version: one guest first, in"
        " the maintenance windows, without an approval. **Data on the system disk is not kept.**"
        " Requires `whenMissing: recreate`. `false` by default.",
    )


class BackupSource(ManifestModel):
    """Restore a backup as a new guest, with new MAC addresses."""

    volume: field_types.Volume | None = Field(
        None,
        description="The backup (`nas:backup/vzdump-qemu-110-2026_12_01-02_00_00.vma.zst`)."
        " Required.",
    )
    storage: field_types.StorageRef | None = Field(
        None,
        description="Storage for all disks; by default each goes to the storage on which it was.",
    )


class Source(ManifestModel):
    """How the guest is created: exactly one of these keys.

    If you change the source of an existing guest, it is replaced by a new one. This needs an
    approval, unless `changes` allows it.
    """

    model_config = ConfigDict(json_schema_extra={"maxProperties": 1})

    clone: Clone | None = Field(None, description="Clone a template.")
    image: images.DiskImage | None = Field(
        None,
        description="VM: a disk image that becomes the first disk of `disks`: a volume"
        " (`local:import/debian.qcow2`), a download, or a short name (`debian-13`). For a short"
        " name qlop builds a template with the guest agent. See [templates](templates.md).",
    )
    iso: images.Iso | None = Field(
        None,
        description="VM: an installation medium in drive `ide2`: a volume"
        " (`local:iso/debian-12.8.0-amd64-netinst.iso`), or a download.",
    )
    archive: images.Archive | None = Field(
        None,
        description="Container: a template archive: a volume"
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
