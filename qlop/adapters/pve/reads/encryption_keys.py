"""Compare the encryption keys of backups with the keys that their storages have now.

A Proxmox Backup Server lists and verifies a backup without its key. PVE has one key for each
storage, and deletes it together with the storage (``on_delete_hook`` in ``PBSPlugin.pm``).
It uses the file of the key, which a person can copy or delete without changing the fingerprint
in ``storage.cfg``. So one backup of each key is opened.
"""

import asyncio
import re
from collections.abc import Mapping
from dataclasses import replace

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_archives
from qlop.adapters.pve.reads import api_reads
from qlop.model.archives.archives import NO_FINGERPRINT, Archive, Verification
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.state import ObservedBackup
from qlop.model.reading import Known, Unknown
from qlop.ports import PveApi

TIMEOUT_S = 30.0
OPEN_TIMEOUT_S = 10.0
KEY_ERROR = re.compile("wrong key|missing key|no encryption key file")

Keys = Known[Mapping[StorageId, str]] | Unknown


async def read(api: PveApi) -> Keys:
    """Return the fingerprint of the key of each backup server."""
    return await api_reads.ask(api, read_calls.storages(), parse_archives.parse_keys, TIMEOUT_S)


async def checked[Backup: (Archive, ObservedBackup)](
    api: PveApi, backups: tuple[Backup, ...], keys: Keys | None = None
) -> Known[tuple[Backup, ...]] | Unknown:
    """Return the result of ``compared``. Nothing is read unless a backup is encrypted."""
    encrypted = [one for one in backups if one.key and one.verification is not Verification.FAILED]
    if not encrypted:
        return Known(backups)
    newest = {
        (one.storage, one.key): one
        for one in sorted(encrypted, key=lambda one: one.taken_at)
        if one.key != NO_FINGERPRINT
    }
    answers = await asyncio.gather(*(_opens(api, one.node, one.volume) for one in newest.values()))
    tried = {pair: fits for pair, fits in zip(newest, answers, strict=True) if fits is not None}
    return compared(backups, keys or await read(api), tried)


async def _opens(api: PveApi, node: NodeName, volume: str) -> bool | None:
    """Return whether PVE can decrypt a backup, None if it fails for another reason."""
    answer = await api_reads.read(api, read_calls.backup_config(node, volume), OPEN_TIMEOUT_S)
    if isinstance(answer, Known):
        return True
    return False if KEY_ERROR.search(answer.reason) else None


def compared[Backup: (Archive, ObservedBackup)](
    backups: tuple[Backup, ...], keys: Keys, tried: Mapping[tuple[StorageId, str], bool]
) -> Known[tuple[Backup, ...]] | Unknown:
    """Return the backups. Those that their storage can't decrypt have ``KEY_MISSING``.

    ``tried`` says whether a storage has opened a backup with a key. Otherwise fingerprints decide.
    """
    known = keys.value if isinstance(keys, Known) else {}
    if unread := next((one for one in backups if one.key and one.storage not in known), None):
        why = keys.reason if isinstance(keys, Unknown) else "PVE does not list it"
        return Unknown(f"the encryption key of storage {unread.storage} is unknown: {why}")
    return Known(
        tuple(
            one
            if one.verification is Verification.FAILED
            or tried.get((one.storage, one.key), _fits(one.key, known.get(one.storage, "")))
            else replace(one, verification=Verification.KEY_MISSING)
            for one in backups
        )
    )


def _fits(needed: str, given: str) -> bool:
    """Return whether a key may fit. Without fingerprints, only reading the backup shows that."""
    return needed in {"", given} or (bool(given) and NO_FINGERPRINT in {needed, given})
