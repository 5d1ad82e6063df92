"""Find out whether qlop went back in time: the cluster shows work that is newer than the journal."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.guests.builder.plan_facts import PlanFacts
from qlop.model import backup_job
from qlop.model.action.traits import RESTARTING_TASKS, TRAITS
from qlop.model.action.verb import Verb
from qlop.model.history.absence import EDIT, Absence
from qlop.model.history.records import History
from qlop.model.ids import VmId
from qlop.model.local_time import utc_text
from qlop.model.observed.task_words import task_text
from qlop.model.observed.users import is_qlop
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.retention import Kept
from qlop.model.subject import SubjectKind

_SKEW = timedelta(minutes=2)
"""More than two clocks differ while they count as equal."""
_QUEUED = timedelta(hours=3)
"""How long a backup waits for others by default (``lockwait``), before it shuts its guest down."""
_WITH_POWER_TASKS = frozenset(
    {Verb.BACK_UP, Verb.MIGRATE, Verb.REBOOT, Verb.RESTART, Verb.ROLLBACK}
)


def before_start(history: History, now: datetime) -> Absence | None:
    """Return the time to check at a start of qlop. An empty journal has ``journal_gap`` instead."""
    if history.absence is not None or history.written_at is None or not history.replicas:
        return history.absence
    return Absence(
        since=history.written_at,
        until=now,
        last_task_at=history.last_task_at,
        expected=tuple(sorted(_expected(history, history.written_at))),
    )


def _expected(history: History, end: datetime) -> Iterator[tuple[VmId, str, datetime]]:
    for action in (*history.inflight.values(), *history.ended.values()):
        intended, until = action.intended, (action.ended_at or end) + _SKEW
        verbs = {EDIT, *(() if action.upid else TRAITS[intended.verb].tasks)}
        for vmid in intended.touches if until > end else ():
            yield from ((vmid, verb, until) for verb in verbs)
            if intended.verb in _WITH_POWER_TASKS:
                last = until if action.ended_at else end + _QUEUED
                yield from ((vmid, verb, last) for verb in RESTARTING_TASKS)


def questions(history: History, caller: str) -> Questions:
    """Return what ``checked`` needs to know."""
    jobs = [SubjectKind.BACKUP_JOB] if history.retentions else []
    return Questions(past_of=caller, objects=frozenset(jobs))


def checked(absence: Absence, source: PlanInput, in_lease: Reading[datetime]) -> Absence | None:
    """Return an absence with its signs, unchanged while evidence is unread, or None if it has ended.

    ``in_lease`` is the end of the journal according to the last holder of the lease.
    """
    if absence.signs:
        return source.absence
    facts, observed = PlanFacts(source), source.observed
    work = dict([*_work(absence, facts)][-1:])
    if isinstance(in_lease, Known) and in_lease.value > absence.since:
        work[in_lease.value] = (
            f"the lease shows that qlop has worked until {utc_text(in_lease.value)}"
        )
    if signs := (*work.values(), *[*_jobs(facts)][:1]):
        return replace(absence, signs=signs, worked_until=max(work, default=None))
    is_unread = isinstance(in_lease, Unknown) or (source.caller and observed.past_tasks is None)
    return absence if is_unread or not observed.complete else None


def _work(absence: Absence, facts: PlanFacts) -> Iterator[tuple[datetime, str]]:
    """Yield what qlop's user has done to managed guests in the absence, oldest first."""
    source, observed = facts.source, facts.source.observed
    managed = {vmid for vmid, known in source.history.last_known.items() if known.replica}
    managed |= facts.replicas.keys()
    tasks = (*observed.tasks, *(observed.past_tasks or ()))
    done = {(task.started_at, task.vmid, task.verb, task.user) for task in tasks if task.vmid}
    done |= {(edit.at, edit.vmid, EDIT, edit.user) for edit in observed.edits}
    expected = {(vmid, verb): until for vmid, verb, until in absence.expected}
    for at, vmid, verb, user in sorted(done):
        since = expected.get((vmid, verb), absence.since)
        if (
            vmid in managed
            and is_qlop(user, source.caller)
            and since < at - source.cluster_ahead < absence.until.replace(microsecond=0)
            and (absence.last_task_at is None or at > absence.last_task_at)
        ):
            what = "changed" if verb == EDIT else f"ran {task_text(verb)} of"
            yield at - source.cluster_ahead, f"{user} {what} guest {vmid} at {utc_text(at)}"


def _jobs(facts: PlanFacts) -> Iterator[str]:
    """Yield qlop's backup jobs that keep more than the journal knows."""
    history, listing = (
        facts.source.history,
        facts.source.observed.objects.get(SubjectKind.BACKUP_JOB),
    )
    jobs = listing.found.value if listing and isinstance(listing.found, Known) else {}
    for name, job in sorted(jobs.items()):
        keep = backup_job.policy_of_job(job).keep
        notes = (history.retentions.get(Kept.BACKUP.of(vmid)) for vmid in backup_job.vmids_in(job))
        known = [note.policy.keep for note in notes if note is not None and note.name == name]
        is_written = job.options.get(backup_job.PRUNE) in history.job_retentions.get(name, ())
        if known and not is_written and all(old.at_least(keep) != old for old in known):
            yield f"backup job {backup_job.pve_id(job.subject)} keeps more backups than the journal says"
