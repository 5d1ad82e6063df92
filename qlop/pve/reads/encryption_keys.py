"""Compare the encryption keys of backups with the keys that their storages have now.

A Proxmox Backup Server lists and verifies a backup without its key. PVE has one key for each
storage, and deletes it together with the storage (``on_delete_hook`` in ``PBSPlugin.pm``).
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import TypeVar

from qlop.model.archives import NO_FINGERPRINT, Archive, Verification
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedBackup
from qlop.model.reading import Known, Unknown
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers import parse_archives
from qlop.pve.reads import api_reads

TIMEOUT_S = 30.0

Backup = TypeVar("Backup", Archive, ObservedBackup)
Keys = Known[Mapping[StorageId, str]] | Unknown


async def read(api: PveApi) -> Keys:
    """Return the fingerprint of the key of each backup server."""
    return await api_reads.ask(api, read_calls.storages(), parse_archives.parse_keys, TIMEOUT_S)


async def checked(api: PveApi, backups: tuple[Backup, ...]) -> Known[tuple[Backup, ...]] | Unknown:
    """Return the result of ``compared``. The keys are read only if a backup is encrypted."""
    return (
        compared(backups, await read(api)) if any(one.key for one in backups) else Known(backups)
    )


def compared(backups: tuple[Backup, ...], keys: Keys) -> Known[tuple[Backup, ...]] | Unknown:
    """Return the backups. Those that their storage can't decrypt have ``KEY_MISSING``."""
    known = keys.value if isinstance(keys, Known) else {}
    if unread := next((one for one in backups if one.key and one.storage not in known), None):
        why = keys.reason if isinstance(keys, Unknown) else "PVE does not list it"
        return Unknown(f"the encryption key of storage {unread.storage} is unknown: {why}")
    return Known(
        tuple(
            one
            if one.verification is Verification.FAILED
            or _fits(one.key, known.get(one.storage, ""))
            else replace(one, verification=Verification.KEY_MISSING)
            for one in backups
        )
    )


def _fits(needed: str, given: str) -> bool:
    """Return whether a key may fit. Without fingerprints, only reading the backup shows that."""
    return needed in {"", given} or (bool(given) and NO_FINGERPRINT in {needed, given})
