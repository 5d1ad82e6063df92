"""The schema of the pools in the Cluster document."""

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types


class Pool(ManifestModel):
    """A resource pool. Services put their guests into it with `pool`."""

    name: field_types.PoolRef = Field(description="Name in PVE.")
    comment: field_types.Comment | None = Field(
        None, description="Comment. qlop adds its owner mark."
    )
