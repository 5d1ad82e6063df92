"""Hold an applied configuration of the virtual networks."""

from collections.abc import Mapping
from dataclasses import dataclass, field

Entries = Mapping[str, Mapping[str, str]]


@dataclass(frozen=True, slots=True, kw_only=True)
class AppliedSdn:
    """The zones and vnets at the time of an apply. ``version`` counts the applies."""

    version: int = 0
    zones: Entries = field(default_factory=dict)
    vnets: Entries = field(default_factory=dict)

    def zones_of(self, node: str) -> Entries:
        """Return the zones that include a node."""
        return {
            name: zone
            for name, zone in self.zones.items()
            if node in zone.get("nodes", node).split(",")
        }

    def vnets_of(self, node: str) -> Entries:
        """Return the vnets whose zone includes a node (``get_local_vnets``)."""
        zones = self.zones_of(node)
        return {name: vnet for name, vnet in self.vnets.items() if vnet.get("zone") in zones}
