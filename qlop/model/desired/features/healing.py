"""Describe how qlop heals a guest whose health check has failed."""

from dataclasses import dataclass
from datetime import timedelta
from enum import Enum

from qlop.model.desired.maintenance_window import Window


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


@dataclass(frozen=True, slots=True, kw_only=True)
class HealingStep:
    """One step of healing. ``unit`` is set only for ``RESTART_UNIT``."""

    kind: StepKind
    unit: str = ""

    def text(self) -> str:
        """Return the step for people and for the journal: ``restart-unit nginx.service``."""
        return f"{self.kind.value} {self.unit}".rstrip()


@dataclass(frozen=True, slots=True, kw_only=True)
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
