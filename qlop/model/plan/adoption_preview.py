"""Describe what the adoption of a guest would change."""

from dataclasses import dataclass

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.plan.plan import Change
from qlop.model.verdict import Held


@dataclass(frozen=True, slots=True, kw_only=True)
class AdoptionPreview:
    """What happens if the guest ``vmid`` is adopted as ``name``.

    ``writes`` are the changes of the adoption itself. ``held`` is the reason why the guest is not
    adopted, or None. ``changes`` and ``reasons`` are the changes that qlop would make afterwards.
    """

    name: GuestName
    service: ServiceName
    index: int
    vmid: VmId
    kind: GuestKind
    node: NodeName
    writes: tuple[Change, ...] = ()
    held: Held | None = None
    changes: tuple[Change, ...] = ()
    reasons: tuple[str, ...] = ()

    @property
    def fits(self) -> bool:
        """Return whether the guest matches its manifest."""
        return self.held is None
