"""The schema of the inventory in the Cluster document."""

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types


class NodeHardware(ManifestModel):
    """The hardware of a node, for the handbook. It changes nothing in the cluster."""

    node: field_types.NodeRef = Field(description="Name of the node.")
    model: str | None = Field(None, description="Maker and model (`Dell R250`).")
    serial: str | None = Field(None, description="Serial number or service tag.")
    rack: str | None = Field(None, description="Room and rack (`server room, rack A`).")
    position: str | None = Field(None, description="Position in the rack (`U12`).")
