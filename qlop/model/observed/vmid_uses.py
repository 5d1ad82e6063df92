"""Describe which VMIDs still have volumes, backups or backup jobs."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from qlop.model.ids import NodeName, VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredVolume:
    """A backup or a disk image of a VMID, as seen from ``node``."""

    vmid: VmId
    volume: str
    node: NodeName
    is_backup: bool
    taken_at: datetime | None = None
    """None for an unfinished backup: it uses the VMID, but is never the newest backup."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VmidUses:
    """Leftovers of earlier guests, which a new guest with the same VMID would inherit.

    ``volumes`` has one volume for each VMID: the newest backup, or else a disk image.
    """

    volumes: Mapping[VmId, StoredVolume] = field(default_factory=dict)
    in_jobs: frozenset[VmId] = frozenset()
    """VMIDs in backup jobs."""
    unread: tuple[str, ...] = ()
    """What could not be read, with the reason. Any VMID may be in use there."""
