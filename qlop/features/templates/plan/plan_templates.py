"""Plan the templates that qlop builds, and tell new guests whether to wait for one.

A version is built in one VM, tested with two clones, and then copied to the nodes that need it.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from qlop.features.templates.plan import clone_test, existing_vms, new_vms, vm_steps
from qlop.guests.builder import schedule_times
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal
from qlop.guests.ownership import built_templates
from qlop.guests.ownership.built_templates import TemplateVm
from qlop.guests.placement import choose_node, find_template
from qlop.guests.preconditions import availability, in_flight, suspend
from qlop.model.desired.state import CloneSource, DesiredGuest, DesiredTemplate
from qlop.model.guest.restore_test_copy import Purpose, service_of_copy
from qlop.model.guest.template_mark import Build, Stage, name_for
from qlop.model.ids import GuestName, NodeName, ServiceName
from qlop.model.local_time import utc_text
from qlop.model.plan.verdict import Act, Converged, Held, Hold, held_in
from qlop.model.subject import Subject, SubjectKind

_GOES_ON = frozenset(
    {Hold.VERIFYING, Hold.DEPENDENCY, Hold.IN_FLIGHT, Hold.AMBIGUOUS, Hold.TASK_RUNNING}
)


@dataclass(slots=True, kw_only=True)
class TemplatePlan:
    """The plan for one template. ``template`` is None if it is no longer in the manifests."""

    builder: PlanBuilder
    name: str
    template: DesiredTemplate | None
    vms: tuple[TemplateVm, ...]
    _work: list[GuestName] = field(default_factory=list)
    """The VMs that have a verdict."""

    @property
    def _current(self) -> tuple[TemplateVm, ...]:
        return built_templates.current(self.vms)

    @property
    def _copying(self) -> tuple[TemplateVm, ...]:
        return tuple(vm for vm in self.vms if vm.build.stage is Stage.COPY and not vm.is_usable)

    def plan(self) -> None:
        """Plan the next step of each VM, and the creation of one more."""
        builder, service = self.builder, service_of_copy(Purpose.TEMPLATE, ServiceName(self.name))
        running = [one.intended for key, one in builder.in_flight.items() if key[0] == service]
        for intended in running:
            in_flight.hold(builder, intended.subject, intended.replica)
            self._work.append(intended.subject)
        for vm in () if running else self.vms:
            self._plan_vm(vm)
        if self.template is None:
            return
        if not running:
            self._plan_creation(self.template)
        if (held := self._wait(self.template)) is not None:
            builder.awaited_templates[self.name] = held

    def set_verdict(self) -> None:
        """Set the verdict on the template. Its VMs keep theirs only while they have an action."""
        builder, holds = self.builder, []
        for subject in self._work:
            verdict = builder.verdicts[subject].verdict
            if isinstance(verdict, Act):
                holds.append(Held(reason=Hold.VERIFYING, message=f"qlop is working on {subject}."))
            elif isinstance(verdict, Held):
                holds.append(verdict)
            if not isinstance(verdict, Act) and subject not in builder.source.history.inflight:
                del builder.verdicts[subject]
        worst = min(holds, key=lambda held: held.reason in _GOES_ON, default=None)
        subject_id = Subject(SubjectKind.TEMPLATE, self.name).object_id
        builder.set_object_verdict(subject_id, worst or Converged(note=self._note()))

    def _plan_vm(self, vm: TemplateVm) -> None:
        builder = self.builder
        target, proposal = existing_vms.next_step(builder, self.template, vm, self.vms)
        name = vm_steps.name_of(target)
        if name in self._work or not (proposal.steps or proposal.held):
            return
        held = availability.hold(builder, vm_steps.name_of(vm), vm.guest)
        held = held or availability.hold(builder, name, target.guest)
        builder.add_actions(
            name, target.guest.vmid, target.replica, Proposal(held=held) if held else proposal
        )
        self._work.append(name)

    def _plan_creation(self, template: DesiredTemplate) -> None:
        """Plan a clone for a test, a new version, or a copy. A failed version stops no copy."""
        builder = self.builder
        unfinished = [vm for vm in self.vms if not vm.is_usable]
        is_testing = any(vm.build.stage is Stage.TEST for vm in unfinished)
        untested = [
            vm for vm in unfinished if vm.guest.template and vm_steps.name_of(vm) not in self._work
        ]
        network, is_planned = new_vms.on_network(builder, template), False
        if (
            untested
            and not is_testing
            and (number := clone_test.NUMBERS.get(untested[0].build.stage))
        ):
            build = replace(untested[0].build, stage=Stage.TEST, detail=number)
            want = new_vms.named(builder, template, network, build)
            is_planned = self._add(
                want, new_vms.for_test(builder, template, want, build, untested[0])
            )
        elif not unfinished and (reason := self._reason_to_build(template)):
            version = max((vm.build.version for vm in self.vms), default=0) + 1
            build = Build(version=version, digest=template.digest, stage=Stage.INSTALL)
            want = new_vms.named(builder, template, network, build)
            is_planned = self._add(want, new_vms.for_build(builder, template, want, build, reason))
        if not is_planned:
            self._plan_copy(template)

    def _plan_copy(self, template: DesiredTemplate) -> None:
        for original, node in self._missing_copies(template):
            build = replace(original.build, stage=Stage.COPY, detail=node)
            want = new_vms.named(self.builder, template, template.guest, build)
            if self._add(want, new_vms.for_node(self.builder, template, want, build, original)):
                return

    def _add(self, want: DesiredGuest, proposal: Proposal) -> bool:
        """Add a creation, and return whether it is planned."""
        self.builder.add_actions(want.name, None, want.replica, proposal)
        self._work.append(want.name)
        return want.name in self.builder.actions

    def _reason_to_build(self, template: DesiredTemplate) -> str:
        builder, current = self.builder, self._current
        if not current:
            return "the template does not exist"
        if current[0].build.digest != template.digest:
            return "the Template has changed"
        if template.renew is None:
            return ""
        now = builder.source.cluster_now
        if (later := schedule_times.next_due(template.renew, now)) is not None:
            builder.replan_at(later - builder.source.cluster_ahead)
        due = schedule_times.last_due(template.renew, now)
        is_due = due is not None and vm_steps.built_at(builder, current[0]) < due
        return "its renewal is due" if is_due else ""

    def _missing_copies(self, template: DesiredTemplate) -> Iterator[tuple[TemplateVm, NodeName]]:
        """Yield each node on which a service can't clone the current version, with one to copy."""
        builder, observed = self.builder, self.builder.source.observed
        guests = [vm.guest for vm in self._current]
        original = next((vm for vm in self._current if observed.is_online(vm.guest.node)), None)
        served = {guest.node for guest in guests} | {vm.build.detail for vm in self._copying}
        for node in sorted({*builder.source.desired.cluster.nodes} - served):
            if original is None or choose_node.unavailable(node, observed, builder.capacity):
                continue
            is_needed = any(
                isinstance(find_template.find(user, user.source, node, observed, guests), str)
                for user in template.users
                if isinstance(user.source, CloneSource) and choose_node.is_allowed(user, node)
            )
            if is_needed and new_vms.can_store(builder, template, original, node):
                yield original, node

    def _wait(self, template: DesiredTemplate) -> Held | None:
        """Return why new guests wait. With a good version they wait only for work that goes on."""
        builder, current = self.builder, self._current
        holds = {
            name: suspend.hold_of(builder, builder.actions.get(name, ()))
            or held_in(builder.verdicts[name].verdict)
            for name in self._work
        }
        stuck = {
            name: held for name, held in holds.items() if held and held.reason not in _GOES_ON
        }
        if current:
            nodes = (
                *(vm.build.detail for vm in self._copying),
                *(node for _, node in self._missing_copies(template)),
            )
            copies = (replace(current[0].build, stage=Stage.COPY, detail=node) for node in nodes)
            is_copied = any(name_for(self.name, one) not in stuck for one in copies)
            is_built = current[0].build.digest != template.digest and not stuck
            if holds.keys() <= stuck.keys() or not (is_copied or is_built):
                return None
        elif stuck and len(stuck) == len(holds):
            held = next(iter(stuck.values()))
            message = f"Template {self.name} is not ready. {held.message}"
            return Held(reason=Hold.NO_TEMPLATE, message=message, remedy=held.remedy)
        return Held(
            reason=Hold.DEPENDENCY,
            message=f"Waiting for template {self.name}, which qlop is preparing.",
            remedy=f"No action needed. For details: `qlop explain template/{self.name}`.",
        )

    def _note(self) -> str:
        current = self._current
        if not current:
            return ""
        built = utc_text(vm_steps.built_at(self.builder, current[0]))
        places = ", ".join(f"{vm.guest.vmid} on {vm.guest.node}" for vm in current)
        older = sorted({vm.build.version for vm in self.vms} - {current[0].build.version})
        notes = [
            f"version {current[0].build.version} of {built}: {places}",
            *(f"version {one} is kept for linked clones" for one in older),
            *(() if self.template else ("no longer in the manifests, and kept (policy.prune)",)),
        ]
        return "; ".join(notes)


def plan_templates(builder: PlanBuilder) -> list[TemplatePlan]:
    """Plan all templates. This comes before the guests, which may have to wait for one."""
    declared = builder.source.desired.templates
    plans = [
        TemplatePlan(
            builder=builder,
            name=name,
            template=declared.get(name),
            vms=builder.built.get(name, ()),
        )
        for name in sorted(declared.keys() | builder.built.keys())
    ]
    for one in plans:
        one.plan()
    return plans
