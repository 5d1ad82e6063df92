"""Find the actions on objects of the cluster that are in flight, and the security groups."""

from dataclasses import replace
from datetime import datetime

from qlop.model.action.verb import Verb
from qlop.model.archives import backup_job
from qlop.model.archives.retention import RetentionApproved
from qlop.model.features.firewall import AccessProbed
from qlop.model.guest.source_file import VOLUME
from qlop.model.history.records import (
    OBSERVATION_TIME_MAX,
    Dispatched,
    Finished,
    Inflight,
    ObjectIntended,
    Outcome,
)
from qlop.model.ids import ObjectId, ServiceName
from qlop.model.subject import service_of_access


class ObjectFold:
    """The actions with an unknown result, by object."""

    def __init__(self) -> None:
        self.in_flight: dict[ObjectId, Inflight[ObjectIntended]] = {}
        self.ended: dict[ObjectId, Inflight[ObjectIntended]] = {}
        self.security_groups: set[ServiceName] = set()
        self.has_images = False
        self.access_proofs: dict[ServiceName, AccessProbed] = {}
        self.job_retentions: dict[ObjectId, tuple[str, ...]] = {}
        self.retentions: dict[str, RetentionApproved] = {}
        self.scheduled_since: dict[str, datetime] = {}

    def approve_retention(self, record: RetentionApproved) -> None:
        """Note a new policy. Another ``keep`` alone does not make its schedule new."""
        for key in record.keys:
            before = self.retentions.get(key)
            if before is None or replace(before.policy, keep=record.policy.keep) != record.policy:
                self.scheduled_since[key] = record.at
            self.retentions[key] = record

    def intend(self, record: ObjectIntended) -> None:
        """Add an action that is about to be sent."""
        self.in_flight[record.subject] = Inflight(intended=record)
        if keep := record.options.get(backup_job.PRUNE):
            tried = (*self.job_retentions.get(record.subject, ()), keep)
            self.job_retentions[record.subject] = tuple(dict.fromkeys(tried))
        self.has_images |= VOLUME in record.options
        if service := service_of_access(record.subject):
            self.security_groups.add(service)

    def dispatch(self, record: Dispatched) -> None:
        """Note that PVE has accepted an action."""
        found = self._find(record)
        if found is not None:
            subject = found.intended.subject
            self.in_flight[subject] = replace(found, upid=record.upid, dispatched=True)

    def finish(self, record: Finished) -> Inflight[ObjectIntended] | None:
        """Return the finished action. None if its result is unknown, or it is not in flight."""
        found = self._find(record)
        if found is None:
            return None
        subject = found.intended.subject
        if record.outcome is Outcome.UNKNOWN:
            self.in_flight[subject] = replace(found, ambiguous=True, doubtful_since=record.at)
            return None
        del self.in_flight[subject]
        self.ended = {
            name: other
            for name, other in self.ended.items()
            if other.ended_at and abs(record.at - other.ended_at) <= OBSERVATION_TIME_MAX
        } | {subject: replace(found, ambiguous=False, ended_at=record.at)}
        if record.outcome is Outcome.SUCCEEDED and backup_job.PRUNE in found.intended.options:
            self.job_retentions[subject] = (found.intended.options[backup_job.PRUNE],)
        is_removed = found.intended.verb is Verb.REMOVE and record.outcome is Outcome.SUCCEEDED
        if is_removed and (service := service_of_access(subject)):
            self.security_groups.discard(service)
        return found

    def _find(self, record: Dispatched | Finished) -> Inflight[ObjectIntended] | None:
        return next((found for found in self.in_flight.values() if found.is_of(record)), None)
