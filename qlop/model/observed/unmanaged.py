"""Describe a guest that is unmanaged or has an unknown owner, with the reason."""

from typing import override

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.value_class import value_class


@value_class
class Unmanaged:
    """A guest that qlop does not change. ``name`` is the name in PVE, or empty."""

    vmid: VmId
    name: str
    kind: GuestKind
    node: NodeName
    why: str
    is_released: bool = False
    """A person has released it, and has not ordered its adoption since."""

    @override
    def __str__(self) -> str:
        return f"{self.name or 'unnamed'} ({self.vmid})"
