"""The schema of ``policy.rebalance``."""

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types


class RebalancePart(ManifestModel):
    """When VMs move from full nodes to emptier ones."""

    window: field_types.Name | None = Field(
        None,
        description="A name from `policy.windows`. Without it, only `qlop rebalance` moves VMs.",
    )
    min_gain: field_types.ShareOfWhole | None = Field(
        None,
        description="How much a move must lower the assigned memory of the fuller node; 10% by default.",
    )
    move_cost: field_types.ShareOfWhole | None = Field(
        None,
        description="Additional gain that a move needs for each 100 GiB to copy; 10% by default.",
    )
