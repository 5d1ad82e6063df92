"""Plan the next step of each VM of a template, and delete those that nothing needs."""

from dataclasses import replace
from datetime import timedelta

from qlop.features.templates.plan import build, clone_test, new_vms, vm_steps
from qlop.guests.builder import approvals
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal, in_sequence, on_guest
from qlop.guests.ownership import built_templates
from qlop.guests.ownership.built_templates import TemplateVm
from qlop.guests.placement import choose_node
from qlop.model.action.action import MakeTemplate, MigrateGuest, MigrationMode
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import DesiredTemplate
from qlop.model.guest.guest import Power
from qlop.model.guest.template_mark import Stage
from qlop.model.ids import NodeName
from qlop.model.local_time import utc_text
from qlop.model.observed.reading import Known
from qlop.model.plan.verdict import Held, Hold

RETRY = timedelta(hours=6)
"""The time from the beginning of a failed build to the next one."""


def next_step(
    builder: PlanBuilder,
    template: DesiredTemplate | None,
    vm: TemplateVm,
    vms: tuple[TemplateVm, ...],
) -> tuple[TemplateVm, Proposal]:
    """Return what one of ``vms`` needs, and the VM on which this is done."""
    why = _reason_to_delete(builder, template, vm, vms)
    if why or template is None or vm.is_usable:
        return vm, _removal(builder, vm, why) if why else Proposal()
    run = builder.source.history.made_copy(vm.replica, vm.guest.vmid)
    if vm.build.stage is Stage.FAILED:
        return vm, _after_failure(builder, vm)
    if vm.build.stage is Stage.COPY:
        return vm, _copy(builder, template, vm)
    if vm.build.stage not in {Stage.INSTALL, Stage.TEST}:
        return vm, Proposal() if vm.guest.template else build.convert(vm)
    if run is None:
        return vm, _removal(builder, vm, "the journal does not have its creation")
    if (tested := tested_by(vm, vms)) is None:
        return vm, build.install(builder, template, vm, run)
    want = new_vms.on_network(builder, template)
    return clone_test.next_step(builder, template, want, (vm, tested), run)


def tested_by(clone: TemplateVm, vms: tuple[TemplateVm, ...]) -> TemplateVm | None:
    """Return the template that waits for the result of a clone, None if there is none."""
    key = (Stage.TEST, clone.build.version, clone.build.detail)
    return next(
        (
            vm
            for vm in vms
            if (clone.build.stage, vm.build.version, clone_test.NUMBERS.get(vm.build.stage)) == key
        ),
        None,
    )


def _reason_to_delete(
    builder: PlanBuilder,
    template: DesiredTemplate | None,
    vm: TemplateVm,
    vms: tuple[TemplateVm, ...],
) -> str:
    source, stage = builder.source, vm.build.stage
    newest = max((one.build.version for one in built_templates.current(vms)), default=0)
    if vm.build.version < newest:
        return f"version {newest} has replaced it"
    if stage is Stage.TEST and tested_by(vm, vms) is None:
        return "its test has ended"
    if template is None:
        prune = source.desired.cluster.policy.prune
        if vm.is_usable and prune.mode is not Prune.DESTROY:
            return ""
        if source.reads.is_steady(prune.settle):
            return "the template is no longer in the manifests"
        builder.awaits_manifests = True
        builder.replan_at(source.now)
    elif stage is Stage.COPY and not vm.is_usable:
        why = choose_node.unavailable(NodeName(vm.build.detail), source.observed, builder.capacity)
        return f"{vm.build.detail} {why}" if why else ""
    elif not vm.is_usable and vm.build.digest != template.digest:
        return "the Template has changed"
    return ""


def _removal(builder: PlanBuilder, vm: TemplateVm, why: str) -> Proposal:
    """Return the deletion of a VM, unless a linked clone may depend on it."""
    is_needed = vm.guest.template and any(
        not isinstance(guest.config, Known)
        or any(f"base-{vm.guest.vmid}-" in volume for volume in guest.config.value.volumes)
        for guest in builder.source.observed.guests.values()
        if guest.vmid != vm.guest.vmid
    )
    return Proposal() if is_needed else vm_steps.removal(vm, why)


def _after_failure(builder: PlanBuilder, vm: TemplateVm) -> Proposal:
    """Keep the VM of a failed version until the next attempt. People may start it to look inside."""
    source, guest = builder.source, vm.guest
    removal = _removal(builder, vm, "its version has failed")
    retry_at = vm_steps.built_at(builder, vm) + RETRY - source.cluster_ahead
    failed = Held(
        reason=Hold.RUN_FAILED,
        message=f"Version {vm.build.version} is not used. {vm_steps.notes_of(vm)}",
        remedy=f"Correct the Template or its network. VM {guest.vmid} is kept until the next"
        f" attempt at {utc_text(retry_at)}.",
    )
    if not removal.steps:
        return Proposal(held=failed)
    (planned,) = in_sequence(removal.steps, *vm.replica)
    run, stopped = (
        source.history.copies.get(vm.replica),
        source.history.repetitions.get(planned.id),
    )
    is_first_stop = (
        guest.power is not Power.STOPPED and run and not (stopped and stopped.at > run.begun_at)
    )
    if is_first_stop or retry_at <= source.now:
        return removal
    builder.replan_at(retry_at)
    if guest.power is not Power.STOPPED:
        return Proposal(held=failed)
    held = approvals.approval_hold(builder, planned, "to build the template again")
    if held is None or not held.approval:
        return removal if held is None else Proposal(held=held)
    remedy = f"{failed.remedy} To try again now: `qlop approve {held.approval}`."
    return Proposal(held=replace(failed, remedy=remedy, approval=held.approval))


def _copy(builder: PlanBuilder, template: DesiredTemplate, vm: TemplateVm) -> Proposal:
    """Return the next step of a copy for a node: its hardware id, the move, the conversion."""
    target, where = NodeName(vm.build.detail), on_guest(vm_steps.name_of(vm), vm.guest)
    want = replace(template.guest, options={}, disks=(), nics=(), networks_declared=False)
    if vm.guest.power is not Power.STOPPED:
        return vm_steps.removal(vm, "a copy of a template must not run")
    if step := vm_steps.configured(builder, vm, want):
        return step
    if vm.guest.node == target:
        return vm_steps.step(vm, MakeTemplate(**where), f"{target} needs the template")
    move = MigrateGuest(
        **where, target=target, mode=MigrationMode.OFFLINE, with_local_disks=True, grace_s=0
    )
    return vm_steps.step(vm, move, f"{target} needs the template")
