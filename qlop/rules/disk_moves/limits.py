"""Say which format the copy of a disk gets, and which disks PVE moves only while a VM is off.

Both depend on the machine version. From version 10, PVE attaches disks with ``-blockdev``.
"""

from qlop.model.guest import start_needs
from qlop.model.guest.guest import Disk, GuestKind, Power
from qlop.model.observed.move_facts import MoveFacts, MoveQuestion, StorageOption
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import ObservedGuest
from qlop.model.outcomes import detach
from qlop.model.plan.questions import Questions
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.volume_chains import BLOCKDEV, Chains, starts_old, version_in
from qlop.rules.data.snapshot_support import needs_qcow2
from qlop.rules.ownership.marks import config_of

_PVE_WITH_BLOCKDEV = (9, 0)
_PVE_WITH_QCOW2_TPM = (9, 1)
_PVE_WITH_PROTECTED_VOLUMES = (9, 2, 22)
"""The oldest node that can have pve-container 6.1.16, whose ``move_volume`` checks the protection."""
_OLD_MACHINE = "the machine version of the VM is below 10"


class Limits:
    """The limits of the moves of one guest. It asks only for the facts on which they depend.

    ``unread`` names a fact that was needed and is unknown. The answers are then guesses.
    """

    def __init__(self, builder: PlanBuilder, guest: ObservedGuest) -> None:
        self._builder = builder
        self._guest = guest
        self._have = config_of(guest)
        self.unread = ""

    def format_on(self, target: ObservedStorage, slot: str, declared: str | None) -> str:
        """Return the format of the copy. That of a VM's disk allows snapshots where one does.

        PVE would keep raw (``resolve_dst_disk_format``). For containers, see ``alloc_disk``.
        """
        if self._guest.kind is GuestKind.CONTAINER:
            return "subvol" if target.plugin == "zfspool" else "raw"
        if declared == "raw" or not needs_qcow2(target) or self.is_too_old_for(target):
            return "raw"
        if slot.startswith("tpmstate") and self._is_node_older(_PVE_WITH_QCOW2_TPM):
            return "raw"
        if self._has(target, StorageOption.CHAINS):
            if self._is_node_older(_PVE_WITH_BLOCKDEV):  # It does not know volume chains yet.
                return "raw"
        elif not target.holds_files:
            return "raw"
        return (declared if target.holds_files else None) or "qcow2"

    def is_too_old_for(self, target: ObservedStorage) -> bool:
        """Return whether the VM would not start with qcow2 there."""
        if self._guest.kind is GuestKind.CONTAINER:
            return False
        chains = Chains(self._builder.capacity, self._guest.node, self._have.options)
        refuses = chains.refuses_qcow2(target.storage)
        if refuses is None:
            self.unread = f"the configuration of storage {target.storage}"
        return bool(refuses)

    def is_protected(self) -> bool:
        """Return whether PVE refuses the move because of the option ``protection``."""
        if self._guest.kind is GuestKind.VM or not detach.is_protected(self._have):
            return False
        return not self._is_node_older(_PVE_WITH_PROTECTED_VOLUMES)

    def why_off(
        self, disk: Disk, source: ObservedStorage, target: ObservedStorage, new_format: str
    ) -> str:
        """Return why a disk of a VM can't move while the VM runs, empty if it can."""
        if new_format == "qcow2" and self._has(target, StorageOption.CHAINS) and self._runs_old():
            return f"{_OLD_MACHINE} until its next start"
        if disk.slot.startswith("efidisk"):
            # Other storages round the size up, and only ``blockdev_mirror`` hides that from QEMU.
            return _OLD_MACHINE if not target.holds_files and self._runs_old() else ""

        # This follows ``clone_disk_check_io_uring``.
        aio = disk.properties.get("aio")
        if aio not in {None, "io_uring"} or self._allows_io_uring(target, disk, source):
            return ""
        if aio is not None:
            return f"{disk.slot} has aio: io_uring"
        has_io_uring = self._allows_io_uring(source, disk, source) and self._runs_old()
        return _OLD_MACHINE if has_io_uring else ""

    def _allows_io_uring(
        self, storage: ObservedStorage, disk: Disk, source: ObservedStorage
    ) -> bool:
        """Follow ``storage_allows_io_uring_default`` and ``drive_uses_cache_direct``."""
        if storage.plugin != "rbd":
            return storage.plugin not in {"lvm", "cifs"}
        if cache := disk.properties.get("cache"):
            is_direct = cache in {"off", "none", "directsync"}
        else:
            is_direct = source.plugin != "btrfs" or self._has(source, StorageOption.NOCOW)
        return is_direct or not self._has(storage, StorageOption.KRBD)

    def _runs_old(self) -> bool:
        """Return whether the process is below version 10. It may be older than its node's QEMU."""
        if self._guest.power is Power.STOPPED:
            return self._starts_old()
        if (machine := self._facts.running_machine) is not None:
            return version_in(machine) < BLOCKDEV
        if self._have.pending.isdisjoint({"machine", "ostype"}) and self._starts_old():
            return True
        self.unread = "the machine version of the running VM"
        return True

    def _starts_old(self) -> bool:
        """Return whether the next start gives the VM a version below 10 (``get_vm_machine``)."""
        options = self._have.options
        is_pinned = start_needs.of_hardware(self._guest.kind, options, []).machine_version
        return starts_old(options) or (not is_pinned and self._is_node_older(_PVE_WITH_BLOCKDEV))

    def _is_node_older(self, than: tuple[int, ...]) -> bool:
        release = self._facts.release
        if release is None:
            self.unread = f"the version of {self._guest.node}"
        return release is None or release < than

    def _has(self, storage: ObservedStorage, option: StorageOption) -> bool:
        self._ask()  # A move needs fresh settings.
        enabled = self._builder.inputs.observed.storage_options.get(storage.storage)
        if enabled is None:
            self.unread = f"the configuration of storage {storage.storage}"
        return option in (enabled or ())

    @property
    def _facts(self) -> MoveFacts:
        self._ask()
        return self._builder.inputs.observed.move_facts.get(self._guest.vmid, MoveFacts())

    def _ask(self) -> None:
        guest = self._guest
        is_running = guest.kind is GuestKind.VM and guest.power is not Power.STOPPED
        question = MoveQuestion(vmid=guest.vmid, node=guest.node, is_running=is_running)
        self._builder.ask(Questions(disk_moves=frozenset({question})))
