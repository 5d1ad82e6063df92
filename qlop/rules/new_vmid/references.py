"""Name what refers to the VMID of a guest, and say who gives it to the next guest.

PVE ties backup jobs, permissions, pools, HA and replication to a VMID. qlop carries over what a
manifest declares. For the rest, a person gets the command. Nothing here holds a change.
"""

import shlex
from collections.abc import Iterator, Mapping

from qlop.model.archives import backup_job
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.desired.change_policy import POWER
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.history import by_hand_text
from qlop.model.ids import VmId
from qlop.model.observed.job_coverage import Job
from qlop.model.plan.questions import Questions
from qlop.model.reading import NOT_READ, Known, Unknown
from qlop.model.subject import SubjectKind
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand import detection, restored
from qlop.rules.data.backup_jobs import known_jobs
from qlop.rules.new_vmid import job_edits
from qlop.rules.ownership import ha

JOBS = Questions(objects=frozenset({SubjectKind.BACKUP_JOB}))
"""The jobs are always read, but more often if a plan asks for them."""

QUESTIONS = Questions(permissions=True, replication=True, ha_rules=True)
"""All else that ``References`` may ask for. A command reads it at once."""

NEW = "NEW_VMID"
"""Stands in commands for a VMID that is not chosen yet."""


class References:
    """What refers to ``old``, when ``new`` takes its place. ``new`` is None until it is chosen."""

    def __init__(
        self, builder: PlanBuilder, want: DesiredGuest, old: VmId, new: VmId | None
    ) -> None:
        self._builder, self._want, self._old, self._new = builder, want, old, new
        self._observed = observed = builder.source.observed
        self._guest = observed.guests.get(old) if old in builder.replicas else None
        self._next = observed.guests.get(new) if new is not None else None
        self._vmid = NEW if new is None else str(new)

    def before(self, *, with_jobs: bool = True) -> tuple[str, ...]:
        """Ask for the facts, and return a text for each reference and each unknown kind."""
        self._builder.ask(JOBS.joined(Questions(permissions=True, replication=True)))
        texts = (
            *self._by_hand(),
            *(self._jobs() if with_jobs else ()),
            *self.access(),
            *self._ha(),
            *self._replication(),
        )
        if self._new is None and any(NEW in text for text in texts):
            return (
                *texts,
                f"Replace {NEW} by the VMID that `qlop explain {self._want.name}` shows afterwards.",
            )
        return texts

    def _by_hand(self) -> Iterator[str]:
        if self._guest is None or not isinstance(self._guest.config, Known):
            return
        found = detection.watch(self._builder, self._want, self._guest)
        if changes := [*restored.undecided(self._want, found)]:
            yield (
                f"{by_hand_text.changed(found, changes)}. A restored guest keeps these settings,"
                " and qlop asks again. Its disks and secrets are those of the backup. To keep"
                f" these changes for good, first run `qlop import {self._want.name}`."
            )
        elif changes := [one for one in found.open if one.field != POWER]:
            yield (
                f"{by_hand_text.changed(found, changes)}. The next guest gets the values of the"
                f" manifest. To keep these changes, first run `qlop import {self._want.name}`."
            )

    def _jobs(self) -> Iterator[str]:
        jobs = known_jobs(self._builder)
        if isinstance(jobs, Unknown):
            yield self._unknown("backup jobs", jobs, "pvesh get /cluster/backup")
            return
        for job in jobs.value.all:
            if not is_ours(job.found, self._builder.cluster_names):
                yield from self._foreign_job(job)
            elif self._old in job.vmids:
                yield f"Backup job {job.id} lists guest {self._old}. qlop changes this job itself."

    def _foreign_job(self, job: Job) -> Iterator[str]:
        old, name = self._old, f"Backup job {job.id}"
        follows = job_edits.follows(self._builder, self._want, job)
        moved: Mapping[VmId, str] = {old: self._vmid if follows else ""}
        if node := job.found.options.get(backup_job.NODE):
            name += f", which saves only guests on {node},"
        deletes = f"goes on saving guest {old}, and its retention deletes the older backups"
        if old in job.vmids:
            harm = f" It {deletes}." if self._guest is not None else ""
            yield (
                f"{name} lists guest {old}, and qlop does not change this job.{harm}"
                f" Afterwards, run on a node: `{job_edits.listing(job, moved)}`."
                + ("" if follows else f" {job_edits.LEFT_OUT}")
            )
        elif old in job.excluded:
            yield (
                f"{name} excludes guest {old}, but not the next one. To exclude that too, run on"
                f" a node afterwards: `{job_edits.excluding(job, self._vmid)}`."
            )
        elif self._guest is None:
            return
        elif job.takes_all:
            command = job_edits.excluding(job, str(old), instead_of=self._new if follows else None)
            yield (
                f"{name} is for all guests. It {deletes}. Afterwards, run on a node: `{command}`."
            )
        elif job.selects(old, self._guest.pool):
            yield (
                f"{name} is for pool {self._guest.pool}. It {deletes}. It saves the"
                " next guest only if that is in the pool."
            )

    def access(self, *, only_lacking: bool = False) -> Iterator[str]:
        """Yield the pool and the permissions. ``only_lacking``: only those that a person must give."""
        old, pool = self._old, self._guest.pool if self._guest is not None else None
        if pool is not None and self._want.pool is not None:
            if not only_lacking:
                yield (
                    f"Guest {old} is in pool {pool}. qlop puts the next guest into"
                    f" pool {self._want.pool} itself."
                )
        elif pool is not None and (self._next is None or self._next.pool is None):
            yield (
                f"Guest {old} is in pool {pool}, which the manifest does not name. To add the next"
                f" guest, run on a node: `pveum pool modify {pool} --vms {self._vmid}`."
            )
        found = self._observed.permissions or NOT_READ
        if isinstance(found, Unknown):
            if not only_lacking:
                yield self._unknown("permissions", found, "pveum acl list")
            return
        given = found.value.get(self._new, frozenset()) if self._new is not None else frozenset()
        for one in sorted(found.value.get(old, frozenset()) - given):
            yield (
                f"{one.kind.capitalize()} {one.who} has the role {one.role} on /vms/{old}. To give"
                f" it on the next guest, run on a node: `pveum acl modify /vms/{self._vmid}"
                f" --{one.kind}s {shlex.quote(one.who)} --roles {shlex.quote(one.role)}`."
            )

    def _ha(self) -> Iterator[str]:
        builder, guest = self._builder, self._guest
        gone = builder.source.history.vanished.get(self._want.replica)
        if not (guest.ha_state if guest is not None else gone and gone.guest.is_in_ha):
            return
        kind = "vm" if self._want.kind is GuestKind.VM else "ct"
        sid = f"{kind}:{self._old}"
        if guest is not None and ha.is_own(builder, guest):
            yield f"PVE HA has {sid}. qlop adds the next guest to HA and its own rules itself."
            return
        builder.ask(Questions(ha_rules=True))
        state = "stopped" if self._want.power is Power.STOPPED else "started"
        rules = self._observed.node_limits.rules
        names = ", ".join(rule.name for rule in rules or () if sid in rule.resources)
        within = ", and its rules or its group are unknown" if rules is None else ""
        within = f", also in the rules {names}" if names else within
        yield (
            f"PVE HA {'has' if guest is not None else 'had'} {sid}{within}. qlop does not change"
            f" this. Afterwards, run on a node: `ha-manager add {kind}:{self._vmid} --state {state}`."
            + (" `qlop status` then has the commands for the rules." if names else "")
        )

    def _replication(self) -> Iterator[str]:
        found = self._observed.replication or NOT_READ
        if isinstance(found, Unknown):
            yield self._unknown("replication jobs", found, "pvesr list")
            return
        own = ha.own_jobs(self._builder)
        jobs = (one for one in found.value.get(self._old, ()) if not one.is_being_removed)
        for number, job in enumerate(jobs):
            what = f"Replication job {job.id} copies guest {self._old} to {job.target}."
            if job.id in own:
                yield f"{what} qlop replicates the next guest itself."
            else:
                yield (
                    f"{what} Afterwards, run on the node of the next guest: `pvesr create-local-job"
                    f" {self._vmid}-{number} {job.target} --schedule {shlex.quote(job.schedule)}`."
                )

    def _unknown(self, what: str, why: Unknown, command: str) -> str:
        return (
            f"qlop can't tell which {what} refer to guest {self._old}: {why.reason.rstrip('.')}."
            f" To see them, run on a node: `{command}`."
        )
