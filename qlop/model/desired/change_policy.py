"""Describe when a guest is changed: at once, in a window, after an approval, in turn."""

from collections.abc import Mapping
from dataclasses import field, replace
from datetime import timedelta
from enum import Enum

from qlop.model.guest.impact import Impact
from qlop.model.value_class import value_class


class ChangeMode(Enum):
    """When a manifest allows a change, from the least to the most strict."""

    DO = "do"
    """At once."""
    WINDOW = "window"
    """While a maintenance window of the service is open."""
    ASK = "ask"
    """After somebody has approved exactly this action."""
    WARN = "warn"
    """Never. The difference is reported."""
    IGNORE = "ignore"
    """Never. The field is not even compared."""


POWER = "power"
"""The field for starting and stopping a guest."""
PLACEMENT = "placement"
"""The field for moving a guest to another node."""
POOL = "pool"
"""The field for putting a guest into a pool."""
REPLACE = "replace"
"""The field for replacing a guest with a new one."""
PROVISION = "provision"
"""The field for running playbooks or a script in a guest."""
NON_OPTION_FIELDS = frozenset({PROVISION, POWER, PLACEMENT, POOL, REPLACE})


@value_class
class ChangePolicy:
    """Which changes a service allows, by impact and by field.

    ``fields`` has PVE's names, as in plans: an option (``memory``), a slot (``net0``), a
    property (``net0.rate``), or one of ``NON_OPTION_FIELDS``. The mode of a field overrides the
    mode of the impact.
    """

    none: ChangeMode = ChangeMode.DO
    hot: ChangeMode = ChangeMode.DO
    reboot: ChangeMode = ChangeMode.ASK
    disconnect: ChangeMode = ChangeMode.ASK
    downtime: ChangeMode = ChangeMode.ASK
    data_loss: ChangeMode = ChangeMode.ASK
    fields: Mapping[str, ChangeMode] = field(default_factory=dict)
    new_version: ChangeMode = ChangeMode.ASK
    """The mode for replacing a guest that follows its template, if no data stays behind."""
    restores_removed: bool = False
    """A key that is removed from the manifest gets its earlier value."""
    has_baseline: bool = False
    """The guest keeps the values of the keys that were gone before qlop began to restore keys."""
    asks_by_hand: bool = False
    """A change that somebody made in PVE is undone only after an approval."""
    writes_ahead: bool = False
    """A change that needs a reboot is written before the reboot is permitted."""
    keeps_by_hand: bool = False
    """A change in PVE goes into the manifest without a question, if nothing speaks against it."""

    def unasked_interruptions(self) -> tuple[str, ...]:
        """Return the words for the interruptions that need no approval."""
        words = {
            Impact.REBOOT: "reboots",
            Impact.DISCONNECT: "disconnects",
            Impact.DOWNTIME: "downtime",
            Impact.DATA_LOSS: "loss of data",
        }
        unasked = {ChangeMode.DO, ChangeMode.WINDOW}
        return tuple(word for impact, word in words.items() if self.of_impact(impact) in unasked)

    def of_impact(self, impact: Impact) -> ChangeMode:
        """Return the mode for a change with this impact.

        A higher impact is never less strict than a lower one, because unknown changes count as
        the higher impact. Disconnections have their own mode, which does not depend on those of
        reboots and downtime.
        """
        if impact is Impact.DISCONNECT:
            return strictest(self.none, self.hot, self.disconnect)
        modes = {
            Impact.NONE: self.none,
            Impact.HOT: self.hot,
            Impact.REBOOT: self.reboot,
            Impact.DOWNTIME: self.downtime,
            Impact.DATA_LOSS: self.data_loss,
        }
        return strictest(*(mode for level, mode in modes.items() if level <= impact))

    @property
    def forbids_hot(self) -> bool:
        """Return whether a running guest gets no change, not even after an approval."""
        return self.of_impact(Impact.HOT) in {ChangeMode.WARN, ChangeMode.IGNORE}

    def of_field(self, name: str) -> ChangeMode | None:
        """Return the mode of a field, or None if the impact decides.

        The mode of ``net0.rate`` overrides the mode of ``net0``.
        """
        return self.fields.get(name) or self.fields.get(name.partition(".")[0])

    def of(self, name: str, impact: Impact) -> ChangeMode:
        """Return the mode for a change of the field ``name`` with this impact."""
        return self.of_field(name) or self.of_impact(impact)

    def for_new_version(self) -> ChangePolicy:
        """Return the policy while a guest is replaced only because it follows its template."""
        return replace(self, fields={REPLACE: self.new_version, **self.fields})

    def of_write(self, name: str, impact: Impact) -> ChangeMode:
        """Return the mode for writing an option.

        If the option needs a reboot, the approval of the reboot includes the write. With ``WARN``,
        the option is never written.
        """
        by_field = self.of_field(name)
        if by_field is not None:
            return by_field
        by_impact = self.of_impact(impact)
        is_pending = impact is Impact.REBOOT and by_impact is not ChangeMode.WARN
        return self.none if is_pending else by_impact


UNUSED_GUEST_POLICY = ChangePolicy(
    reboot=ChangeMode.DO, disconnect=ChangeMode.DO, downtime=ChangeMode.DO
)


def strictest(first: ChangeMode, *others: ChangeMode) -> ChangeMode:
    """Return the strictest of several modes."""
    return max((first, *others), key=rank)


def rank(mode: ChangeMode) -> int:
    """Return how strict a mode is, 0 for ``DO``."""
    return list(ChangeMode).index(mode)


# Describe how a change is rolled out to the guests of a service, and when it is rolled back.


class ReplacementOrder(Enum):
    """The order of steps when a guest is replaced."""

    STOP_FIRST = "stop-first"
    """The old guest is stopped before the new one starts. They never run at the same time."""
    START_FIRST = "start-first"
    """The new guest is running and healthy before the old one is stopped."""


@value_class
class Update:
    """How a change is rolled out to the guests of a service, in the order of their numbers.

    First ``canary`` guests are changed. After ``pause_after_canary`` the others follow,
    ``batch_size`` guests at a time. A step begins when the guests of the previous one are ready.
    A rollout without progress for ``progress_deadline`` counts as stalled. Never more than
    ``max_unavailable`` guests are down. ``order`` is for replacements. Guests without checks are
    ready ``ready_after`` after a start.
    """

    batch_size: int = 1
    canary: int = 0
    pause_after_canary: timedelta = timedelta(0)
    max_unavailable: int = 1
    progress_deadline: timedelta = timedelta(minutes=15)
    ready_after: timedelta = timedelta(seconds=60)
    """The same as the default ``start_period`` of checks: the time that a guest needs to boot."""
    order: ReplacementOrder = ReplacementOrder.STOP_FIRST


class RollbackMode(Enum):
    """Whether qlop undoes a change that leaves a guest unhealthy."""

    NONE = "none"
    AUTO = "auto"


@value_class
class Rollback:
    """What happens after a change that interrupts a guest.

    With ``AUTO``, qlop takes a snapshot before the change, with the RAM if ``memory`` is set. Then
    it watches the guest for the time ``watch``. If the guest is not healthy, qlop restores the
    previous configuration, and with ``disks`` rolls back the disks as well.
    """

    mode: RollbackMode = RollbackMode.NONE
    memory: bool = False
    disks: bool = False
    watch: timedelta = timedelta(minutes=5)
