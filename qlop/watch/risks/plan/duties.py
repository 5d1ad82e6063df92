"""Say where each guest should have a backup, and how recent it must be."""

import re
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.features.backups.plan.backup_status import needed_since
from qlop.model.archives import backup_job
from qlop.model.desired.state import DesiredService
from qlop.model.features.risks import RECENT
from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.job_coverage import Coverage, jobs_in
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.times.calendar_event import parse_event
from qlop.model.value_class import value_class
from qlop.rules.builder import schedule_times
from qlop.rules.lost_answers import SKEW
from qlop.watch.risks.plan.memory import Memory, SeenGuest

RUN_MAX = timedelta(days=1)
"""A run may take many hours. So a backup of this age is recent with any schedule."""
TRIAL = timedelta(days=1)
"""A guest that is usually off may run for so long in all before it needs backups, as for a test."""

_AHEAD = timedelta(days=4 * 366)
"""A schedule without a run in this time has ended."""
_CREATIONS = frozenset({"qmcreate", "vzcreate", "qmrestore", "vzrestore"})
_CREATED = re.compile(r"ctime\W+(\d{1,10})\b")


@value_class
class Duty:
    """A job, or the ``backup`` of a manifest. ``storage`` should have a backup after ``since``."""

    job: str
    """The id of the job, empty for a manifest."""
    storage: StorageId | None
    since: datetime
    last_run: datetime | None
    """The start of the last run that has had the time to end."""
    guess: str = ""
    """Why ``since`` does not follow from the schedule."""


class Duties:
    """The duties of all guests at one time."""

    def __init__(self, inputs: PlanInput, memory: Memory) -> None:
        observed, self._now, self._memory = inputs.observed, inputs.cluster_now, memory
        self.jobs = jobs_in(observed)
        self._is_listed = observed.listed_backups is not None
        if observed.listed_backups:
            memory.zones |= observed.listed_backups.zones
        self._of_job: dict[tuple[str, NodeName], Duty] = {}
        self._of_schedule: dict[object, Duty] = {}
        if memory.guests.keys() != observed.guests.keys():
            tasks = {one.vmid: one.started_at for one in observed.tasks if one.verb in _CREATIONS}
            memory.guests = {
                vmid: memory.guests.get(vmid)
                or SeenGuest(
                    since=self._now if memory.findings else tasks.get(vmid) or self._created(one)
                )
                for vmid, one in observed.guests.items()
            }

    def of(self, guest: ObservedGuest, service: DesiredService | None) -> list[Duty]:
        """Return the duties for a guest, and remember the new ones."""
        found = self._declared(service) if service is not None else []
        if not isinstance(self.jobs, Known):
            return found
        own = backup_job.pve_id(backup_job.job_of(service.name)) if service and found else ""
        covering = self.jobs.value.covering(guest.vmid, guest.node, guest.pool)
        found += [self._duty(one, guest.node) for one in covering if one.job.id != own]
        seen = self._memory.guests[guest.vmid]
        since = seen.since if seen.jobs is None else self._now
        seen.jobs = {(one.job, one.storage): since for one in found} | (seen.jobs or {})
        return found

    def note_running(self, guest: ObservedGuest) -> None:
        """Note that a guest runs."""
        seen = self._memory.guests[guest.vmid]
        if seen.trial_left is not None and seen.ran_at is not None and not seen.is_stopped:
            seen.trial_left -= self._now - seen.ran_at
        seen.ran_at = self._now
        seen.is_stopped = False

    def note_stopped(self, guest: ObservedGuest) -> None:
        """Note that a guest is off on purpose."""
        seen = self._memory.guests[guest.vmid]
        seen.is_stopped = True
        is_long = seen.ran_at is None or self._now - seen.ran_at > RUN_MAX
        if is_long and seen.trial_left is None:
            seen.trial_left = TRIAL

    def is_new(self, guest: ObservedGuest) -> bool:
        """Return whether people have had less than a day to give a guest its backups."""
        seen = self._memory.guests[guest.vmid]
        if not seen.is_stopped and seen.trial_left is not None and seen.trial_left > timedelta():
            return True
        return seen.since is not None and seen.since > self._now - RUN_MAX

    def awaits_run(self, guest: ObservedGuest, duty: Duty) -> bool:
        """Return whether no run has ended since a job has a guest."""
        since = (self._memory.guests[guest.vmid].jobs or {}).get((duty.job, duty.storage))
        return since is not None and since > (duty.last_run or duty.since)

    def _created(self, guest: ObservedGuest) -> datetime | None:
        """Return when a VM was created. A clone has the time of its template."""
        options = guest.config.value.options if isinstance(guest.config, Known) else {}
        found = _CREATED.search(str(options.get("meta", "")))
        return (
            min(self._now, datetime.fromtimestamp(int(found[1]), self._now.tzinfo))
            if found
            else None
        )

    def _declared(self, service: DesiredService) -> list[Duty]:
        if (policy := service.backup) is None:
            return []
        if policy not in self._of_schedule:
            self._of_schedule[policy] = Duty(
                job="",
                storage=policy.storage,
                since=needed_since(policy, self._now) - SKEW,
                last_run=schedule_times.last_due(policy.schedule, self._now - RUN_MAX),
            )
        return [self._of_schedule[policy]]

    def _duty(self, coverage: Coverage, node: NodeName) -> Duty:
        job = coverage.job
        if (job.id, node) not in self._of_job:
            key = job.found.options.get(backup_job.SCHEDULE, ""), self._memory.zones.get(node, "")
            if key not in self._of_schedule:
                self._of_schedule[key] = self._times(*key)
            self._of_job[job.id, node] = replace(
                self._of_schedule[key], job=job.id, storage=coverage.storage
            )
        return self._of_job[job.id, node]

    def _times(self, schedule: str, zone: str) -> Duty:
        """Return a duty since the run before the last one, because the last may still be running."""
        event, now = parse_event(schedule), self._now
        guessed = Duty(job="", storage=None, since=now - RECENT, last_run=None)
        if event is None:
            return replace(guessed, guess=f"qlop can't read the schedule '{schedule}'")
        if not zone:
            guess = "the time zone of the node is unread" if self._is_listed else ""
            return replace(guessed, guess=guess)
        try:
            coming, last = event.last_before(now + _AHEAD, zone), event.last_before(now, zone)
        except ValueError, KeyError:
            return replace(guessed, guess=f"this machine does not know the time zone {zone}")
        if coming == last:
            return replace(guessed, guess=f"the schedule '{schedule}' has no further run")
        before = last and event.last_before(last - timedelta(seconds=1), zone)
        if before is None:
            return replace(guessed, guess=f"the schedule '{schedule}' has not had two runs yet")
        since = min(before - SKEW, now - RUN_MAX)
        return replace(guessed, since=since, last_run=event.last_before(now - RUN_MAX, zone))
