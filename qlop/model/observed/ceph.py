"""Find the storages and the guests that are on Ceph."""

from qlop.model.guest import start_needs
from qlop.model.ids import StorageId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known

PLUGINS = frozenset({"rbd", "cephfs"})


def is_on_ceph(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether a guest needs a disk or a file on Ceph to start."""
    if not isinstance(guest.config, Known):
        return False
    have = guest.config.value
    needs = start_needs.of_hardware(guest.kind, have.options, [*have.disks.values()])
    names = (*needs.storages, *(StorageId(one.partition(":")[0]) for one in needs.volumes))
    storages = (observed.storages.get((name, guest.node)) for name in names)
    return any(one and one.plugin in PLUGINS for one in storages)
