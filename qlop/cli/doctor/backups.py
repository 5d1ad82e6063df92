"""Remind of the encryption keys of backup servers, which are lost together with the cluster."""

from qlop.model.check_result import CheckResult, skipped
from qlop.model.reading import Unknown
from qlop.ports import PveApi
from qlop.pve.reads import encryption_keys


async def check(api: PveApi) -> list[CheckResult]:
    """Return a result for each storage that encrypts. qlop can't see a copy of a key."""
    found = await encryption_keys.read(api)
    if isinstance(found, Unknown):
        return [skipped(f"It is unknown whether a storage encrypts backups: {found.reason}")]
    return [
        skipped(
            f"Storage {name} encrypts backups. Without its key, none of them can be restored."
            " qlop can't check that you have a copy.",
            f"Keep /etc/pve/priv/storage/{name}.enc outside the cluster, with the entry of {name}"
            " in /etc/pve/storage.cfg. See docs/emergencies.md#keep-outside-the-cluster.",
        )
        for name, key in sorted(found.value.items())
        if key
    ]
