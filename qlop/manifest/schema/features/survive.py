"""The schema of ``survive``, ``ha`` and ``replication``."""

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types

_OFF = "`false` switches this feature off, even if a profile declares it."


class Survive(ManifestModel):
    """The guests start on another node if their node fails. See [survive](nodes.md#survive-a-dead-node)."""

    enabled: bool | None = Field(None, description=_OFF)
    max_data_loss: field_types.Span | None = Field(
        None,
        description="How much data the guest may lose when its node fails. `5m` means the data"
        " of the last five minutes. Required.",
    )


class Ha(ManifestModel):
    """An HA resource for each guest, with a strict rule for the nodes that have its disks."""

    enabled: bool | None = Field(None, description=_OFF)
    max_restart: int | None = Field(
        None, ge=0, le=10, description="How often PVE repeats a failed start; 1 by default."
    )
    max_relocate: int | None = Field(
        None,
        ge=0,
        le=10,
        description="On how many other nodes PVE tries to start the guest after that; 1 by default.",
    )


class Replication(ManifestModel):
    """Replication jobs that copy the disks on local ZFS to other nodes."""

    enabled: bool | None = Field(None, description=_OFF)
    every: field_types.Span | None = Field(
        None,
        description="The time between two replications. It must divide an hour or a day evenly,"
        " as `10m` and `2h` do. By default, qlop calculates it from `survive`, or uses `15m`.",
    )
    nodes: list[field_types.NodeRef] | None = Field(
        None,
        min_length=2,
        description="The nodes that have the disks, including the guest's own. By default qlop"
        " chooses them.",
    )
    rate: int | None = Field(None, ge=1, description="The limit for each job, in MB/s.")
