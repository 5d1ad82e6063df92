"""Tell a guest from the next one with its VMID. PVE offers the lowest free VMID for a new guest."""

from datetime import datetime

from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import CREATION_LOCKS
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.base import GuestIdentity
from qlop.model.reading import Known


def identity_of(guest: ObservedGuest, *, is_managed: bool) -> GuestIdentity:
    """Return what to store, in order to recognize a guest later."""
    hardware_id = guest.config.value.hardware_id if isinstance(guest.config, Known) else ""
    return GuestIdentity(
        vmid=guest.vmid, name=guest.name, hardware_id=hardware_id, is_managed=is_managed
    )


def is_reused(known: GuestIdentity | None, observed: Observed, since: datetime) -> bool:
    """Return whether another guest has got the VMID. A restored guest is the same one."""
    guest = observed.guests.get(known.vmid) if known else None
    if known is None or guest is None or not isinstance(guest.config, Known):
        return False
    if guest.lock in CREATION_LOCKS or not guest.config.value.hardware_id:
        return False  # PVE writes the id only at the end of a restore.
    has_other_id = known.hardware_id not in {"", guest.config.value.hardware_id}
    if known.hardware_id.startswith("uuid:"):
        return has_other_id

    # The id of a container is its MAC address, which an edit can change. So two signs are needed.
    has_other_name = guest.name != known.name
    if has_other_id == has_other_name:
        return has_other_id
    deletions = (task for task in observed.tasks if task.verb in TRAITS[Verb.DESTROY].tasks)
    return any(task.vmid == guest.vmid and task.started_at > since for task in deletions)
