"""Ask once for each storage whose retention deletes backups that the manifests keep.

The journal has the approved retention for each node, because it may come from ``/etc/vzdump.conf``.
The record follows a retention that people loosen, so that each tighter one asks again.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.features.backups.plan import by_storage, foreign_jobs
from qlop.features.backups.plan.foreign_jobs import Threat
from qlop.features.backups.plan.retention import rivals
from qlop.model.action.action import EditObject
from qlop.model.action.action_id import action_id
from qlop.model.archives import backup_failure, backup_job
from qlop.model.archives.retention import (
    Retention,
    RetentionApproved,
    RetentionPolicy,
    storage_key,
)
from qlop.model.guest.impact import Impact
from qlop.model.ids import NodeName, ServiceName, StorageId
from qlop.model.messages.text import names_text
from qlop.model.orders.orders import approval_id
from qlop.model.plan.plan import Change, PlannedObject
from qlop.model.units import counted
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder


def plan_questions(builder: PlanBuilder) -> list[PlannedObject]:
    """Ask for each such retention, or record its approval. Return the approved ones, for the fuse."""
    policies = (service.backup for service in builder.inputs.desired.services.values())
    storages = sorted({policy.storage for policy in policies if policy is not None})
    storages = [storage for storage in storages if not by_storage.may_override(builder, storage)]
    for storage in storages:
        _follow_looser(builder, storage)
    limited = [storage for storage in storages if _has_retention(builder, storage)]
    if not limited:
        return []
    threats: list[Threat] = []
    for judgement in foreign_jobs.judged(builder).values():
        threats += [threat for threat in judgement.threats if threat.job is None]

    approved = []
    for storage in limited:
        here = [threat for threat in threats if threat.policy.storage == storage]
        if not here:
            continue
        request = _request(storage, here)
        if held := _ask(builder, request, storage):
            builder.set_object_verdict(request.action.subject, held)
        else:
            _record(builder, request, here)
            approved.append(request)
    return approved


def _retentions(builder: PlanBuilder, storage: StorageId) -> Iterator[tuple[NodeName, Retention]]:
    for node in sorted(builder.inputs.observed.nodes):
        if defaults := by_storage.defaults_of(builder, node, storage):
            yield node, defaults.keep


def _has_retention(builder: PlanBuilder, storage: StorageId) -> bool:
    return any(not keep.keeps_everything for _, keep in _retentions(builder, storage))


def _follow_looser(builder: PlanBuilder, storage: StorageId) -> None:
    for node, keep in _retentions(builder, storage):
        answer = by_storage.answer_for(builder, node, storage)
        if answer is None or answer.policy.keep == keep:
            continue
        if rivals.includes(keep, answer.policy.keep):
            looser = replace(answer.policy, keep=keep)
            builder.journal_notes.append(replace(answer, at=builder.inputs.now, policy=looser))


def _request(storage: StorageId, threats: Sequence[Threat]) -> PlannedObject:
    """Return what a person approves. It is never sent to PVE."""
    retentions = " and ".join(sorted({threat.keep.pve_text() for threat in threats}))
    about = backup_job.retention_of_storage(storage)
    edit = EditObject(about=about, options={backup_job.PRUNE: retentions})
    keeps = " and ".join(sorted({threat.policy.keep.text() for threat in threats}))
    guests = names_text(sorted(threat.name for threat in threats))
    reason = (
        f"The retention of storage {storage} ({retentions}) deletes more backups of {guests} than"
        f" qlop would with backup.keep: {keeps}. PVE applies it after each backup"
    )
    lost: list[str] = []
    for threat in threats:
        lost += [backup.volume.partition("/")[2] for backup in threat.lost]
    if lost:
        waiting = names_text(sorted(threat.name for threat in threats if threat.lost))
        reason += f". The next backups of {waiting} would delete {counted(len(lost), 'backup')}"
    return PlannedObject(
        id=action_id(edit),
        action=edit,
        reason=reason,
        found=None,
        impact=Impact.DATA_LOSS,
        changes=tuple(
            Change(field="backup", old=name, new="", impact=Impact.DATA_LOSS) for name in lost
        ),
        shortens=frozenset(threat.guest.vmid for threat in threats if threat.lost),
        hints=(backup_failure.keeping_all(storage),),
    )


def _ask(builder: PlanBuilder, request: PlannedObject, storage: StorageId) -> Held | None:
    """Return None if a person has approved the retention, otherwise ask for that."""
    question = Held(
        reason=Hold.BACKUPS_AT_RISK,
        message=f"{request.reason}. Until you decide, a scheduled backup replaces at most one"
        " backup that the manifest keeps, and only one that qlop has made. Otherwise it waits.",
        remedy=f"{backup_failure.keeping_all(storage)} Or let PVE delete them, for all guests on"
        f" this storage: `qlop approve {approval_id(request.id)}`.",
        repeats_request=True,
    )
    return approvals.require(builder, request, f"the retention of storage {storage}", question)


def _record(builder: PlanBuilder, request: PlannedObject, threats: Sequence[Threat]) -> None:
    storage = threats[0].policy.storage
    asked = {threat.keep for threat in threats}
    for node, keep in _retentions(builder, storage):
        if keep in asked:
            note = RetentionApproved(
                at=builder.inputs.now,
                service=ServiceName(""),
                name=request.action.subject,
                keys=(storage_key(storage, node),),
                policy=RetentionPolicy(keep=keep, cron="", place=storage),
                approval=request.id,
            )
            builder.journal_notes.append(note)
