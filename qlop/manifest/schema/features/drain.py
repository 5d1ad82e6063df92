"""The schema of ``policy.rebalance``."""

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types


class RebalancePart(ManifestModel):
    """When VMs move from full nodes to emptier ones."""

    window: field_types.Name | None = Field(
        None,
        description="The window of `policy.windows` in which qlop moves VMs by itself. Without"
        " this key, only `qlop rebalance` moves VMs.",
    )
    min_gain: field_types.ShareOfWhole | None = Field(
        None,
        description="qlop moves a VM only if that lowers the assigned share of memory on the"
        " fuller node by at least this much; 10% by default.",
    )
    move_cost: field_types.ShareOfWhole | None = Field(
        None,
        description="How much more a move must gain for each 100 GiB that it has to copy; 10% by default.",
    )
