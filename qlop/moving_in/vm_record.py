"""Describe the copy of a VM from another cluster, as it is saved before each step."""

from dataclasses import dataclass
from enum import Enum

from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.state import GuestConfig


class VmStep(Enum):
    """The steps in their order."""

    SHUT_DOWN = "shut down"
    BACK_UP = "back up"
    RESTORE = "restore"
    START = "start"
    DONE = "done"
    UNDO = "undo"
    UNDONE = "undone"


@dataclass(frozen=True, slots=True, kw_only=True)
class VmRecord:
    """A copy and its next step. The notes of its backup contain ``id``."""

    id: str
    name: str
    identity: tuple[str, ...]
    old_vmid: VmId
    old_node: NodeName
    vmid: VmId
    node: NodeName
    backup_storage: StorageId
    storage: StorageId
    was_running: bool
    boots: bool
    """Whether the source started with its node."""
    step: VmStep = VmStep.SHUT_DOWN
    starts: tuple[str, ...] = ()
    """The tasks that started the source before its backup. After another one, the backup is old."""


def identity_of(config: GuestConfig) -> tuple[str, ...]:
    """Return the UUID and the MAC addresses of a VM. Its copy has the same."""
    return tuple(
        filter(None, (config.hardware_id, *sorted(nic.mac for nic in config.nics.values())))
    )
