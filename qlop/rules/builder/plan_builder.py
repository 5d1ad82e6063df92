"""Collect the actions and verdicts of a plan.

Each rule of the planner reads the ``PlanBuilder``, and changes it through its methods.
``build`` returns the finished plan.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import override

from qlop.model.action.traits import TRAITS
from qlop.model.guest.source_file import DesiredImage
from qlop.model.history.by_hand import Watched
from qlop.model.history.records import GuestsSeen, Notice
from qlop.model.history.trial import TrialJudged
from qlop.model.history.turn import Turn, TurnStop
from qlop.model.ids import (
    ActionId,
    GuestName,
    NodeName,
    ObjectId,
    OrderId,
    ReplicaId,
    VmId,
)
from qlop.model.messages.finding import Finding
from qlop.model.observed.last_known import VanishedGuest
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.observed.vmid_uses import NOT_READ
from qlop.model.orders import active_orders
from qlop.model.orders.orders import ScopeKind
from qlop.model.plan import missing_zone
from qlop.model.plan.edit_around import EditAround
from qlop.model.plan.keeping import Keeping
from qlop.model.plan.plan import (
    Plan,
    PlanInput,
    Planned,
    ProposedAction,
    TrippedFuse,
)
from qlop.model.plan.questions import NONE as NO_QUESTIONS
from qlop.model.plan.questions import Questions
from qlop.model.plan.twins import Twins
from qlop.model.times.windows import Window, is_open, next_change
from qlop.model.verdict import Held
from qlop.rules.builder.capacity import Capacity, arriving_clones
from qlop.rules.builder.decisions import Decisions
from qlop.rules.builder.guest_errors import GuestErrors
from qlop.rules.builder.proposal import Proposal, with_movable_drive
from qlop.rules.builder.volume_chains import with_startable_drives

NeededFiles = dict[ObjectId, tuple[DesiredImage, NodeName, Held | None]]
"""The files from which the plan makes guests, and why one can't be fetched."""


class PlanBuilder(Decisions):
    """The plan so far, with everything that the rules know about the cluster."""

    def __init__(self, inputs: PlanInput, errors: GuestErrors | None = None) -> None:
        super().__init__(inputs, errors)
        self.renamed: Mapping[GuestName, Held] = {}
        """Missing guests that may exist under an old name, and why they are not created."""
        self.waiting_writes: dict[GuestName, tuple[ProposedAction, ...]] = {}
        """The writes whose reboot waits for an approval or a window."""
        self.plain_starts: dict[GuestName, tuple[ProposedAction, ...]] = {}
        """The steps up to the start of each guest in use that can also start without them."""
        self.outdated: dict[ActionId, Planned] = {}
        """The actions that wait because qlop went back in time."""
        self.stray_changes: dict[GuestName, str] = {}
        self.offers: list[Planned] = []
        self.kept_sources: list[Finding] = []
        """The reminders of the old disks that moves have left behind."""
        self._begin_by_hand()
        self.fuses: list[TrippedFuse] = []
        self.interrupted: frozenset[GuestName] = frozenset()
        """The guests whose interruption needs a turn, also those that a gate has held since."""
        self.turns: list[Turn] = []
        """The turns that the journal does not have as they are now."""
        self.turn_stop: TurnStop | None = None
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
        self.in_windows: set[GuestName] = set()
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
            for action in inputs.history.inflight.values()
            if TRAITS[action.intended.verb].is_creation
        }
        """VMIDs of new guests, in this plan or in creation."""
        self.awaits_manifests = False
        """Whether a removal waits until the manifests are read again."""
        self.reread: set[VmId] = set()
        """Guests to read in every cycle, because PVE does not report the expected change."""
        self.recheck: set[VmId] = set()
        self.ended_orders: dict[OrderId, str] = {}
        self._next_vmid: dict[int, int] = {}
        self._replan_for_orders(inputs)

    def _begin_by_hand(self) -> None:
        self.watched: dict[VmId, Watched] = {}
        """The values and changes by hand of the guests in use."""
        self.undecided: dict[GuestName, frozenset[str]] = {}
        """The fields that were changed by hand, and stay until a person has chosen."""
        self.kept_pending: dict[GuestName, frozenset[str]] = {}
        """The options whose value from PVE is in the manifest, and waits for the next start."""
        self.keeping: dict[GuestName, Keeping] = {}
        self.edits_around: list[EditAround] = []
        self.unread_tasks: dict[GuestName, str] = {}
        """Why it is unknown whether a person has started or stopped a guest."""

    @cached_property
    def twins(self) -> Twins:
        """Return the copies that people have restored in PVE."""
        return Twins(self.inputs)

    @cached_property
    def cuts(self) -> set[tuple[VmId, str]]:
        """Return the new limits below the use of their guests. Rules add them, for the journal."""
        return set()

    @cached_property
    def surroundings(self) -> dict[tuple[VmId, str], str]:
        """Return what ``around.surroundings`` adds to the values of each guest."""
        return {}

    def _replan_for_orders(self, inputs: PlanInput) -> None:
        ends = (order.until for order in self.orders if order.until is not None)
        starts = (approval.scheduled_at for approval in self.orders.approvals.values())
        for at in (*ends, *(start for start in starts if start and start > inputs.now)):
            self.replan_at(at)
        for order in active_orders.planned(inputs.orders, inputs.now):
            self.replan_at(order.starts_at)

    @cached_property
    def capacity(self) -> Capacity:
        """Return the memory and space that the guests of this plan use."""
        inputs = self.inputs
        arriving = arriving_clones(inputs.observed, inputs.history)
        capacity = Capacity(inputs.desired, inputs.observed, self.ownership, arriving)
        capacity.suspended = frozenset(
            NodeName(order.scope.name)
            for order in self.orders.suspensions
            if order.scope.kind is ScopeKind.NODE
        )
        capacity.drained = frozenset(
            (
                *self.inputs.desired.cluster.maintenance,
                *(order.node for order in self.orders.drains),
            )
        )
        return capacity

    @cached_property
    def _reserved_vmids(self) -> frozenset[VmId]:
        """Return the VMIDs that new guests must not get, unless a manifest names them.

        These are the VMIDs in manifests, of guests that qlop has created, and of deleted guests:
        a restore needs them, and there may still be disks, backups or backup jobs.
        """
        in_manifests = {
            want.vmid for want in self.inputs.desired.guests.values() if want.vmid is not None
        }
        created = {reserved.vmid for reserved in self.inputs.history.reservations.values()}
        vanished = {
            gone.guest.vmid for gone in self.inputs.history.vanished.values() if gone.guest.has_run
        }
        uses = self.inputs.observed.vmid_uses
        leftover = uses.volumes.keys() | uses.in_jobs | uses.used_before if uses else set()
        return frozenset(in_manifests | created | vanished | leftover)

    def is_free(self, vmid: VmId) -> bool:
        """Return whether ``vmid`` is used by no guest, and by no new guest of this plan."""
        return vmid not in self.inputs.observed.guests and vmid not in self.vmids

    def free_vmid(self, low: int, high: int) -> VmId | None:
        """Return the lowest VMID of a range that is free and not reserved, and that PVE accepts."""
        uses = self.inputs.observed.vmid_uses or NOT_READ
        for number in uses.accepted(max(low, self._next_vmid.get(low, low)), high):
            vmid = VmId(number)
            if self.is_free(vmid) and vmid not in self._reserved_vmids:
                self._next_vmid[low] = number
                return vmid
        return None

    def window(self, windows: tuple[Window, ...]) -> tuple[bool, datetime | None]:
        """Return whether one of these windows is open, and when that changes."""
        windows = tuple(
            window for window in windows if not missing_zone.window_waits(self.inputs, window)
        )
        found = self._windows.get(windows)
        if found is None:
            blackouts = self.inputs.desired.cluster.policy.blackouts
            ahead = self.inputs.cluster_ahead + self.inputs.windows_ahead
            now = self.inputs.now + ahead
            change = next_change(windows, blackouts, now)
            change = change - ahead if change is not None else None
            found = is_open(windows, blackouts, now), change
            self._windows[windows] = found
        if found[1] is not None:
            self.replan_at(found[1])
        return found

    @override
    def add_actions(
        self, subject: GuestName, vmid: VmId | None, replica: ReplicaId, proposal: Proposal
    ) -> None:
        """Add the proposed actions on a guest, with the formats that its new drives need."""
        steps = tuple(self.with_formats(step) for step in proposal.steps)
        super().add_actions(subject, vmid, replica, replace(proposal, steps=steps))

    def with_formats(self, step: ProposedAction) -> ProposedAction:
        """Return a step whose new drives can start and migrate.

        The formats are part of its id, so a rule calls this before it asks for an approval.
        """
        return with_movable_drive(with_startable_drives(step, self.capacity), self.inputs.observed)

    def ask(self, more: Questions) -> None:
        """Request more data, which is read before the plan is carried out."""
        self.questions = self.questions.joined(more)

    def build(self, unmanaged: tuple[Unmanaged, ...], unknown: tuple[Unmanaged, ...]) -> Plan:
        """Return the plan."""
        known, owned = self.inputs.history.watched, self.ownership.owned
        busy = (owned[one].vmid for one in self.in_flight.keys() & owned.keys())
        watched = {vmid: known[vmid] for vmid in busy if vmid in known} | self.watched
        return Plan(
            revision=self.inputs.desired.revision,
            actions=(
                *self._object_actions.values(),
                *(
                    action
                    for subject in sorted(self._actions)
                    for action in self._actions[subject]
                ),
            ),
            verdicts=self._verdicts,
            object_verdicts=self._object_verdicts,
            unplanned=self.unplanned,
            unmanaged=unmanaged,
            unknown=unknown,
            trial_results=tuple(self.trial_results),
            reconsider_at=self._reconsider_at,
            needs_room=self.capacity.was_used,
            awaiting_approval=tuple(planned for _, planned in sorted(self._requests.items())),
            offers=tuple(self.offers),
            stray_changes=self.stray_changes,
            by_hand=tuple(one for _, one in sorted(watched.items()) if one.changes),
            keeping=self.keeping,
            edits_around=tuple(self.edits_around),
            fuses=tuple(self.fuses),
            in_windows=frozenset(self.in_windows),
            journal_notes=tuple(self.journal_notes),
            seen=self.seen,
            awaits_manifests=self.awaits_manifests,
            reread=frozenset(self.reread),
            recheck=frozenset(self.recheck),
            ended_orders=self.ended_orders,
            questions=self.questions.joined(self.capacity.questions()),
        )
