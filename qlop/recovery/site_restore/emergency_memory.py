"""Count only the memory of guests that run, or that PVE HA or qlop will start."""

from collections.abc import Collection

from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.recovery.site_restore import ha_guests
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.builder.plan_builder import PlanBuilder


def recount(
    builder: PlanBuilder, left_off: Collection[GuestName], stranded: Collection[VmId]
) -> None:
    """Release what is only promised. The ``stranded`` guests get their room from the plan."""
    capacity = builder.capacity
    for vmid, guest in builder.inputs.observed.guests.items():
        if guest.template:
            continue
        want = capacity.manifests.get(vmid)
        promised = promised_bytes(guest, want)
        if vmid in stranded:
            needed = 0
        elif guest.power is not Power.STOPPED or guest.ha_state == "started":
            needed = guest.memory_bytes
        elif _is_kept_off_by_ha(guest) or (want is not None and want.name in left_off):
            needed = 0
        else:
            needed = promised
        capacity.reserve_memory(guest.node, needed - promised)
        if vmid in stranded and want is not None:
            capacity.move_guest_away(guest.node, want.service)


def _is_kept_off_by_ha(guest: ObservedGuest) -> bool:
    return guest.ha_state == "error" or guest.ha_state in ha_guests.LEFT_OFF
