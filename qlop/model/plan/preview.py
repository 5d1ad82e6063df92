"""Describe a plan that is shown but not carried out."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.desired.commit import Commit
from qlop.model.desired.site_policy import Prune
from qlop.model.features.drain import NodeFailure
from qlop.model.guest.guest import GuestKind
from qlop.model.hold_table import HOLDS, Strict
from qlop.model.ids import ActionId, GuestName, NodeName, ServiceName, SubjectId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.outcomes.key_outcome import KeyOutcome
from qlop.model.plan.key_change import KeyChange
from qlop.model.plan.needed_privilege import NeededPrivilege
from qlop.model.plan.nights import ScheduledChange
from qlop.model.plan.plan import Change, Plan, Planned, TrippedFuse
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, SubjectVerdict, held_in


class Review(Enum):
    """How much work a preview may take. Commands send the values to the daemon."""

    NONE = ""
    """Bridges, pools and files that the daemon has not read count as present."""
    CHECK = "check"
    """Everything is read, and managed guests without a manifest count as removed."""
    COMPARE = "compare"
    """Everything is read, and the manifests are compared with those in force."""


@value_class
class Removal:
    """The removal of guests from a service.

    The service loses so many ``guests``, and has so many ``left``.
    """

    service: ServiceName
    guests: int
    left: int
    prune: Prune


@value_class
class Comparison:
    """How manifests differ from those in force, their base."""

    has_base: bool = False
    removed: tuple[Removal, ...] = ()
    doubt: str = ""
    """Why more may be removed, empty if nothing can."""
    warnings: tuple[Finding, ...] = ()
    """The findings about new and changed services."""
    earlier_actions: frozenset[ActionId] = frozenset()
    earlier_holds: frozenset[SubjectId] = frozenset()


@value_class
class StandingWarnings:
    """The warnings that are true without an edit too, and that the edit does not touch."""

    findings: tuple[Finding, ...] = ()
    nodes: frozenset[NodeName] = frozenset()
    """The nodes whose failure leaves no more guests without a place than before."""
    of_guests: frozenset[tuple[SubjectId, str]] = frozenset()
    """The warnings and notes of verdicts."""


def nodes_no_worse(
    before: Iterable[NodeFailure], after: Iterable[NodeFailure], edited: Collection[str]
) -> Iterator[NodeName]:
    """Yield the nodes whose guests without a place had none before, and were not edited."""
    earlier = {failure.node: failure for failure in before}
    for failure in after:
        old = earlier.get(failure.node)
        if old is None or (failure.is_proven and not old.is_proven):
            continue
        standing = {guest.name for guest in old.lacking if guest.name not in edited}
        if {guest.name for guest in failure.lacking} <= standing:
            yield failure.node


@value_class
class Preview:
    """A plan that is shown but not carried out. ``plan`` is None if no plan was possible."""

    plan: Plan | None
    is_seen_whole: bool
    """Whether the whole cluster could be read. If not, the plan is not shown."""
    later: tuple[Planned, ...] = ()
    """Expected actions of later cycles."""
    later_is_whole: bool = True
    expected_fuses: tuple[TrippedFuse, ...] = ()
    """The fuses that would trip if all requests of the plan were approved."""
    schedule: tuple[ScheduledChange, ...] = field(default=(), repr=False)
    """The changes that wait for a time. ``plan`` includes their questions."""
    labels: Labels = NO_LABELS
    findings: tuple[Finding, ...] = ()
    problem: str = ""
    """Why the plan is not reliable. Empty if it is."""
    gaps: tuple[str, ...] = ()
    seen_at: datetime | None = None
    commit: Commit | None = None
    """The commit with the manifests, None if they come from a directory."""
    usual_downtimes: Mapping[GuestName, timedelta] = field(default_factory=dict)
    """How long each guest was usually down when qlop interrupted it."""
    node_failures: tuple[NodeFailure, ...] = ()
    """What would happen if each node failed, after the planned actions."""
    zone: str = "UTC"
    """The time zone of the site."""
    comparison: Comparison | None = field(default=None, repr=False)
    """None if nobody has asked for it, or if the plan is not reliable."""
    outcomes: tuple[KeyOutcome, ...] = field(default=(), repr=False)
    """What becomes of each changed key."""
    changed_keys: tuple[KeyChange, ...] = field(default=(), repr=False)
    """How the manifests differ from those in force. Empty if these are unknown."""
    needed_privileges: tuple[NeededPrivilege, ...] = field(default=(), repr=False)
    """What the token needs for the changed keys."""
    standing: StandingWarnings = field(default=StandingWarnings(), repr=False)
    """People do not read these again. There are none without an edit, or without its base."""


@value_class
class Foresight:
    """What will wait for people soon. ``expected_fuses`` would trip after some approvals."""

    requests: tuple[Planned, ...] = ()
    fuses: tuple[TrippedFuse, ...] = ()
    expected_fuses: tuple[TrippedFuse, ...] = ()
    approved: tuple[Planned, ...] = ()
    """The requests with an unused approval. A person may give them another time."""
    holds: Mapping[ActionId, Held] = field(default_factory=dict)
    """What would still hold the changes of the new approvals."""
    late: Mapping[ActionId, timedelta] = field(default_factory=dict)
    """The new approvals that probably end before their turns do, with the time that they need."""


# Describe what the adoption of a guest would change.


@value_class
class AdoptionPreview:
    """What happens if the guest ``vmid`` is adopted as ``name``.

    ``writes`` are the changes of the adoption itself. ``held`` is the reason why the guest is not
    adopted, or None. ``changes`` and ``reasons`` are the changes that qlop would make afterwards.
    """

    name: GuestName
    service: ServiceName
    index: int
    vmid: VmId
    kind: GuestKind
    node: NodeName
    writes: tuple[Change, ...] = ()
    held: Held | None = None
    changes: tuple[Change, ...] = ()
    reasons: tuple[str, ...] = ()

    @property
    def fits(self) -> bool:
        """Return whether the guest matches its manifest."""
        return self.held is None


# Tell the holds that only make a change wait from those that refuse it.


def refused(preview: Preview) -> list[tuple[SubjectVerdict, Held]]:
    """Return the holds that fail ``qlop plan --strict``. Those that the base has too do not."""
    if preview.plan is None:
        return []
    earlier = (preview.comparison or Comparison()).earlier_holds
    holds = []
    for verdict in preview.plan.all_verdicts:
        held = held_in(verdict.verdict)
        if held is not None and refuses(held) and verdict.subject not in earlier:
            holds.append((verdict, held))
    return holds


def refuses(held: Held) -> bool:
    """Return whether a hold lasts until somebody corrects the manifests or the cluster."""
    if held.is_routine:
        return False
    return HOLDS[held.reason].strict is Strict.FAILS
