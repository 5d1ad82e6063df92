"""Answer whether a node has a volume of a guest."""

from qlop.model.guest import start_needs
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.state import Observed
from qlop.model.observed.vmid_uses import VolumePlace
from qlop.model.reading import Known


def place_of(volume: str, vmid: VmId, node: NodeName) -> VolumePlace:
    """Return the list in which a node shows a volume."""
    return VolumePlace(vmid=vmid, node=node, storage=StorageId(volume.partition(":")[0]))


def has(observed: Observed, place: VolumePlace, volume: str) -> bool | None:
    """Return whether a volume is at a place, None if that is unknown."""
    listed = observed.target_volumes.get(place)
    if not isinstance(listed, Known) or is_hidden(observed, place):
        return None
    return start_needs.is_among(volume, [stored.volume for stored in listed.value])


def is_hidden(observed: Observed, place: VolumePlace) -> bool:
    """Return whether PVE silently leaves out the disks of a guest, as for a read-only token."""
    rights = observed.own_rights
    return rights is not None and not rights.sees_disks(place.vmid, place.storage)
