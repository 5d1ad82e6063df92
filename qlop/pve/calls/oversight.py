"""Return the call for the ZFS pools of a node. Pure."""

from qlop.model.ids import NodeName
from qlop.ports import Method, PveCall

NO_ZFS = "zfsutils-linux not installed"
"""The error of a node that can have no pools (``get_pool_data``, PVE/API2/Disks/ZFS.pm)."""


def zfs_pools(node: NodeName) -> PveCall:
    """Read the imported pools with their health."""
    return PveCall(method=Method.GET, route="/nodes/{node}/disks/zfs", at={"node": node})
