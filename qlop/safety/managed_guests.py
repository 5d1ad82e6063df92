"""Find the managed guests for the audit, independently of the planner."""

from dataclasses import dataclass

from qlop.model.desired.state import DesiredGuest, WhenMissing
from qlop.model.guest.owner_mark import OwnerMark, is_ours
from qlop.model.guest.purpose import Purpose, purpose_of
from qlop.model.ids import VmId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.reading import Known


@dataclass(frozen=True, slots=True)
class ManagedGuest:
    """A guest with an owner mark of this cluster that was written for its VMID."""

    guest: ObservedGuest
    config: GuestConfig
    mark: OwnerMark


def managed_guests(source: PlanInput) -> dict[VmId, ManagedGuest]:
    """Return the managed guests by VMID."""
    found = {}
    for vmid, guest in source.observed.guests.items():
        config = known_config(guest)
        if config is not None and is_ours(config.mark, source.desired.cluster.name, vmid):
            found[vmid] = ManagedGuest(guest, config, config.mark)
    return found


def known_config(guest: ObservedGuest | None) -> GuestConfig | None:
    """Return the configuration of a guest, None if it is missing or could not be read."""
    return guest.config.value if guest is not None and isinstance(guest.config, Known) else None


def is_data(want: DesiredGuest, slot: str = "") -> bool:
    """Return whether a disk of a guest that has run holds data. Without ``slot``: any disk."""
    if want.when_missing is WhenMissing.RECREATE:
        return any(disk.persistent for disk in want.disks if slot in {"", disk.slot})
    return slot != "efidisk0"


def is_on_template(planned: PlannedAction) -> bool:
    """Return whether an action is for a VM of a template. ``check_templates`` checks that."""
    return purpose_of(planned.service) is Purpose.TEMPLATE
