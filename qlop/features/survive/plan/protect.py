"""Protect a guest in use. Each cycle takes the first step that is missing.

1. Nodes that can't start the guest leave the rule. Those with a late copy or a drain get a lower
   priority. Both happen only while PVE HA has a better node that it can use.
2. Jobs are added and corrected.
3. After the first complete copy, the HA resource is added as ``ignored``. PVE accepts a rule only
   for an existing resource, and does nothing with an ignored one.
4. The rule is added, or gets the nodes with a new copy.
5. The resource gets the state that the guest has. qlop does not write this state again.
6. Jobs that are no longer needed are removed.
7. A container leaves the balancer of PVE, which would restart it without an approval.
"""

from datetime import timedelta

from qlop.features.drain.plan.ha_recovery import free_memory
from qlop.features.survive.plan import jobs, obstacles, removal, rules, separate_nodes, writes
from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import COMMENT, ObservedObject, without_mark
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.survive import MINUTE, Ha, Survival
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import NodeName
from qlop.model.messages.text import sentence
from qlop.model.observed import ha_objects
from qlop.model.observed.replication import FIRST_COPY_PERIOD
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlannedObject
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules.around import objects as by_hand
from qlop.rules.around.surroundings import Part
from qlop.rules.builder import approvals
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power, replication_targets
from qlop.rules.config.can_start import Weight
from qlop.rules.gates.ha_manager import RELEASED

WAITS = "Waits for its rule."
"""The comment of a new resource. It tells qlop's ``ignored`` from that of a person."""

_FENCING = (
    "From then on, a node with HA guests reboots itself when it loses the quorum for a minute"
)
FIRST = f"to add the first HA resource of the cluster. {_FENCING}"

_RECENT = timedelta(days=1)


class GuestProtection:
    """The steps for one guest. Each returns what the guest waits for, or None if it is done."""

    def __init__(
        self,
        builder: PlanBuilder,
        want: DesiredGuest,
        guest: ObservedGuest,
        have: writes.Protection,
        *,
        found: dict[NodeName, jobs.Job],
        needs: obstacles.Needs,
    ) -> None:
        self._builder, self._want, self._guest = builder, want, guest
        self._have, self._jobs, self._needs = have, found, needs
        self._questions: list[Held] = []
        self._wanted = builder.inputs.desired.services[want.service].survive or Survival()
        self._rule = next((one for one in have.rules if writes.is_own(builder, one)), None)
        self._targets = jobs.targets(builder, want, guest, needs, found)
        self._nodes = frozenset({guest.node, *self._other_nodes()})
        usable = self._usable()
        self._lower = self._last_resorts(usable)
        self._listed = self._nodes if usable else self._nodes | self._with_disks()

    def _other_nodes(self) -> list[NodeName]:
        """Return the other nodes on which PVE HA may start the guest."""
        allowed, before = self._want.placement.allowed, rules.proven(self._rule)
        nodes = list(self._needs.nodes)
        if self._needs.volumes:
            nodes = [
                node
                for node, job in self._jobs.items()
                if node in self._targets and (job.has_copy or (job.is_current and node in before))
                if not job.is_cut_off and node in self._needs.nodes
            ]
        return [] if self._needs.ties else [n for n in nodes if allowed is None or n in allowed]

    def _usable(self) -> set[NodeName]:
        """Return the other nodes on which PVE HA could start the guest now."""
        builder, observed = self._builder, self._builder.inputs.observed
        others, node = self._nodes - {self._guest.node}, builder.capacity.node
        usable = {one for one in others if node(one).online and not node(one).maintenance}
        usable -= {n for n, why in self._needs.obstacles.items() if why.weight is Weight.PASSING}
        if isinstance(observed.ha_services, Known):
            usable &= observed.ha_services.value.working
        # qlop removes its own rule between replicas if their rules have too few nodes.
        is_removed = usable == others and not builder.ownership.unread
        names = observed.node_limits.apart
        lasting = (
            one for one in names if not (is_removed and one.startswith(separate_nodes.PREFIX))
        )
        return usable - power.taken_nodes(self._guest, observed, lasting)

    def _with_disks(self) -> set[NodeName]:
        """Return the nodes of the rule with the disks. A person can repair a failed start there."""
        needs = self._needs
        copies = {n for n, job in self._jobs.items() if job.is_current and not job.is_cut_off}
        nodes = () if needs.ties else rules.proven(self._rule) & needs.for_copies
        return {one for one in nodes if one in copies or not needs.volumes}

    def _last_resorts(self, usable: set[NodeName]) -> frozenset[NodeName]:
        """Return the nodes with a device in use, a late copy or a drain, if a better node is left."""
        others = self._nodes - {self._guest.node}
        lower = {one for one, why in self._needs.obstacles.items() if why.weight is Weight.IN_USE}
        if self._needs.volumes:
            times = (self._jobs[one].state.synced_at for one in usable - lower)
            if newest := max(filter(None, times), default=None):
                late = jobs.late(self._jobs, self._wanted.replication, newest)
                if not self._needs_memory_of(late, usable - lower):
                    lower |= late
            else:  # The ages are unknown.
                lower |= rules.last_resorts(self._rule)
        lower |= self._drained(usable - lower)
        return others & lower if usable - lower else frozenset()

    def _drained(self, best: set[NodeName]) -> set[NodeName]:
        """Return the drained nodes, if the rest of the ``best`` nodes can take the guests.

        PVE HA itself avoids a node in its maintenance mode. With a rule between guests, a node has
        no priority and would leave the rule.
        """
        builder, capacity = self._builder, self._builder.capacity
        drained = {
            one for one in capacity.drained & self._nodes if not capacity.node(one).maintenance
        }
        drained.discard(self._guest.node)
        if not drained or not best - drained or rules.has_affinity(builder, self._guest):
            return set()
        return set() if self._needs_memory_of(drained, best, all_guests=True) else drained

    def _needs_memory_of(
        self, late: set[NodeName], usable: set[NodeName], *, all_guests: bool = False
    ) -> bool:
        """Return whether the other nodes are too small for the replicated or all HA guests of this node."""
        if not late & usable:
            return False
        observed, free = self._builder.inputs.observed, free_memory(self._builder)
        needed = sum(
            promised_bytes(one, None)
            for one in observed.guests.values()
            if one.node == self._guest.node and one.is_ha_managed
            if all_guests or replication_targets.jobs_of(one, observed)
        )
        helps = any(free[one] >= self._guest.memory_bytes for one in late & usable)
        return helps and sum(free[one] for one in usable - late) < needed

    def plan(self) -> Held | Converged:
        """Plan the next step.

        Unfit nodes leave the rule even while an obstacle, such as a missing privilege,
        holds the other steps. Such a node returns to the rule only after the obstacle has ended.
        """
        wanted = self._wanted
        held = (
            self._remove_unfit_nodes()
            or (None if wanted.ha else removal.undeclared_ha(self._builder, self._have))
            or obstacles.why_not(self._builder, self._want, self._guest)
            or self._keep_jobs()
            or self._renew_jobs()
            or (self._keep_ha(wanted.ha) if wanted.ha else None)
            or self._remove_jobs()
            or self._adopt_jobs()
            or self._missing_copy()
            or obstacles.too_short(wanted, self._needs)
            or self._leave_balancer()
        )
        others = ", ".join(
            sorted(self._nodes - {self._guest.node} if wanted.ha else self._targets)
        )
        note = f"PVE HA may use {others}" if wanted.ha else f"copied to {others or 'no node'}"
        verdict = next(iter(self._questions), held) or Converged(note=note)
        if self._want.change_policy.asks_by_hand:
            found, matches = self._have.objects, isinstance(verdict, Converged)
            by_hand.note(self._builder, self._guest.vmid, Part.SURVIVE, found, matches=matches)
        return verdict

    def _allowed(self, *steps: PlannedObject) -> list[PlannedObject]:
        """Return the steps that override no person. A question holds no other step."""
        vmid, resource = self._guest.vmid, self._have.resource
        if resource is not None and without_mark(resource.options.get(COMMENT, "")) == WAITS:
            return [*steps]  # The approval of a resource covers what it needs.
        found = [by_hand.allowed(self._builder, vmid, Part.SURVIVE, step) for step in steps]
        self._questions += [one for one in found if isinstance(one, Held)]
        return [one for one in found if not isinstance(one, Held)]

    def plan_locked(self) -> Held:
        """Plan only the first step. A lock without a task may stay, and does not cover the rule."""
        return self._remove_unfit_nodes() or Held(
            reason=Hold.TASK_RUNNING,
            message=f"The guest is locked ({self._guest.lock}), so only its HA rule is updated.",
            remedy=f"If the lock stays, see `qlop explain {self._want.name}`.",
        )

    def _remove_unfit_nodes(self) -> Held | None:
        if self._rule is None or self._wanted.ha is None or self._have.resource is None:
            return None
        listed = ha_objects.nodes_in(self._rule.options)
        is_ranked = rules.last_resorts(self._rule) == self._lower & listed
        if is_ranked and listed | rules.proven(self._rule) <= self._listed:
            return None
        return self._send(
            rules.write(self._builder, self._guest, self._rule, self._listed, self._lower)
        )

    def _keep_jobs(self) -> Held | None:
        builder, wanted = self._builder, self._wanted.replication
        if wanted is None:
            return None
        kept = {
            n: job for n, job in self._jobs.items() if n in self._targets and not job.is_cut_off
        }
        own = (job for job in kept.values() if job.is_own)
        steps = self._allowed(
            *filter(None, (jobs.correction(builder, job, self._needs, wanted) for job in own)),
            *jobs.additions(builder, self._guest, self._needs, wanted, self._targets),
        ) or list(jobs.retries(builder, self._guest, kept))
        ready = [step for step in steps if builder.backoff_hold(step.id) is None]
        if ready or (steps and len(self._nodes) < 2):
            return writes.send(builder, *(ready or steps))
        return None

    def _keep_ha(self, ha: Ha) -> Held | None:
        builder, resource = self._builder, self._have.resource
        subject = ha_objects.resource_of(self._guest)
        limits = {"max_restart": str(ha.max_restart), "max_relocate": str(ha.max_relocate)}
        if resource is None:
            options = {"state": ha_objects.IGNORED, COMMENT: WAITS}
            first = f"{self._want.name} becomes the first guest in PVE HA. {_FENCING}"
            reason = (
                first
                if is_first(builder)
                else ("the manifest asks that PVE HA restarts the guest if its node fails")
            )
            step = writes.write(builder, subject, None, options, reason)
            assert step is not None, "a missing object is added"
            if not self._allowed(step):
                return None
            asked = approvals.approval_hold(builder, step, FIRST) if is_first(builder) else None
            return asked or self._first_copy() or writes.send(builder, step)
        if not writes.is_own(builder, resource):
            builder.ask(Questions(ha_rules=True))
            notes = {COMMENT: without_mark(resource.options.get(COMMENT, ""))}
            step = writes.write(builder, subject, resource, notes, "the manifest declares HA")
            assert step is not None, "a foreign resource lacks the mark"
            what = f"to manage {subject.title}, which somebody else has added"
            return self._first_copy() or writes.send_approved(builder, step, what)
        return self._keep_rule() or self._keep_resource(resource, limits)

    def _keep_rule(self) -> Held | None:
        builder, guest, rule = self._builder, self._guest, self._rule
        foreign = [one for one in self._have.rules if one is not rule]
        if foreign:
            is_in_conflict = rule is not None and not rules.has_groups(builder)
            held = self._first_copy() or rules.foreign_hold(
                builder, guest, foreign[0], self._nodes, has_own=is_in_conflict
            )
            builder.ask(Questions(ha_rules=held is not None))
            return held
        if step := rules.write(builder, guest, rule, self._listed, self._lower):
            # Without its rule, PVE HA must not get the guest back.
            return self._send(step) or (self._questions[-1] if rule is None else None)
        if rule is None:
            return Held(
                reason=Hold.NOT_OURS,
                message=f"An HA rule or group of another owner is called qlop-{guest.vmid}.",
                remedy="Remove it in PVE: Datacenter > HA.",
            )
        held = rules.error_hold(rule)
        builder.ask(Questions(ha_rules=held is not None))
        return held

    def _keep_resource(self, resource: ObservedObject, limits: dict[str, str]) -> Held | None:
        notes, state = without_mark(resource.options[COMMENT]), resource.options["state"]
        options, reason = {**limits, COMMENT: notes}, "the resource differs from the manifest"
        if rules.has_groups(self._builder) and self._have.rules == [self._rule] and self._rule:
            options["group"] = self._rule.subject.name
        if notes.endswith(RELEASED):
            if held := self._why_power_may_change():
                return held
            options[COMMENT], reason = (
                notes.removesuffix(RELEASED).strip(),
                ("the change of the guest has ended, so PVE HA can manage it again"),
            )
            if state == ha_objects.IGNORED:
                options["state"] = "stopped" if self._guest.power is Power.STOPPED else "started"
        if notes == WAITS:
            if held := self._first_copy() or self._why_power_may_change():
                return held
            options[COMMENT], reason = (
                "",
                "the guest has its HA rule now, so PVE HA may restart it after a node failure",
            )
            if state == ha_objects.IGNORED:
                options["state"] = "stopped" if self._guest.power is Power.STOPPED else "started"
        step = writes.write(self._builder, resource.subject, resource, options, reason)
        if step is not None or state not in {ha_objects.IGNORED, "disabled"}:
            return self._send(step)
        state_wanted = "stopped" if self._guest.power is Power.STOPPED else "started"
        after = " qlop starts the guest itself, as its manifest says."
        if self._guest.power is not Power.STOPPED or self._want.power is not Power.RUNNING:
            after = ""
        return Held(
            reason=Hold.HA_MANAGED,
            message=f"Somebody set {resource.subject.title} to {state}. PVE HA does not recover"
            " the guest.",
            remedy="To give the guest back to PVE HA, run on a node: `ha-manager set"
            f" {resource.subject.name} --state {state_wanted}`.{after}",
        )

    def _leave_balancer(self) -> Held | None:
        """Set ``auto-rebalance=0``. This is a write of its own, because an older node refuses it."""
        resource, services = self._have.resource, self._builder.inputs.observed.ha_services
        if (
            self._guest.kind is not GuestKind.CONTAINER
            or self._wanted.ha is None
            or resource is None
            or resource.options.get("auto-rebalance") == "0"
            or not (isinstance(services, Known) and services.value.has_rebalance_option)
        ):
            return None
        reason = "the balancer of PVE would restart the container to move it"
        return self._send(writes.edit(resource, {"auto-rebalance": "0"}, reason))

    def _why_power_may_change(self) -> Held | None:
        """Return a hold while the power of the guest may be about to change."""
        builder, guest = self._builder, self._guest
        is_changed = self._want.name in builder.actions or self._want.replica in builder.in_flight
        if not (is_changed or guest.power is Power.UNKNOWN or builder.is_busy(guest)):
            return None
        builder.replan_at(builder.inputs.now)
        return waiting("qlop hands the guest over to PVE HA when its current change has ended.")

    def _renew_jobs(self) -> Held | None:
        """Remove a job whose copy PVE can't update any more. It is then added again."""
        for node, job in sorted(self._jobs.items()):
            if job.is_cut_off:
                step = writes.removal(job.found, f"PVE can't update the copy on {node} any more")
                what = (
                    f"to delete the old copy on {node} and to make a new one. It has no snapshot in"
                    " common with the disks, which can happen after a failover or a failed first copy"
                )
                held = removal.relied_on(self._have, [node])
                held = held or writes.send_approved(self._builder, step, what)
                return held if job.has_copy else self._with_space_advice(node, held)
        return None

    def _remove_jobs(self) -> Held | None:
        """Remove own jobs to other nodes than the targets, when all targets have their copy."""
        needed = self._targets if self._wanted.replication else []
        spare = {
            node: job for node, job in self._jobs.items() if job.is_own and node not in needed
        }
        if not spare or self._missing_copy():
            return None
        found = [job.found for job in spare.values()]
        if held := removal.relied_on(self._have, spare) if self._needs.volumes else None:
            return held
        if self._wanted.replication is None:
            return removal.undeclared_jobs(self._builder, self._guest, found)
        return removal.unsteady(self._builder) or writes.send(
            self._builder, *(writes.removal(one, "the node needs no copy") for one in found)
        )

    def _adopt_jobs(self) -> Held | None:
        wanted = self._wanted.replication
        for node, job in sorted(self._jobs.items()):
            if (
                wanted
                and node in self._targets
                and not (job.is_own or jobs.is_enough(job, wanted))
            ):
                step = jobs.correction(self._builder, job, self._needs, wanted)
                assert step is not None, "a foreign job lacks the mark"
                what = f"to manage {job.found.subject.title}, and to run it at {wanted.schedule}"
                return writes.send_approved(self._builder, step, what)
        return None

    def _first_copy(self) -> Held | None:
        return self._missing_copy() if len(self._nodes) < 2 else None

    def _missing_copy(self) -> Held | None:
        """Return why a target has no complete copy yet."""
        for node in sorted(set(self._targets) - self._nodes):
            job = self._jobs.get(node)
            if job is not None and job.has_copy:
                continue
            self._builder.replan_at(self._builder.inputs.now + MINUTE / 2)
            if not self._builder.inputs.observed.is_online(node):
                message = f"Node {node} is offline, so it gets no copy."
                return Held(reason=Hold.NODE_OFFLINE, message=message, remedy=f"Start {node}.")
            if job is not None and job.state.error:
                failed = Held(
                    reason=Hold.BACKOFF,
                    message=sentence(f"The first copy to {node} has failed: {job.state.error}"),
                    remedy=f"Read the log of job {job.state.id} in PVE: Guest > Replication.",
                )
                return self._with_space_advice(node, failed)
            if job is not None and not job.state.is_enabled:
                return self._adopt_jobs()
            if job is None and self._wanted.replication is not None:
                added = jobs.additions(
                    self._builder,
                    self._guest,
                    self._needs,
                    self._wanted.replication,
                    self._targets,
                )
                paused = filter(None, (self._builder.backoff_hold(s.id) for s in added))
                full = jobs.space_hold(self._builder, self._guest, self._needs, node)
                if held := full or next(paused, None):
                    return held
            if job is not None and job.state.awaits_first_copy:
                self._builder.replan_at(self._builder.inputs.now + FIRST_COPY_PERIOD)
            return waiting(
                f"Waiting until PVE has replicated the disks to {node} for the first time. Until"
                f" then, {node} can't take over the guest if the node of the guest dies."
            )
        return None

    def _with_space_advice(self, node: NodeName, held: Held) -> Held:
        return jobs.with_space_advice(self._builder, self._guest, self._needs, node, held)

    def _send(self, step: PlannedObject | None) -> Held | None:
        steps = self._allowed(step) if step is not None else []
        return writes.send(self._builder, *steps) if steps else None


def is_first(builder: PlanBuilder) -> bool:
    """Return whether the cluster has no HA resource. One that a successor takes over counts."""
    inputs = builder.inputs
    return not ha_objects.objects_of(inputs.observed, SubjectKind.HA_RESOURCE) and not any(
        does(action, Verb.REMOVE, SubjectKind.HA_RESOURCE) and inputs.now - at < _RECENT
        for action, at in inputs.history.tried.items()
    )


def waiting(message: str) -> Held:
    """Return a hold that ends without a person."""
    return Held(reason=Hold.TASK_RUNNING, message=message, remedy="No action needed.")
