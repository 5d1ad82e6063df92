"""Build the status of a cluster with the managed VM ``web`` and the unmanaged VM ``mail``."""

from dataclasses import replace

from qlop.model.features.oversight import WatchReport
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.observed.usage import FileSystem, StorageUsage, Usage, VmDetails
from qlop.model.status.status import BEFORE_FIRST_CYCLE, NodeStatus, SubjectStatus
from qlop.model.units import GIB
from qlop.model.verdict import Converged
from tests import builders as b

MAIL = b.guest(101, name="mail", config=b.config())
WEB = SubjectStatus(
    name="web",
    service=b.WEB,
    vmid=b.WEB_VMID,
    node=b.PVE1,
    power=Power.RUNNING,
    verdict=Converged(),
    kind=GuestKind.VM,
    is_in_service=True,
)
NODES = tuple(
    NodeStatus(name=name, online=True, guests=0, memory_bytes=1, memory_promised_bytes=0)
    for name in b.NODES
)
STATUS = replace(
    BEFORE_FIRST_CYCLE,
    at=b.NOW,
    observed_at=b.NOW,
    reconciled_at=b.NOW,
    leading=True,
    quorate=True,
    nodes=NODES,
    subjects=(WEB,),
    unmanaged=(b.unmanaged(),),
    guests={b.WEB_VMID: b.guest(), MAIL.vmid: MAIL},
    watched=WatchReport(),
)


def with_file_systems(percents, vmid=b.WEB_VMID):
    """Return the status in which each mount point of a VM is so full."""
    disks = tuple(
        FileSystem(mountpoint=path, used_bytes=percent * GIB, total_bytes=100 * GIB)
        for path, percent in percents.items()
    )
    return replace(STATUS, usage=Usage(details={vmid: VmDetails(file_systems=disks)}))


def with_storage(percent, plugin="nfs"):
    """Return the status in which the storage ``nas`` is so full."""
    storage = StorageUsage(
        storage=b.NAS, node=None, used_bytes=percent * GIB, total_bytes=100 * GIB, plugin=plugin
    )
    return replace(STATUS, usage=Usage(storages=(storage,)))
