"""Define the state of a Ceph cluster that runs on the nodes."""

from dataclasses import dataclass, field


@dataclass(slots=True, kw_only=True)
class Ceph:
    """A cluster with one pool. Each of its nodes has a monitor, a manager and an OSD."""

    nodes: list[str]
    min_size: int = 2
    recovery_s: float = 120.0
    """How long the data is degraded after an OSD is back."""
    outages: dict[tuple[str, str], tuple[float, float]] = field(default_factory=dict)
    """The start and end of the last failure of a daemon, by its kind and node."""
    flags: set[str] = field(default_factory=set)
    muted: set[str] = field(default_factory=set)
    epoch: int = 1
    """The version of the OSD map, which has the settings of the pools."""
    host_suffix: str = ""
    """Follows the name of the node in its CRUSH host, which PVE reports as the host of an OSD."""
