"""Collect the actions and verdicts of a plan.

Each rule of the planner reads and changes the ``PlanBuilder``. ``build`` returns the finished
plan.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cached_property

from qlop.guests.builder import backoff
from qlop.guests.builder.capacity import Capacity
from qlop.guests.builder.plan_facts import PlanFacts
from qlop.guests.builder.proposal import Proposal, in_sequence, with_movable_drive
from qlop.model.action.traits import TRAITS
from qlop.model.guest.source_file import DesiredImage
from qlop.model.history.records import GuestsSeen, Notice
from qlop.model.history.trial import TrialJudged
from qlop.model.ids import (
    ActionId,
    GuestName,
    NodeName,
    ObjectId,
    ReplicaId,
    VmId,
)
from qlop.model.observed.last_known import VanishedGuest
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.orders import NO_END, ScopeKind
from qlop.model.plan.plan import (
    Plan,
    PlanInput,
    Planned,
    PlannedAction,
    PlannedObject,
    ProposedAction,
    TrippedFuse,
)
from qlop.model.plan.questions import NONE as NO_QUESTIONS
from qlop.model.plan.questions import Questions
from qlop.model.verdict import Act, Converged, Held, SubjectVerdict, Verdict
from qlop.model.windows import Window, is_open, next_change

NeededFiles = dict[ObjectId, tuple[DesiredImage, NodeName, Held | None]]
"""The files from which the plan makes guests, and why one can't be fetched."""

REPLAN_AFTER = timedelta(seconds=10)
"""How soon to plan again if the plan waits for something other than a time."""


class PlanBuilder(PlanFacts):
    """The plan so far, with everything that the rules know about the cluster."""

    def __init__(self, source: PlanInput) -> None:
        super().__init__(source)
        self.capacity = Capacity(source.desired, source.observed, self.ownership)
        self._close_nodes()
        self.renamed: Mapping[GuestName, Held] = {}
        """Missing guests that may exist under an old name, and why they are not created."""
        self.actions: dict[GuestName, tuple[PlannedAction, ...]] = {}
        self.object_actions: dict[ObjectId, PlannedObject] = {}
        self.verdicts: dict[GuestName, SubjectVerdict] = {}
        self._object_verdicts: dict[ObjectId, SubjectVerdict] = {}
        self.awaiting_approval: dict[ActionId, Planned] = {}
        self.waiting_writes: dict[GuestName, tuple[ProposedAction, ...]] = {}
        """The writes whose reboot waits for an approval or a window."""
        self.stray_changes: dict[GuestName, str] = {}
        self.fuses: list[TrippedFuse] = []
        self.trial_results: list[TrialJudged] = []
        self.journal_notes: list[Notice] = []
        """Records to add to the journal."""
        self.seen: GuestsSeen | None = None
        """Changes of the guests that the journal does not have yet."""
        self.vanished: Mapping[ReplicaId, VanishedGuest] | None = None
        """The last guests of replicas that have none now, see ``last_seen.vanished``."""
        self.questions = NO_QUESTIONS
        """What must be read to complete the plan."""
        self.gap: tuple[str, ...] = ()
        """New evidence that the journal is incomplete."""
        self.gap_confirmed_by = ""
        self._windows: dict[tuple[Window, ...], tuple[bool, datetime | None]] = {}
        self.orphans: set[GuestName] = set()
        """Managed guests without a manifest, including replaced ones."""
        self.removed: set[GuestName] = set()
        """Guests that were removed from the manifests. ``policy.prune`` applies to them."""
        self.awaited_sources: Mapping[str, Held] = {}
        """Why no guest can be cloned from each of these sources yet."""
        self.needed_files: NeededFiles = {}
        self.possibly_disrupted: set[GuestName] = set()
        """Guests that must be stopped or rebooted if they are running, which is unknown."""
        self.vmids = {
            action.intended.vmid
            for action in source.history.inflight.values()
            if TRAITS[action.intended.verb].is_creation
        }
        """VMIDs of new guests, in this plan or in creation."""
        self.awaits_manifests = False
        """Whether a removal waits until the manifests are read again."""
        self.reread: set[VmId] = set()
        """Guests to read in every cycle, because PVE does not report the expected change."""
        self.recheck: set[VmId] = set()
        self._next_vmid: dict[int, int] = {}
        self._reconsider_at: datetime | None = None
        self._replan_for_orders(source)

    @cached_property
    def cuts(self) -> set[tuple[VmId, str]]:
        """Return the new limits below the use of their guests. Rules add them, for the journal."""
        return set()

    def _replan_for_orders(self, source: PlanInput) -> None:
        ends = (order.until for order in self.orders if order.until != NO_END)
        starts = (approval.since for approval in self.orders.approvals.values())
        for at in (*ends, *(start for start in starts if start and start > source.now)):
            self.replan_at(at)

    def _close_nodes(self) -> None:
        self.capacity.suspended = frozenset(
            NodeName(order.scope.name)
            for order in self.orders.suspensions
            if order.scope.kind is ScopeKind.NODE
        )
        self.capacity.drained = frozenset(
            (
                *self.source.desired.cluster.maintenance,
                *(order.node for order in self.orders.drains),
            )
        )

    @cached_property
    def _reserved_vmids(self) -> frozenset[VmId]:
        """Return the VMIDs that new guests must not get, unless a manifest names them.

        These are the VMIDs in manifests, of guests that qlop has created, and of deleted guests:
        a restore needs them, and there may still be disks, backups or backup jobs.
        """
        in_manifests = {
            want.vmid for want in self.source.desired.guests.values() if want.vmid is not None
        }
        created = {reserved.vmid for reserved in self.source.history.reservations.values()}
        vanished = {
            gone.guest.vmid for gone in self.source.history.vanished.values() if gone.guest.has_run
        }
        uses = self.source.observed.vmid_uses
        leftover = uses.volumes.keys() | uses.in_jobs if uses is not None else set()
        return frozenset(in_manifests | created | vanished | leftover)

    def is_free(self, vmid: VmId) -> bool:
        """Return whether ``vmid`` is used by no guest, and by no new guest of this plan."""
        return vmid not in self.source.observed.guests and vmid not in self.vmids

    def free_vmid(self, low: int, high: int) -> VmId | None:
        """Return the lowest VMID of a range that is free and not reserved."""
        for number in range(max(low, self._next_vmid.get(low, low)), high + 1):
            vmid = VmId(number)
            if self.is_free(vmid) and vmid not in self._reserved_vmids:
                self._next_vmid[low] = number
                return vmid
        return None

    def window(self, windows: tuple[Window, ...]) -> tuple[bool, datetime | None]:
        """Return whether one of these windows is open, and when that changes."""
        found = self._windows.get(windows)
        if found is None:
            blackouts = self.source.desired.cluster.policy.blackouts
            now, ahead = self.source.cluster_now, self.source.cluster_ahead
            change = next_change(windows, blackouts, now)
            change = change - ahead if change is not None else None
            found = is_open(windows, blackouts, now), change
            self._windows[windows] = found
        if found[1] is not None:
            self.replan_at(found[1])
        return found

    def set_verdict(
        self,
        subject: GuestName,
        vmid: VmId | None,
        verdict: Verdict,
        warnings: tuple[str, ...] = (),
    ) -> None:
        """Set the verdict on a guest without actions."""
        self.verdicts[subject] = SubjectVerdict(
            subject=subject, vmid=vmid, verdict=verdict, warnings=warnings
        )

    def add_actions(
        self,
        subject: GuestName,
        vmid: VmId | None,
        replica: ReplicaId,
        proposal: Proposal,
    ) -> None:
        """Add the proposed actions on a guest, up to the first one that must wait."""
        service = self.source.desired.services.get(replica[0])
        steps = tuple(with_movable_drive(step, self.source.observed) for step in proposal.steps)
        chain = in_sequence(steps, *replica, service.fingerprint if service is not None else "")
        held = proposal.held
        for position, planned in enumerate(chain):
            waiting = self.backoff_hold(planned.id)
            if waiting is not None:
                chain, held = _without_preparations(chain[:position]), waiting
                break
        if chain:
            self.actions[subject] = chain
            verdict: Verdict = Act(actions=tuple(planned.id for planned in chain), held=held)
        else:
            verdict = held or Converged(note=proposal.note)
        self.set_verdict(subject, vmid, verdict, proposal.warnings)

    def set_object_verdict(self, subject: ObjectId, verdict: Verdict) -> None:
        """Set the verdict on an object of the cluster, and remove its action."""
        self.object_actions.pop(subject, None)
        self._object_verdicts[subject] = SubjectVerdict(
            subject=subject, vmid=None, verdict=verdict
        )

    def add_object_action(self, planned: PlannedObject) -> None:
        """Add an action on an object of the cluster, unless it must wait."""
        waiting = self.backoff_hold(planned.id)
        self.set_object_verdict(planned.action.subject, waiting or Act(actions=(planned.id,)))
        if waiting is None:
            self.object_actions[planned.action.subject] = planned

    def reword_hold(self, subject: GuestName, held: Held) -> None:
        """Replace the message of a hold."""
        verdict = self.verdicts[subject].verdict
        self._amend(subject, replace(verdict, held=held) if isinstance(verdict, Act) else held)

    def warn(self, subject: GuestName, text: str) -> None:
        """Add a warning to the verdict on a guest."""
        verdict = self.verdicts[subject]
        self.verdicts[subject] = replace(verdict, warnings=(*verdict.warnings, text))

    def hold(self, subject: GuestName, held: Held) -> None:
        """Hold a guest, and remove all its actions from the plan."""
        self.actions.pop(subject, None)
        self._amend(subject, held)

    def first_actions(
        self, condition: Callable[[PlannedAction], bool]
    ) -> dict[GuestName, PlannedAction]:
        """Return for each guest its first action that meets a condition."""
        return {
            subject: first
            for subject, chain in self.actions.items()
            if (first := next(filter(condition, chain), None)) is not None
        }

    def hold_from(self, subject: GuestName, first: ActionId, held: Held) -> None:
        """Hold a guest, and remove its actions from ``first`` on."""
        chain = self.actions[subject]
        position = next(i for i, planned in enumerate(chain) if planned.id == first)
        kept = _without_preparations(chain[:position])
        if not kept:
            self.hold(subject, held)
            return
        self.actions[subject] = kept
        ids = tuple(planned.id for planned in kept)
        self._amend(subject, Act(actions=ids, held=held))

    def ask(self, more: Questions) -> None:
        """Request more data, which is read before the plan is carried out."""
        self.questions = self.questions.joined(more)

    def replan_at(self, at: datetime) -> None:
        """Request a new plan at ``at``, even if nothing else changes until then.

        If this time has passed, the plan waits for something else. Then qlop plans again soon,
        but not immediately, which would never end.
        """
        if at <= self.source.now:
            at = self.source.now + REPLAN_AFTER
        if self._reconsider_at is None or at < self._reconsider_at:
            self._reconsider_at = at

    def build(self, unmanaged: tuple[Unmanaged, ...], unknown: tuple[Unmanaged, ...]) -> Plan:
        """Return the plan."""
        return Plan(
            revision=self.source.desired.revision,
            actions=(
                *self.object_actions.values(),
                *(action for subject in sorted(self.actions) for action in self.actions[subject]),
            ),
            verdicts=self.verdicts,
            object_verdicts=self._object_verdicts,
            unmanaged=unmanaged,
            unknown=unknown,
            trial_results=tuple(self.trial_results),
            reconsider_at=self._reconsider_at,
            needs_room=self.capacity.was_used,
            awaiting_approval=tuple(
                planned for _, planned in sorted(self.awaiting_approval.items())
            ),
            stray_changes=self.stray_changes,
            fuses=tuple(self.fuses),
            journal_notes=tuple(self.journal_notes),
            seen=self.seen,
            awaits_manifests=self.awaits_manifests,
            reread=frozenset(self.reread),
            recheck=frozenset(self.recheck),
            questions=self.questions.joined(self.capacity.questions()),
        )

    def _amend(self, subject: GuestName, verdict: Verdict) -> None:
        self.verdicts[subject] = replace(self.verdicts[subject], verdict=verdict)

    def backoff_hold(self, action: ActionId) -> Held | None:
        """Return why an action must wait after failures, None if it may be sent now."""
        source = self.source
        policy = source.desired.cluster.policy
        waiting = backoff.pause_of(action, source.history, policy, source.caller)
        if waiting is None or waiting[1] <= source.now:
            return None
        self.replan_at(waiting[1])
        return waiting[0]


def _without_preparations(chain: tuple[PlannedAction, ...]) -> tuple[PlannedAction, ...]:
    """Return a shortened chain without the actions that only prepared the removed ones."""
    while chain and chain[-1].prepares:
        chain = chain[:-1]
    return chain
