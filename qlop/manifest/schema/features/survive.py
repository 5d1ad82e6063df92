"""The schema of ``survive``, ``ha`` and ``replication``."""

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types

_OFF = "`false`: off, also if a profile declares it."


class Survive(ManifestModel):
    """The guests start on another node if their node fails. See [survive](nodes.md#survive-a-dead-node)."""

    enabled: bool | None = Field(None, description=_OFF)
    max_data_loss: field_types.Span | None = Field(
        None, description="The data of how much time a failover may lose (`5m`). Required."
    )


class Ha(ManifestModel):
    """An HA resource for each guest, with a strict rule for the nodes that have its disks."""

    enabled: bool | None = Field(None, description=_OFF)
    max_restart: int | None = Field(
        None, ge=0, le=10, description="How often PVE repeats a failed start; 1 by default."
    )
    max_relocate: int | None = Field(
        None, ge=0, le=10, description="How many other nodes PVE tries then; 1 by default."
    )


class Replication(ManifestModel):
    """Replication jobs that copy the disks on local ZFS to other nodes."""

    enabled: bool | None = Field(None, description=_OFF)
    every: field_types.Span | None = Field(
        None,
        description="The interval. It must divide an hour or a day. By default it follows from"
        " `survive`, or is `15m`.",
    )
    nodes: list[field_types.NodeRef] | None = Field(
        None,
        min_length=2,
        description="The nodes that have the disks, including the guest's own. By default qlop"
        " chooses them.",
    )
    rate: int | None = Field(None, ge=1, description="The limit for each job, in MB/s.")
