"""The values of healing: the rules of a manifest, and the cases in the journal."""

from dataclasses import replace
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.ids import GuestName, ReplicaId, ServiceName
from qlop.model.times.lifetime import Lifetime
from qlop.model.times.windows import Window
from qlop.model.value_class import value_class

# Describe how qlop heals a guest whose health check has failed.


class HealingMode(Enum):
    """Whether qlop carries out the steps of a rule."""

    OBSERVE = "observe"
    """qlop only records which step was due, and whether the guest recovered by itself."""
    ACT = "act"


class StepKind(Enum):
    """The steps of healing, in their order."""

    RESTART_UNIT = "restart-unit"
    """Restart a systemd unit in the guest."""
    RESTART = "restart"
    """Shut the guest down and start it again."""
    RESET = "reset"
    """Reset a VM, like the reset button of a computer."""


@value_class
class HealingStep:
    """One step of healing. ``unit`` is set only for ``RESTART_UNIT``."""

    kind: StepKind
    unit: str = ""

    def text(self) -> str:
        """Return the step for people and for the journal: ``restart-unit nginx.service``."""
        return f"{self.kind.value} {self.unit}".rstrip()


@value_class
class HealingRule:
    """What qlop does if a health check has failed.

    ``check`` is the ``check_text`` of the check. ``steps`` are in the order of ``StepKind``. After
    each step the guest has the time ``wait`` to recover. No step is taken in a window of
    ``not_during``.
    """

    check: str
    steps: tuple[HealingStep, ...]
    wait: timedelta
    mode: HealingMode = HealingMode.OBSERVE
    not_during: tuple[Window, ...] = ()
    uses_network: bool = True
    """Whether the check needs the network of the guest."""


# Remember the steps of healing, and whether they helped.
#
# A *case* begins with the first step for an unhealthy guest. It ends when the guest has been
# healthy for an hour. So a guest that fails again and again is one case, and not healed for ever.

CASE_END = timedelta(hours=1)
"""After so much time in good health, the next failure is a new case."""


@value_class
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


@value_class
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


@value_class
class StepTaken:
    """A step in a case. ``ended_at`` is None while the action is in flight.

    ``is_observed``: the step was only due. ``has_helped``: the guest recovered after it.
    """

    step: str
    at: datetime
    ended_at: datetime | None = None
    is_observed: bool = False
    has_helped: bool = False


@value_class
class HealingCase:
    """The steps for one guest, oldest first. ``recovered_at`` is when it was healthy again."""

    steps: tuple[StepTaken, ...] = ()
    recovered_at: datetime | None = None

    def has_ended(self, at: datetime) -> bool:
        """Return whether a failure that began ``at`` is a new case."""
        return self.recovered_at is not None and at - self.recovered_at >= CASE_END

    def with_step(self, step: StepTaken) -> HealingCase:
        """Return the case with one more step, or a new case if this one has ended."""
        before = () if self.has_ended(step.at) else self.steps
        return HealingCase(steps=(*before, step))

    def with_recovery(self, at: datetime) -> HealingCase:
        """Return the case after the guest has recovered."""
        helped = tuple(replace(step, has_helped=True) for step in self.steps)
        return HealingCase(steps=helped, recovered_at=at)
