"""Remember the steps of healing, and whether they helped.

A *case* begins with the first step for an unhealthy guest. It ends when the guest has been healthy
for an hour. So a guest that fails again and again is one case, and not healed for ever.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from qlop.model.history.lifetime import Lifetime
from qlop.model.ids import GuestName, ReplicaId, ServiceName

CASE_END = timedelta(hours=1)
"""After so much time in good health, the next failure is a new case."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepDue:
    """A step was due and not taken, because the manifest says ``heal: {mode: report}``.

    ``check`` has failed, ``step`` is the text of the ``HealingStep``.
    """

    lifetime = Lifetime.RECENT
    at: datetime
    subject: GuestName
    service: ServiceName
    index: int
    check: str
    step: str

    @property
    def replica(self) -> ReplicaId:
        """Return the service and the number of the guest."""
        return self.service, self.index


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovered:
    """A guest is healthy again after a step was taken or due.

    ``was_restarted``: a task in PVE has started, restarted or reset the guest since then.
    """

    lifetime = Lifetime.RECENT
    at: datetime
    subject: GuestName
    service: ServiceName
    index: int
    was_restarted: bool = False

    @property
    def replica(self) -> ReplicaId:
        """Return the service and the number of the guest."""
        return self.service, self.index


@dataclass(frozen=True, slots=True, kw_only=True)
class StepTaken:
    """A step in a case. ``ended_at`` is None while the action is in flight.

    ``is_observed``: the step was only due. ``has_helped``: the guest recovered after it.
    """

    step: str
    at: datetime
    ended_at: datetime | None = None
    is_observed: bool = False
    has_helped: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class HealingCase:
    """The steps for one guest, oldest first. ``recovered_at`` is when it was healthy again."""

    steps: tuple[StepTaken, ...] = ()
    recovered_at: datetime | None = None

    def has_ended(self, at: datetime) -> bool:
        """Return whether a failure that began ``at`` is a new case."""
        return self.recovered_at is not None and at - self.recovered_at >= CASE_END

    def with_step(self, step: StepTaken) -> "HealingCase":
        """Return the case with one more step, or a new case if this one has ended."""
        before = () if self.has_ended(step.at) else self.steps
        return HealingCase(steps=(*before, step))

    def with_recovery(self, at: datetime) -> "HealingCase":
        """Return the case after the guest has recovered."""
        helped = tuple(replace(step, has_helped=True) for step in self.steps)
        return HealingCase(steps=helped, recovered_at=at)
