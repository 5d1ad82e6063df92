"""Index the input of a plan. No rule changes these facts, so their order does not matter here."""

from collections.abc import Callable, Container, Mapping
from datetime import datetime
from functools import cached_property, wraps
from typing import cast

from qlop.model.action.action_id import action_name
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.history.action_nodes import silent_node
from qlop.model.history.records import Intended
from qlop.model.history.trial import Trial
from qlop.model.ids import (
    ClusterName,
    GuestName,
    ReplicaId,
    ServiceName,
    VmId,
)
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.renames import cluster_names
from qlop.model.plan.plan import (
    PlanInput,
)
from qlop.model.plan.relocation import valid_orders
from qlop.model.plan.start_advice import StartAdvice
from qlop.rules.ownership import built_templates, ownership
from qlop.rules.ownership.catalogue import Catalogue
from qlop.rules.ownership.lookalike import Lookalikes
from qlop.rules.ownership.renames import Renames

CONSOLES = frozenset({"vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell"})
"""Tasks that run while somebody has the console of a guest open. They change nothing."""

_STARTS = frozenset(verb for verb, traits in TRAITS.items() if traits.brings_up)


class PlanFacts:
    """What all rules know about the manifests, the cluster and the journal."""

    def __init__(self, inputs: PlanInput) -> None:
        self.inputs = inputs
        self.orders = valid_orders(inputs)
        """The orders that are in force."""
        self.ownership = ownership.identify(
            inputs.desired.cluster.name, inputs.observed, inputs.history, self.renames
        )
        in_flight = inputs.history.inflight.values()
        self.in_flight = {
            (action.intended.service, action.intended.index): action
            for action in in_flight
            if not self._is_on_predecessor(action.intended)
        }
        """The actions in flight by replica, except those on predecessors."""
        self.working = {
            replica: action
            for replica, action in self.in_flight.items()
            if not silent_node(action, inputs.observed)
        }
        """The same without those that wait for a dead node. Other guests wait only for these."""
        self.tasks = {
            task.vmid: task
            # Other tasks replace a backup, which may only be waiting.
            for task in sorted(
                inputs.observed.tasks, key=lambda task: (task.verb != "vzdump", task.upid)
            )
            if task.vmid is not None and not task.exit_status and task.verb not in CONSOLES
        }
        self.node_tasks = tuple(task for task in inputs.observed.tasks if task.vmid is None)
        """Tasks without a VMID. They may change any guest of their node."""
        self.indexes: dict[object, object] = {}
        """The results of ``once_per_plan``."""

    def _is_on_predecessor(self, intended: Intended) -> bool:
        predecessors = self.ownership.predecessors.get((intended.service, intended.index), ())
        is_predecessor = any(guest.vmid == intended.vmid for guest in predecessors)
        return is_predecessor and intended.subject.endswith(f"@{intended.vmid}")

    def start_remedy(self, guest: ObservedGuest, steps: str, own: Container[VmId] = ()) -> str:
        """Return the steps with which a person starts a guest, after any risk of that start."""
        return self._starts.start_remedy(guest.vmid, steps, own=own)

    @cached_property
    def _starts(self) -> StartAdvice:
        return StartAdvice(self.inputs)

    @cached_property
    def templates(self) -> tuple[ObservedGuest, ...]:
        """Return the templates for new guests. Of those that qlop builds, only the current ones."""
        return built_templates.usable(self.inputs, self.built)

    @cached_property
    def built(self) -> Mapping[str, tuple[built_templates.TemplateVm, ...]]:
        """Return the VMs of the templates that qlop builds, by the name of the template."""
        return built_templates.by_template(self.ownership, self.inputs.history)

    @cached_property
    def wanted(self) -> Mapping[ReplicaId, DesiredGuest]:
        """Return the guests of the manifests by service and index."""
        return {want.replica: want for want in self.inputs.desired.guests.values()}

    @cached_property
    def last_starts(self) -> Mapping[str, datetime]:
        """Return when qlop last started or rebooted each guest, by name."""
        starts = _last_times(self.inputs, _STARTS)
        moves = self.inputs.history.drains.restarts
        return starts | {name: max(at, starts.get(name, at)) for name, at in moves.items()}

    @cached_property
    def shut_down(self) -> Mapping[str, datetime]:
        """Return when qlop last shut down each guest, by name."""
        return _last_times(self.inputs, frozenset({Verb.SHUTDOWN}))

    @cached_property
    def renames(self) -> Renames:
        """Return the renames of services and clusters."""
        return Renames(self.orders.renames)

    @cached_property
    def catalogue(self) -> Catalogue:
        """Return whose the backups are."""
        return Catalogue(self.inputs, self.renames, self.cluster_names)

    @cached_property
    def cluster_names(self) -> frozenset[ClusterName]:
        """Return the name of this cluster, and its names before it was renamed."""
        return frozenset(cluster_names(self.orders.renames, self.inputs.desired.cluster.name))

    @cached_property
    def guests_by_service(self) -> Mapping[ServiceName, tuple[ObservedGuest, ...]]:
        """Return the managed guests of each service, including removed and replaced ones."""
        return ownership.guests_by_service(self.ownership)

    @cached_property
    def replicas(self) -> Mapping[VmId, ReplicaId]:
        """Return the replica of each managed guest, whether it is in use or not."""
        return ownership.replicas(self.ownership)

    @cached_property
    def lookalikes(self) -> Lookalikes:
        """Return the unmanaged guests that could be missing guests of the manifests."""
        return Lookalikes(self.inputs, self.orders, self.ownership)

    def trial(self, want: DesiredGuest, guest: ObservedGuest) -> Trial | None:
        """Return the trial of this guest, None if there is none or if it is its predecessor's."""
        trial = self.inputs.history.trials.get(want.replica)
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

    def revised_at(self, want: DesiredGuest, guest: ObservedGuest) -> datetime | None:
        """Return when qlop first saw the present revision of a guest, None if it knows no other."""
        history = self.inputs.history
        if guest.vmid in history.last_known and not self.has_seen_revision(want, guest):
            return self.inputs.now
        return history.revised_at.get(guest.vmid)

    def has_seen_revision(self, want: DesiredGuest, guest: ObservedGuest) -> bool:
        """Return whether the journal has the guest with the present revision of its service."""
        known = self.inputs.history.last_known.get(guest.vmid)
        service = self.inputs.desired.services[want.service]
        return known is not None and known.fingerprint == service.fingerprint

    def since_last_start(self, subject: GuestName, verb: Verb) -> bool:
        """Return whether qlop did this to a guest, and has not started the guest since."""
        done = _last_times(self.inputs, frozenset({verb})).get(subject)
        return done is not None and self.last_starts.get(subject, done) <= done

    @property
    def has_journal(self) -> bool:
        """Return whether qlop manages the cluster from this machine. A pipeline only plans."""
        return self.inputs.history.has_seen_guests or self.inputs.checks_journal


def once_per_plan[T](index: Callable[[PlanFacts], T]) -> Callable[[PlanFacts], T]:
    """Keep the result of a function of the facts, so that a rule can have an index of its own."""

    @wraps(index)
    def kept(facts: PlanFacts) -> T:
        if index not in facts.indexes:
            facts.indexes[index] = index(facts)
        return cast("T", facts.indexes[index])

    return kept


def _last_times(inputs: PlanInput, verbs: frozenset[Verb]) -> dict[str, datetime]:
    """Return when an action with one of these verbs last succeeded, by subject."""
    found: dict[str, datetime] = {}
    for action, done in inputs.history.repetitions.items():
        if (name := action_name(action)).verb in verbs:
            found[name.subject] = max(done.at, found.get(name.subject, done.at))
    return found
