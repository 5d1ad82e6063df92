"""Derive what a command would read after the failure of a node. This costs no call of the API."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.archives.archives import Archives, refused_in, unread_text
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.offline_node import LastCopy, OfflineNode
from qlop.model.observed.state import BackupSearch, Observed, ObservedBackup
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known, Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.storage_homes import homes_of, lost_with
from qlop.rules.dead_node import means
from qlop.rules.existence import last_seen

_OFFLINE = Unknown("its node is offline")


def with_answers(inputs: PlanInput, cycle: Plan | None) -> PlanInput:
    """Return the input with the data of the status in place of the answers for a command."""
    observed = inputs.observed
    observed = replace(
        observed.with_offers(),
        token_rights=observed.own_rights,
        archives=observed.archives or observed.listed_backups,
        backup_contents={**(observed.opened_backups or {}), **observed.backup_contents},
        backup_search=BackupSearch(),
        vmid_uses=None,
        tasks=tuple(task for task in observed.tasks if task.exit_status),
    )
    records = dict(inputs.history.last_known)
    unrecorded = cycle.seen if cycle is not None else None
    if cycle is None and not records:  # A site without manifests has no journal.
        unrecorded = last_seen.changes(PlanBuilder(inputs))
    if unrecorded is not None:
        records |= {known.vmid: known for known in unrecorded.guests}
    return replace(inputs, observed=observed, history=replace(inputs.history, last_known=records))


def after_failure(inputs: PlanInput, node: NodeName) -> PlanInput:
    """Return the input in which a node has just failed, while the daemon was looking."""
    observed = _without_storages(inputs.observed, lost_with(homes_of(inputs), node))
    own = [guest for guest in observed.guests.values() if guest.node == node]
    guests = dict(observed.guests)
    for guest in own:
        guests[guest.vmid] = replace(guest, power=Power.UNKNOWN, lock="", config=_OFFLINE)
    storages = dict(observed.storages)
    for place, storage in observed.storages.items():
        # After the loss of the only node, a new one would find the shared storages.
        if storage.node == node and not (storage.shared and len(observed.nodes) == 1):
            storages[place] = replace(storage, active=False)
    nodes = {**observed.nodes, node: replace(observed.nodes[node], online=False)}
    outage = OfflineNode(
        node=node,
        since=inputs.now,
        copies=tuple(_last_copies(observed, [guest.vmid for guest in own])),
        running=tuple(guest.vmid for guest in own if guest.power is not Power.STOPPED),
    )
    observed = replace(observed, nodes=nodes, guests=guests, storages=storages)
    if observed.archives is not None:
        observed = _with_backups(observed, observed.archives, _vmids_of(inputs, node), node)
    history = replace(inputs.history, offline_nodes={**inputs.history.offline_nodes, node: outage})
    return replace(inputs, observed=observed, history=history)


def _without_storages(observed: Observed, lost: set[StorageId]) -> Observed:
    """Return the observation without the storages whose server has died, and their backups."""
    if not lost:
        return observed

    def rest_of(archives: Archives | None) -> Archives | None:
        if archives is None:
            return None
        lists = {name: own for name, own in archives.on_storage.items() if name not in lost}
        return replace(archives, on_storage=lists)

    return replace(
        observed,
        storages={
            at: store for at, store in observed.storages.items() if store.storage not in lost
        },
        archives=rest_of(observed.archives),
        listed_backups=rest_of(observed.listed_backups),
    )


def _last_copies(observed: Observed, vmids: list[VmId]) -> Iterator[LastCopy]:
    for vmid in vmids:
        for job in means.jobs_of(vmid, observed):
            if job.has_state:
                yield LastCopy(vmid=vmid, target=job.target, synced_at=job.synced_at)


def _vmids_of(inputs: PlanInput, node: NodeName) -> set[VmId]:
    """Return the present and the former VMIDs of the managed guests of a node."""
    vmids = set()
    for known in inputs.history.last_known.values():
        if known.node == node and known.replica is not None:
            vmids |= {known.vmid, *(turn.vmid for turn in known.line)}
    return vmids


def _with_backups(
    observed: Observed, archives: Archives, vmids: set[VmId], dead: NodeName
) -> Observed:
    """Return the observation with those backups of some guests that outlive a node."""
    backups, gaps, contents = {}, {}, dict(observed.backup_contents)
    shared = {name for name in archives.on_storage if observed.is_shared(name)}
    for vmid in vmids:
        listed = []
        for archive in archives.everywhere(vmid, None):
            is_local = archive.storage not in shared
            if not archive.size_bytes or (is_local and archive.node == dead):
                continue
            content = contents.get(archive.volume)
            if is_local and isinstance(content, Known):
                contents[archive.volume] = Known(replace(content.value, node=archive.node))
            listed.append(
                ObservedBackup(
                    volume=archive.volume,
                    storage=archive.storage,
                    node=archive.node,
                    kind=archive.kind,
                    taken_at=archive.taken_at,
                    verification=archive.verification,
                    notes=archive.notes,
                )
            )
        backups[vmid] = Known(tuple(listed))
        gaps[vmid] = tuple(
            unread_text([name], refused_in(archives))
            for name in sorted(archives.on_storage)
            if not isinstance(archives.of(vmid, None, name), Known)
        )
    return replace(observed, backups=backups, backup_gaps=gaps, backup_contents=contents)
