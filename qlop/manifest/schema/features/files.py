"""The schema of configuration files in guests."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest.health_and_updates import UnitName
from qlop.manifest.schema.secrets import FileSecret
from qlop.manifest.schema.values import field_types

FilePath = Annotated[
    str, field_types.Matching(r"(?:/\.?[A-Za-z0-9_@+-][A-Za-z0-9_@+.-]{0,200})+", "absolute path")
]
FileMode = Annotated[str, field_types.Matching(r"0[0-7]{3}", 'file mode, such as "0644"')]
CommandWord = Annotated[str, field_types.Matching(r"[ -~]{1,500}", "word of a command (ASCII)")]


class GuestFile(ManifestModel):
    """A configuration file in each VM of the service. See [files](software.md#files)."""

    path: FilePath = Field(description="Where the file is. Its folder must exist.")
    content: str = Field(description="The text of the file, at most 32 KiB.")
    secrets: list[FileSecret] | None = Field(
        None, description="The secrets that replace `{secret:NAME}` in `content`."
    )
    mode: FileMode = Field("0644", description='Its permissions, in quotes; `"0644"` by default.')
    comment: Literal["#", ";", "//", "--"] = Field(
        "#", description="How a comment begins in this file; `#` by default."
    )
    check: list[CommandWord] | None = Field(
        None,
        description="A command that must accept the new file before it is used. `{file}` is"
        " the path of the new file.",
    )
    reload: UnitName | None = Field(
        None,
        description="A systemd unit that qlop reloads after the file has changed. A unit that"
        " can't reload is restarted.",
    )
