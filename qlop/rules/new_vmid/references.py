"""Name what refers to the VMID of a guest, and say who gives it to the next guest.

PVE ties backup jobs, permissions, pools, HA and replication to a VMID. qlop carries over what a
manifest declares. For the rest, ``chores`` has the command afterwards. Nothing here holds a change.
"""

from collections.abc import Iterator

from qlop.model.archives import backup_job
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.history import by_hand_text
from qlop.model.ids import VmId
from qlop.model.observed.job_coverage import Job
from qlop.model.plan.questions import Questions
from qlop.model.reading import NOT_READ, Known, Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand import detection, restored
from qlop.rules.data.backup_jobs import known_jobs
from qlop.rules.new_vmid import foreign_jobs, successions
from qlop.rules.new_vmid.chores import JOBS
from qlop.rules.ownership import ha

QUESTIONS = Questions(permissions=True, replication=True, ha_rules=True)
"""All else that ``References`` may ask for. A command reads it at once."""

_AFTERWARDS = "Afterwards, qlop prints one command for root that changes what qlop can't change."


class References:
    """What refers to ``old``, when ``new`` takes its place. ``new`` is None until it is chosen."""

    def __init__(
        self, builder: PlanBuilder, want: DesiredGuest, old: VmId, new: VmId | None
    ) -> None:
        self._builder, self._want, self._old, self._new = builder, want, old, new
        self._observed = observed = builder.inputs.observed
        self._guest = observed.guests.get(old) if old in builder.replicas else None
        self._needs_root = False

    def before(self, *, with_jobs: bool = True) -> tuple[str, ...]:
        """Ask for the facts, and return a text for each reference and each unknown kind."""
        if successions.is_lost(self._builder, self._want.replica, self._old):
            text = f"VMID {self._old} is another guest's now, and keeps its jobs and permissions."
            return (text, *self._ha())
        self._builder.ask(JOBS.joined(Questions(permissions=True, replication=True)))
        texts = (
            *self._by_hand(),
            *(self._jobs() if with_jobs else ()),
            *self._access(),
            *self._ha(),
            *self._replication(),
        )
        if self._needs_root:
            return (*texts, _AFTERWARDS)
        return texts

    def _by_hand(self) -> Iterator[str]:
        if self._guest is None or not isinstance(self._guest.config, Known):
            return
        found = detection.watch(self._builder, self._want, self._guest)
        olds = self._builder.ownership.predecessors.get(self._want.replica, ())
        is_undo = any(old.vmid == self._new for old in olds)
        if not is_undo and (changes := [*restored.undecided(self._want, found)]):
            yield (
                f"{by_hand_text.changed(found, changes)}. A restored guest keeps these settings,"
                " and qlop asks again. Its secrets are those of the backup. To keep"
                f" these changes for good, first run `qlop keep {self._want.name}`."
            )
        elif changes := restored.settings(found):
            yield (
                f"{by_hand_text.changed(found, changes)}. The next guest gets the values of the"
                f" manifest. To keep these changes, first run `qlop keep {self._want.name}`."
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
        old = self._old
        name = f"Backup job {job.id}"
        if node := job.found.options.get(backup_job.NODE):
            name += f", which saves only guests on {node},"
        harm = f"Until it is changed, it saves guest {old}, and deletes its older backups."
        if old in job.vmids:
            text = f"{name} lists guest {old}."
            if self._guest is not None:
                text += f" {harm}"
            if not foreign_jobs.follows(self._builder, self._want, job):
                text += " It won't get the next guest, whose declared backups it could delete."
            elif self._guest is None and self._new is not None:
                text += (
                    f" Under Datacenter > Backup, edit the job, and select {self._new} instead."
                )
            yield self._for_root(text)
        elif old in job.excluded:
            yield f"{name} excludes guest {old}. It saves the next one, unless you exclude that too."
        elif self._guest is None:
            return
        elif job.takes_all:
            yield self._for_root(f"{name} is for all guests. {harm}")
        elif job.selects(old, self._guest.pool):
            yield self._for_root(f"{name} is for pool {self._guest.pool}. {harm}")

    def _access(self) -> Iterator[str]:
        old = self._old
        pool = self._guest.pool if self._guest is not None else None
        if pool is not None and self._want.pool is not None:
            yield (
                f"Guest {old} is in pool {pool}. qlop puts the next guest into"
                f" pool {self._want.pool} itself."
            )
        elif pool is not None:
            yield self._for_root(f"Guest {old} is in pool {pool}.")
        permissions = self._observed.permissions or NOT_READ
        if isinstance(permissions, Unknown):
            yield self._unknown("permissions", permissions, "pveum acl list")
            return
        missing = permissions.value.get(old, frozenset())
        if self._new is not None:
            missing -= permissions.value.get(self._new, frozenset())
        for permission in sorted(missing):
            who = f"{permission.kind.capitalize()} {permission.who}"
            yield self._of_old_guest(f"{who} has the role {permission.role} on /vms/{old}.")

    def _ha(self) -> Iterator[str]:
        builder, guest = self._builder, self._guest
        gone = builder.inputs.history.vanished.get(self._want.replica)
        if not (guest.ha_state if guest is not None else gone and gone.guest.is_in_ha):
            return
        kind = "vm" if self._want.kind is GuestKind.VM else "ct"
        sid = f"{kind}:{self._old}"
        if guest is not None and ha.is_own(builder, guest):
            yield f"PVE HA has {sid}. qlop adds the next guest to HA and its own rules itself."
            return
        builder.ask(Questions(ha_rules=True))
        rules = self._observed.node_limits.rules
        text = f"PVE HA {'has' if guest is not None else 'had'} {sid}"
        if names := [rule.name for rule in rules or () if sid in rule.resources]:
            text += f", also in the rules {', '.join(names)}"
        yield self._of_old_guest(f"{text}.")

    def _replication(self) -> Iterator[str]:
        jobs = self._observed.replication or NOT_READ
        if isinstance(jobs, Unknown):
            yield self._unknown("replication jobs", jobs, "pvesr list")
            return
        own = ha.own_jobs(self._builder)
        for job in jobs.value.get(self._old, ()):
            what = f"Replication job {job.id} copies guest {self._old} to {job.target}."
            if job.id in own:
                yield f"{what} qlop replicates the next guest itself."
            elif not job.is_being_removed:
                yield self._of_old_guest(what)

    def _of_old_guest(self, text: str) -> str:
        """Return the text of a setting that the chores copy only from a guest that still exists."""
        if self._guest is not None:
            return self._for_root(text)
        return f"{text} Set this up again for the next guest in PVE."

    def _for_root(self, text: str) -> str:
        self._needs_root = True
        return text

    def _unknown(self, what: str, why: Unknown, command: str) -> str:
        return (
            f"qlop can't tell which {what} refer to guest {self._old}: {why.reason.rstrip('.')}."
            f" To see them, run on a node: `{command}`."
        )
