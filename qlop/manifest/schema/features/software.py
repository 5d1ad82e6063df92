"""The schema of playbooks, scripts and updates of packages."""

from typing import Annotated, Any, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.maintenance_windows import WindowOrName
from qlop.manifest.schema.secrets import FileSecret
from qlop.manifest.schema.values import field_types

ProvisionPath = Annotated[
    str,
    field_types.Matching(
        r"provision(?:/[A-Za-z0-9_][A-Za-z0-9_.@+-]*)+",
        "path in the folder provision (provision/web/site.yml)",
    ),
]
VariableName = Annotated[
    str, field_types.Matching(r"[A-Za-z_][A-Za-z0-9_]*", "name of a variable (db_host)")
]
GroupName = Annotated[str, field_types.Matching(r"[A-Za-z_][A-Za-z0-9_-]*", "name of a group")]


class Provision(ManifestModel):
    """Ansible playbooks or a script for each guest. See [software](software.md)."""

    playbooks: list[ProvisionPath] | None = Field(
        None, description="Playbooks, in order. The guest gets all files in their folders."
    )
    script: ProvisionPath | None = Field(
        None, description="A script instead of playbooks. The guest gets all files in its folder."
    )
    include: list[ProvisionPath] | None = Field(
        None, description="Further files and folders for the guest, such as `provision/roles`."
    )
    vars: dict[VariableName, Any] | None = Field(
        None,
        description="Variables for the playbooks. A script gets them in its environment. Put"
        " passwords into `secrets`, not here.",
    )
    secrets: dict[VariableName, FileSecret] | None = Field(
        None, description="Variables with secret values: `db_password: {secret: simrs-db}`."
    )
    groups: list[GroupName] | None = Field(
        None,
        description="More Ansible groups for the guest. The guest is always in the group of its service.",
    )
    timeout: field_types.Seconds | None = Field(
        None,
        description="qlop stops a run that takes longer than this, and reports it as failed;"
        " 30m by default.",
    )
    drift: Literal["report", "correct", "ignore"] | None = Field(
        None,
        description="What happens if `ansible-playbook --check` finds a difference; `report` by"
        " default. With `ignore`, no check runs.",
    )
    check_every: field_types.Seconds | None = Field(
        None, description="The time between two such checks; 6h by default, at least 10m."
    )
    via: Literal["agent", "ssh"] | None = Field(
        None,
        description="How qlop connects to the guest: by default `agent`, for containers `ssh`.",
    )


class OsUpdates(ManifestModel):
    """Regular updates of the packages in Debian and Ubuntu. See [software](software.md#updates)."""

    enabled: bool | None = Field(None, description="`false` switches inherited updates off.")
    window: WindowOrName | None = Field(
        None, description="When updates may begin: a name from `policy.windows`, or a window."
    )
    rollback: Literal["none", "auto"] | None = Field(
        None,
        description="What happens after a bad update. `none` (the default): the snapshot is kept"
        " for you. `auto`: qlop asks to roll back the disks, and **all data written since then is"
        " lost**.",
    )
    snapshot: bool | None = Field(
        None, description="Take a snapshot before each update; `true` by default."
    )
    reboot: bool | None = Field(
        None, description="Reboot in the window if an update requires it; `true` by default."
    )
