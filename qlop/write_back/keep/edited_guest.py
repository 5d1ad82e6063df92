"""Describe the guest for which a manifest is edited. The daemon hands this to its worker."""

from collections.abc import Iterator

from qlop.model.cluster.cluster_object import is_ours
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.remedy import Remedy
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.backup_jobs import known_jobs
from qlop.rules.existence import last_seen, missing_guest
from qlop.rules.removal import backup_protection
from qlop.write_back.keep.live_guest import LiveGuest


@value_class
class NewGuest:
    """An unmanaged guest, and the cluster around it."""

    name: str
    vmid: VmId
    inputs: PlanInput


@value_class
class DeletedGuest:
    """A guest that is missing, or is a template now. With an ``obstacle``, its manifest must stay."""

    name: GuestName
    service: DesiredService
    facts: str
    """Who has deleted the guest, and its newest backup."""
    obstacle: str
    is_template: bool = False
    chores: tuple[str, ...] = ()
    """What a deletion without *Purge* has left in PVE, and what its last backup needs."""


EditedGuest = LiveGuest | DeletedGuest | NewGuest


def deleted_guest(inputs: PlanInput, plan: Plan, name: GuestName) -> DeletedGuest | None:
    """Return a guest of the manifests that is reported as missing, None for any other name."""
    want, verdict = inputs.desired.guests.get(name), plan.verdicts.get(name)
    held = held_in(verdict.verdict) if verdict is not None else None
    if want is None or held is None or held.reason not in {Hold.MISSING, Hold.IS_TEMPLATE}:
        return None
    builder = PlanBuilder(inputs)
    return DeletedGuest(
        name=name,
        service=inputs.desired.services[want.service],
        is_template=missing_guest.as_template(builder, want) is not None,
        facts=held.message,
        obstacle=missing_guest.why_manifest_stays(builder, want),
        chores=(*_chores(builder, want), *_backup_notes(builder, want)),
    )


def _backup_notes(builder: PlanBuilder, want: DesiredGuest) -> Iterator[str]:
    guest = missing_guest.last_record(builder, want.replica)
    if guest is None:
        return
    if doubt := backup_protection.doubt(builder, guest):
        yield doubt
    backup = backup_protection.last_backup(builder, guest)
    if backup is not None and not backup.is_protected:
        yield Remedy(
            f"When the daemon sees this edit, it protects the last backup, {backup.volume}. If it"
            " is stopped, frozen or only watches, run as root on a node: ",
            backup_protection.protecting(backup.node, backup.volume),
            ".",
        )


def _chores(builder: PlanBuilder, want: DesiredGuest) -> Iterator[str]:
    """Yield the backup jobs that still list the VMID. Each run fails for it (PVE/API2/VZDump.pm)."""
    gone, jobs = last_seen.vanished(builder).get(want.replica), known_jobs(builder)
    if (
        gone is None
        or gone.guest.vmid in builder.inputs.observed.guests
        or not isinstance(jobs, Known)
    ):
        return
    for job in jobs.value.all:
        if gone.guest.vmid in job.vmids and not is_ours(job.found, builder.cluster_names):
            yield (
                f"Backup job {job.id} still lists guest {gone.guest.vmid}, so its runs will end with"
                " an error. Remove the guest from the job under Datacenter > Backup."
            )
