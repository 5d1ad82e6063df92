"""Find out whether a Proxmox Backup Server lets PVE delete backups.

Its manual recommends to deny that. Only a preview of the pruning shows it, and only for a guest
with a backup (``prune_backups`` in PVE/Storage/PBSPlugin.pm).
"""

from collections.abc import Mapping

from qlop.guests.builder.plan_facts import PlanFacts, once_per_plan
from qlop.model.archives import PruneRequest, is_made_by_qlop
from qlop.model.ids import StorageId
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.verdict import Held, Hold

_REFUSED = "error pruning backups"


@once_per_plan
def previews(facts: PlanFacts) -> Mapping[StorageId, PruneRequest]:
    """Return one preview for each backup server with a backup of a managed guest."""
    observed, managed, names = facts.source.observed, facts.replicas, facts.cluster_names
    servers = {store.storage for store in observed.storages.values() if store.plugin == "pbs"}
    lists = observed.archives.on_storage if observed.archives is not None else {}
    found = {}
    for storage in servers:
        listed = lists.get(storage)
        own = listed.value.items() if isinstance(listed, Known) else ()
        backup = min(
            (backups[-1] for vmid, backups in own if backups and vmid in managed),
            key=lambda backup: (not is_made_by_qlop(backup, names), backup.vmid),
            default=None,
        )
        if backup is not None:
            found[storage] = PruneRequest(
                storage=storage, vmid=backup.vmid, kind=backup.kind, keep="keep-last=1"
            )
    return found


def refusal_in(storage: StorageId, answer: Reading[tuple[str, ...]] | None) -> Held | None:
    """Return the hold if the answer to a preview is a refusal."""
    if not isinstance(answer, Unknown) or _REFUSED not in answer.reason:
        return None
    return Held(
        reason=Hold.DENIED,
        message=f"The Proxmox Backup Server of storage {storage} refuses to delete backups. Its"
        " user probably lacks Datastore.Prune. Backups continue, and backup.keep is not applied.",
        remedy="Remove backup.keep from the manifest, and add a prune job on the backup server. Or"
        " give the user of the storage the role DatastorePowerUser there.",
    )
