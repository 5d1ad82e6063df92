"""Keep the snapshot that PVE can't delete while the VM runs.

This is the newest snapshot of a VM whose TPM state is a chain of qcow2 volumes
(``assert_tpm_snapshot_delete_possible`` in PVE/API2/Qemu.pm). On LVM, qcow2 is always a chain. For
other storages it is an option that qlop does not read, so the first refusal shows it.
"""

from qlop.guests.builder.capacity import storage_on
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.action.action import Verb
from qlop.model.action.action_id import subject_and_verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known


def undeletable_with_tpm(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> dict[str, str]:
    """Return this snapshot with the reason, if qlop has taken it."""
    tpm = have.disks.get("tpmstate0")
    if tpm is None or tpm.storage is None or not tpm.volume.endswith(".qcow2"):
        return {}
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    newest = max(listed, key=lambda one: one.taken_at or builder.source.now, default=None)
    if guest.power is Power.STOPPED or newest is None or not newest.ours:
        return {}
    storage = storage_on(builder.source.observed, tpm.storage, guest.node)
    was_refused = any(
        subject_and_verb(action) == (want.name, Verb.DELETE_SNAPSHOT.value)
        and f"top-most snapshot of TPM state '{tpm.volume}'" in failure.message
        for action, failure in builder.source.history.failures.items()
    )
    if not was_refused and (storage is None or storage.plugin != "lvm"):
        return {}
    return {
        newest.name: f"snapshot {newest.name} is kept until the VM is stopped or has a newer"
        f" snapshot, because its TPM state is a volume chain on {tpm.storage}"
    }
