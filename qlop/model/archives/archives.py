"""Describe the archives of guests on PVE's storages, whoever has made them."""

import hashlib
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import field
from datetime import datetime
from enum import Enum

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import ClusterName, NodeName, StorageId, VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.value_class import value_class

# Define whether a backup was verified.


class Verification(Enum):
    """Whether a backup was verified."""

    GOOD = "good"
    FAILED = "failed"
    PENDING = "pending"
    """The storage has not verified this backup yet."""
    NOT_OFFERED = "not-offered"
    """The storage does not verify backups."""
    KEY_MISSING = "key-missing"
    """The backup is encrypted with a key that its storage does not have, so PVE can't read it."""


NO_FINGERPRINT = "1"
"""What PVE shows for a key that is too old to have a fingerprint."""


def key_text(key: str) -> str:
    """Return "encryption key" with the beginning of a fingerprint, as the backup server shows it."""
    return "encryption key" if key == NO_FINGERPRINT else f"encryption key {key[:23]}"


def no_key_text(storage: StorageId, key: str) -> str:
    """Return why a backup with ``KEY_MISSING`` can't be restored."""
    return f"storage {storage} does not have its {key_text(key)}"


# Describe the backups on the storages of the cluster, and what the storages can do.

_MARK = re.compile(r"(?P<daily>\(daily\) )?\[qlop/v1 (?P<cluster>\S+)\]$")
_ORDERED = "(qlop backup)"
ORDERED_NOTES = f"{{{{guestname}}}} {_ORDERED}"
"""The notes of a backup that a person has ordered. Without qlop's mark, ``keep`` ignores it."""
_CONTAINER = re.compile(r"vzdump-lxc-|backup/ct/")
"""In the file name of a container's backup, or in its group on a Proxmox Backup Server."""


@value_class
class Archive:
    """A backup of a guest. ``taken_at`` is its start, ``notes`` has the first line of its notes."""

    vmid: VmId
    kind: GuestKind
    volume: str
    storage: StorageId
    node: NodeName
    taken_at: datetime
    size_bytes: int
    verification: Verification = Verification.NOT_OFFERED
    is_protected: bool = False
    notes: str = ""
    key: str = ""
    """The fingerprint of its encryption key, empty if it is not encrypted."""
    verified_at: datetime | None = field(default=None, compare=False)
    """When its last verification began, by the clock of the backup server."""

    @property
    def lacks_key(self) -> bool:
        """Return whether its storage can't decrypt it."""
        return self.verification is Verification.KEY_MISSING

    @property
    def has_failed(self) -> bool:
        """Return whether it has failed its verification."""
        return self.verification is Verification.FAILED

    @property
    def is_usable(self) -> bool:
        """Return whether nothing speaks against a restore from this backup."""
        return self.size_bytes > 0 and not self.has_failed and not self.lacks_key


@value_class
class PruneRequest:
    """A question to PVE: which backups of a guest would ``keep`` delete?"""

    storage: StorageId
    vmid: VmId
    kind: GuestKind
    keep: str
    """The rules, as in PVE's option ``prune-backups``."""


def is_prune_refusal(answer: Reading[tuple[str, ...]] | None) -> bool:
    """Return whether a backup server has failed a preview. PVE does not say why."""
    return isinstance(answer, Unknown) and "error pruning backups" in answer.reason


@value_class
class Archives:
    """The backups of all guests, with data about storages and nodes that backups depend on."""

    on_storage: Mapping[StorageId, Reading[Mapping[VmId, tuple[Archive, ...]]]]
    """The backups of each guest on each storage, oldest first."""
    encrypting: Reading[frozenset[StorageId]]
    """The storages that encrypt backups."""
    zones: Mapping[NodeName, str] = field(default_factory=dict)
    """The time zone of each node that answered."""
    single: Mapping[StorageId, Mapping[VmId, tuple[Archive, ...]]] = field(default_factory=dict)
    """The VMIDs for which a storage has answered, although its whole list is unknown."""
    idle_nodes: frozenset[NodeName] = frozenset()
    """The nodes that have no backup job left to run, and whose last backups are in the lists."""

    @property
    def is_whole(self) -> bool:
        """Return whether each storage has listed all its backups."""
        return all(isinstance(listed, Known) for listed in self.on_storage.values())

    def of(
        self, vmid: VmId, kind: GuestKind | None, storage: StorageId
    ) -> Reading[tuple[Archive, ...]]:
        """Return the backups of a guest on a storage, oldest first. ``kind`` None: of any kind."""
        found = self.on_storage.get(storage, Unknown(f"storage {storage} is not available"))
        if vmid in self.single.get(storage, ()):
            found = Known(self.single[storage])
        if not isinstance(found, Known):
            return found
        backups = found.value.get(vmid, ())
        return Known(tuple(backup for backup in backups if kind in {None, backup.kind}))

    def everywhere(self, vmid: VmId, kind: GuestKind | None) -> list[Archive]:
        """Return the backups of a VMID on the storages that have answered, oldest first."""
        lists = (self.of(vmid, kind, name) for name in self.on_storage)
        found = (one for listed in lists if isinstance(listed, Known) for one in listed.value)
        return sorted(found, key=lambda one: (one.taken_at, one.volume))

    def lacks_key(self, volume: str, vmid: VmId) -> bool:
        """Return whether a backup is listed, and its storage can't decrypt it."""
        listed = self.of(vmid, None, StorageId(volume.partition(":")[0]))
        found = listed.value if isinstance(listed, Known) else ()
        return any(one.volume == volume and one.lacks_key for one in found)


OF_THE_SYSTEM = "local"
"""The storage on the root file system of each node."""


@value_class
class DisabledStorage:
    """A storage whose backups are unread. Some people enable it only for the night."""

    since: datetime
    """When this process first saw it disabled."""
    nodes: frozenset[NodeName] = frozenset()
    """The nodes to which it is limited, empty if it is for all."""


def refused_in(lists: Archives | None) -> tuple[StorageId, ...]:
    """Return the storages whose lists PVE has refused to the API token."""
    answers = lists.on_storage.items() if lists is not None else ()
    return tuple(
        name for name, found in answers if isinstance(found, Unknown) and found.is_refused
    )


def unread_text(storages: Sequence[StorageId], refused: Collection[StorageId] = ()) -> str:
    """Return why the content of storages is unknown. A refusal is no silence."""
    if names := [name for name in storages if name in refused]:
        return f"PVE does not let the API token list storage {', '.join(names)}"
    return f"storage {', '.join(storages)} does not answer"


def disabled_text(storage: str) -> str:
    """Return why the backups on a disabled storage are unknown."""
    return f"storage {storage} is disabled"


def enabling(storages: Sequence[str]) -> Remedy:
    """Return how to make the backups on disabled storages readable."""
    commands = (command("pvesm", "set", name, "--disable", 0) for name in storages)
    parts = [Remedy(", " if index else "", one) for index, one in enumerate(commands)]
    return Remedy("To enable the storage, run on a node: ", *parts, ".")


def locked_out(backups: Collection[Archive]) -> list[Archive]:
    """Return the backups without a key of which no other storage has a usable copy."""
    usable = {(one.vmid, one.taken_at) for one in backups if one.is_usable}
    return [one for one in backups if one.lacks_key and (one.vmid, one.taken_at) not in usable]


def by_guest(backups: Iterable[Archive]) -> Mapping[VmId, tuple[Archive, ...]]:
    """Return the backups of each guest, oldest first."""
    found: dict[VmId, list[Archive]] = {}
    for backup in sorted(backups, key=lambda backup: (backup.taken_at, backup.volume)):
        found.setdefault(backup.vmid, []).append(backup)
    return {vmid: tuple(own) for vmid, own in found.items()}


def checksum_of(backups: Iterable[Archive]) -> str:
    """Return a text that is the same only for the same backups."""
    volumes = "\n".join(sorted(backup.volume for backup in backups))
    return hashlib.sha256(volumes.encode()).hexdigest()[:12]


def notes_template(cluster: ClusterName) -> str:
    """Return the notes of qlop's backups, with a placeholder of PVE for the guest's name."""
    return f"{{{{guestname}}}} [qlop/v1 {cluster}]"


def daily_notes(cluster: ClusterName) -> str:
    """Return the notes of a scheduled backup that is the only one of its day."""
    return f"{{{{guestname}}}} (daily) [qlop/v1 {cluster}]"


def is_daily(backup: Archive) -> bool:
    """Return whether a backup has these notes."""
    found = _MARK.search(backup.notes)
    return found is not None and found["daily"] is not None


def is_made_by_qlop(backup: Archive, clusters: Collection[ClusterName]) -> bool:
    """Return whether qlop or one of its jobs made a backup. ``clusters``: all names so far."""
    return cluster_in(backup.notes) in clusters


def is_sent_by_qlop(backup: Archive, clusters: Collection[ClusterName]) -> bool:
    """Return whether qlop made a backup, also on the order of a person."""
    return is_made_by_qlop(backup, clusters) or backup.notes.endswith(_ORDERED)


def cluster_in(notes: str) -> ClusterName | None:
    """Return the cluster whose qlop wrote the notes of a backup, None if no qlop did."""
    found = _MARK.search(notes)
    return ClusterName(found["cluster"]) if found is not None else None


def guest_name_in(notes: str) -> str:
    """Return the name of the guest in the notes of a backup, as qlop and PVE write it by default."""
    return _MARK.sub("", notes).strip()


def kind_of(volume: str) -> GuestKind:
    """Return whether a backup contains a VM or a container."""
    return GuestKind.CONTAINER if _CONTAINER.search(volume) is not None else GuestKind.VM
