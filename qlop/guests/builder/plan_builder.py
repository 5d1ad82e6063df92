"""Collect the actions and verdicts of a plan.

Each rule of the planner reads and changes the ``PlanBuilder``. ``build`` returns the finished
plan.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cached_property

from qlop.features.backups.plan import prune_right
from qlop.guests.builder import backoff, backup_index
from qlop.guests.builder.capacity import Capacity
from qlop.guests.builder.proposal import Proposal, in_sequence
from qlop.guests.data import backup_jobs
from qlop.guests.ownership import built_templates, ownership
from qlop.guests.ownership.catalogue import Catalogue
from qlop.guests.ownership.lookalike import Lookalikes
from qlop.guests.ownership.renames import Renames
from qlop.model.action.action import Verb
from qlop.model.action.action_id import subject_and_verb
from qlop.model.action.traits import TRAITS
from qlop.model.active_orders import in_force
from qlop.model.archives import PruneRequest
from qlop.model.cluster_object import ObservedObject
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.firewall import AccessStatus
from qlop.model.guest.guest import Power
from qlop.model.guest.source_file import DesiredImage
from qlop.model.history.records import GuestsSeen, Intended, Notice
from qlop.model.history.trial import Trial, TrialJudged
from qlop.model.ids import (
    ActionId,
    ClusterName,
    GuestName,
    NodeName,
    ObjectId,
    ReplicaId,
    ServiceName,
    StorageId,
    VmId,
)
from qlop.model.observed.last_known import VanishedGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.orders import NO_END, ScopeKind
from qlop.model.plan.plan import (
    Plan,
    PlanInput,
    Planned,
    PlannedAction,
    PlannedObject,
    TrippedFuse,
)
from qlop.model.plan.questions import NONE as NO_QUESTIONS
from qlop.model.plan.questions import Questions
from qlop.model.renames import cluster_names
from qlop.model.verdict import Act, Converged, Held, SubjectVerdict, Verdict
from qlop.model.windows import Window, is_open, next_change

CONSOLES = frozenset({"vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell"})
"""Tasks that run while somebody has the console of a guest open. They change nothing."""

_STARTS = frozenset(verb.value for verb, traits in TRAITS.items() if traits.brings_up)

REPLAN_AFTER = timedelta(seconds=10)
"""How soon to plan again if the plan waits for something other than a time."""


class PlanBuilder:
    """The plan so far, with everything that the rules know about the cluster."""

    def __init__(self, source: PlanInput) -> None:
        self.source = source
        self.orders = in_force(source.orders, source.now)
        """The orders that are in force."""
        self.ownership = ownership.identify(
            source.desired.cluster.name, source.observed, source.history, self.renames
        )
        self.capacity = Capacity(source.desired, source.observed, self.ownership)
        self._close_nodes()
        self.renamed: Mapping[GuestName, Held] = {}
        """Missing guests that may exist under an old name, and why they are not created."""
        self.actions: dict[GuestName, tuple[PlannedAction, ...]] = {}
        self.object_actions: dict[ObjectId, PlannedObject] = {}
        self.verdicts: dict[GuestName, SubjectVerdict] = {}
        self._object_verdicts: dict[ObjectId, SubjectVerdict] = {}
        self.awaiting_approval: dict[ActionId, Planned] = {}
        self.access: list[AccessStatus] = []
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
        self.rebalanced: GuestName | None = None
        self.possibly_disrupted: set[GuestName] = set()
        """Guests that must be stopped or rebooted if they are running, which is unknown."""
        in_flight = source.history.inflight.values()
        self.in_flight = {
            (action.intended.service, action.intended.index): action
            for action in in_flight
            if not self._is_on_predecessor(action.intended)
        }
        """The actions in flight by replica, except those on predecessors."""
        self.vmids = {
            action.intended.vmid
            for action in in_flight
            if TRAITS[action.intended.verb].is_creation
        }
        """VMIDs of new guests, in this plan or in creation."""
        self.tasks = {
            task.vmid: task
            # Other tasks replace a backup, which may only be waiting.
            for task in sorted(
                source.observed.tasks, key=lambda task: (task.verb != "vzdump", task.upid)
            )
            if task.vmid is not None and not task.exit_status and task.verb not in CONSOLES
        }
        self.node_tasks = tuple(task for task in source.observed.tasks if task.vmid is None)
        """Tasks without a VMID. They may change any guest of their node."""
        self.awaits_manifests = False
        """Whether a removal waits until the manifests are read again."""
        self.reread: set[VmId] = set()
        """Guests to read in every cycle, because PVE does not report the expected change."""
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

    def _is_on_predecessor(self, intended: Intended) -> bool:
        predecessors = self.ownership.predecessors.get((intended.service, intended.index), ())
        is_predecessor = any(guest.vmid == intended.vmid for guest in predecessors)
        return is_predecessor and intended.subject.endswith(f"@{intended.vmid}")

    @cached_property
    def templates(self) -> tuple[ObservedGuest, ...]:
        """Return the templates for new guests. Of those that qlop builds, only the current ones."""
        return built_templates.usable(self.source, self.built)

    @cached_property
    def built(self) -> Mapping[str, tuple[built_templates.TemplateVm, ...]]:
        """Return the VMs of the templates that qlop builds, by the name of the template."""
        return built_templates.by_template(self.ownership, self.source.history)

    @cached_property
    def built_at(self) -> dict[ObjectId, datetime]:
        """Return when the current version of each template was built. Rules add to this."""
        return {}

    @cached_property
    def awaited_templates(self) -> dict[str, Held]:
        """Return why new guests wait for templates that qlop builds. Rules add to this."""
        return {}

    @cached_property
    def needed_images(self) -> dict[ObjectId, tuple[DesiredImage, NodeName, Held | None]]:
        """Return the files that the plan needs, and why one is not fetched. Rules add to this."""
        return {}

    @cached_property
    def wanted(self) -> Mapping[ReplicaId, DesiredGuest]:
        """Return the guests of the manifests by service and index."""
        return {want.replica: want for want in self.source.desired.guests.values()}

    @cached_property
    def last_starts(self) -> Mapping[str, datetime]:
        """Return when qlop last started or rebooted each guest, by name."""
        starts = _last_times(self.source, _STARTS)
        moves = self.source.history.drains.restarts
        return starts | {name: max(at, starts.get(name, at)) for name, at in moves.items()}

    @cached_property
    def shut_down(self) -> Mapping[str, datetime]:
        """Return when qlop last shut down each guest, by name."""
        return _last_times(self.source, frozenset({Verb.SHUTDOWN.value}))

    @cached_property
    def renames(self) -> Renames:
        """Return the renames of services and clusters."""
        return Renames(self.orders.renames)

    @cached_property
    def catalogue(self) -> Catalogue:
        """Return whose the backups are."""
        return Catalogue(self.source, self.renames, self.cluster_names)

    @cached_property
    def cluster_names(self) -> frozenset[ClusterName]:
        """Return the name of this cluster, and its names before it was renamed."""
        return frozenset(cluster_names(self.orders.renames, self.source.desired.cluster.name))

    @cached_property
    def guests_by_service(self) -> Mapping[ServiceName, tuple[ObservedGuest, ...]]:
        """Return the managed guests of each service, including removed and replaced ones."""
        return backup_index.guests_by_service(self.ownership)

    @cached_property
    def other_backup_jobs(self) -> tuple[ObservedObject, ...]:
        """Return the enabled backup jobs that don't belong to a service."""
        return backup_index.other_jobs(self.source.observed)

    @cached_property
    def replicas(self) -> Mapping[VmId, ReplicaId]:
        """Return the replica of each managed guest, whether it is in use or not."""
        return ownership.replicas(self.ownership)

    @cached_property
    def own_jobs(self) -> Mapping[ObjectId, ObservedObject]:
        """Return the backup jobs that qlop manages."""
        return backup_jobs.own_jobs(self.source.observed, self.cluster_names)

    @cached_property
    def jobs_by_guest(self) -> Mapping[VmId, tuple[ObservedObject, ...]]:
        """Return the managed jobs that list each guest, those of declared services first."""
        return backup_jobs.by_guest(self.own_jobs.values(), self.source.desired)

    @cached_property
    def prune_previews(self) -> Mapping[StorageId, PruneRequest]:
        """Return the previews that show whether each backup server deletes backups."""
        return prune_right.previews(self.source.observed, self.replicas, self.cluster_names)

    @cached_property
    def approved_retentions(self) -> list[PlannedObject]:
        """Return the shorter retentions in ``journal_notes``, for the fuse. Rules add to them."""
        return []

    @cached_property
    def nodes_backing_up(self) -> frozenset[NodeName]:
        """Return the nodes on which PVE is making a backup."""
        tasks = self.source.observed.tasks
        return frozenset(one.node for one in tasks if one.verb == "vzdump" and not one.exit_status)

    @cached_property
    def lookalikes(self) -> Lookalikes:
        """Return the unmanaged guests that could be missing guests of the manifests."""
        return Lookalikes(self.source, self.orders, self.ownership)

    def trial(self, want: DesiredGuest, guest: ObservedGuest) -> Trial | None:
        """Return the trial of this guest, None if there is none or if it is its predecessor's."""
        trial = self.source.history.trials.get(want.replica)
        return trial if trial is not None and trial.vmid in {None, guest.vmid} else None

    def running_guest(self, want: DesiredGuest) -> ObservedGuest | None:
        """Return the managed guest for ``want``, if it is running and has the declared kind."""
        guest = self.ownership.owned.get(want.replica)
        if guest is None or guest.power is not Power.RUNNING or guest.kind is not want.kind:
            return None
        return guest

    def is_busy(self, guest: ObservedGuest) -> bool:
        """Return whether a task is working on a guest.

        A backup that has not locked its guest waits for other backups of the node, often for hours.
        """
        task = self.tasks.get(guest.vmid)
        return task is not None and (task.verb != "vzdump" or guest.lock == "backup")

    def was_stopped(self, subject: GuestName) -> bool:
        """Return whether qlop shut down this guest, and has not started it since.

        If it runs now, somebody started it by hand.
        """
        stopped, started = self.shut_down.get(subject), self.last_starts.get(subject)
        return stopped is not None and (started is None or started < stopped)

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
        chain = in_sequence(
            proposal.steps, *replica, service.fingerprint if service is not None else ""
        )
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

    @property
    def has_journal(self) -> bool:
        """Return whether qlop manages the cluster from this machine. A pipeline only plans."""
        return self.source.history.has_seen_guests or self.source.checks_journal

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
            access=tuple(self.access),
            object_verdicts=self._object_verdicts,
            built_at=self.built_at,
            unmanaged=unmanaged,
            unknown=unknown,
            trial_results=tuple(self.trial_results),
            reconsider_at=self._reconsider_at,
            needs_room=self.capacity.was_used,
            awaiting_approval=tuple(
                planned for _, planned in sorted(self.awaiting_approval.items())
            ),
            fuses=tuple(self.fuses),
            journal_notes=tuple(self.journal_notes),
            seen=self.seen,
            awaits_manifests=self.awaits_manifests,
            reread=frozenset(self.reread),
            questions=self.questions.joined(self.capacity.questions()),
        )

    def _amend(self, subject: GuestName, verdict: Verdict) -> None:
        self.verdicts[subject] = replace(self.verdicts[subject], verdict=verdict)

    def backoff_hold(self, action: ActionId) -> Held | None:
        """Return why an action must wait after failures, None if it may be sent now."""
        source = self.source
        policy = source.desired.cluster.policy
        waiting = backoff.hold(action, source.history, policy, source.caller)
        if waiting is None or waiting[1] <= source.now:
            return None
        self.replan_at(waiting[1])
        return waiting[0]


def _without_preparations(chain: tuple[PlannedAction, ...]) -> tuple[PlannedAction, ...]:
    """Return a shortened chain without the actions that only prepared the removed ones."""
    while chain and chain[-1].prepares:
        chain = chain[:-1]
    return chain


def _last_times(source: PlanInput, verbs: frozenset[str]) -> dict[str, datetime]:
    """Return when an action with one of these verbs last succeeded, by subject."""
    found: dict[str, datetime] = {}
    for action, done in source.history.repetitions.items():
        subject, verb = subject_and_verb(action)
        if verb in verbs:
            found[subject] = max(done.at, found.get(subject, done.at))
    return found
