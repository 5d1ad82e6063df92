"""Describe the resource mappings of PVE: names for devices and directories of the nodes."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from qlop.model.ids import NodeName
from qlop.model.reading import Known, Unknown


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceMapping:
    """A mapping. ``devices`` has the number of its devices on each node that has one."""

    devices: Mapping[NodeName, int]
    moves_live: bool = False
    checks: Mapping[NodeName, str] = field(default_factory=dict, repr=False)
    """The error of each node that has looked for its devices, empty if it has found them."""


Mappings = Mapping[str, Known[Mapping[str, ResourceMapping]] | Unknown]
"""The mappings that the token sees, by kind (``pci``, ``usb``, ``dir``) and name."""
