"""Return the actions that all VMs of a template have in common."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest, GuestAction
from qlop.model.action.action_id import action_name
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.templates import BootReport
from qlop.model.guest.build_mark import Stage
from qlop.model.guest.guest_run import RunPlace
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import signed_description, strip_mark
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.config import config_actions, config_diff
from qlop.rules.ownership.built_templates import TemplateVm
from qlop.rules.ownership.marks import config_of, mark_of

NOTES = "Built by qlop. Changes here are lost with the next version."
DNS_OPTIONS = ("nameserver", "searchdomain")

_REASON_CHARS = 1000
"""PVE limits the length of notes."""


def notes_of(vm: TemplateVm) -> str:
    """Return the notes of a VM. After a failure they have its reason."""
    return strip_mark(str(config_of(vm.guest).options.get("description", "")))


def built_at(builder: PlanBuilder, vm: TemplateVm) -> datetime:
    """Return when the build began, by the cluster's clock. A clone keeps ``meta`` of its source."""
    meta = config_of(vm.guest).options.get("meta", "")
    found = dict(p.partition("=")[::2] for p in meta.split(",")) if isinstance(meta, str) else meta
    seconds = found.get("ctime", "")
    is_valid = seconds.isdecimal() and len(seconds) <= 10
    return datetime.fromtimestamp(int(seconds), UTC) if is_valid else builder.inputs.cluster_now


def step(vm: TemplateVm, action: GuestAction, reason: str) -> Proposal:
    """Return an action that is sent only if the VM is unchanged."""
    have = config_of(vm.guest)
    proposed = ProposedAction(
        action=action,
        reason=reason,
        impact=Impact.NONE,
        precondition=precondition_of(have, vm.guest.power),
        expects=expect.DIGEST.of(have.digest),
    )
    return Proposal(steps=(proposed,))


def write(
    vm: TemplateVm, options: Mapping[str, str], reason: str, delete: tuple[str, ...] = ()
) -> Proposal:
    """Return a change of the configuration."""
    digest = config_of(vm.guest).digest
    action = ConfigureGuest(
        **on_guest(vm.name, vm.guest), digest=digest, set=options, delete=delete
    )
    return step(vm, action, reason)


def advance(
    vm: TemplateVm, stage: Stage, reason: str, *, detail: str = "", name: str = ""
) -> Proposal:
    """Return the write of the next stage into the owner mark. ``name`` renames the VM."""
    mark = replace(mark_of(vm.guest), build=str(replace(vm.build, stage=stage, detail=detail)))
    text = " ".join(reason.split())[:_REASON_CHARS] if stage is Stage.FAILED else NOTES
    notes = signed_description(text, mark)
    return write(vm, {"description": notes, **({"name": name} if name else {})}, reason)


def configured(builder: PlanBuilder, vm: TemplateVm, want: DesiredGuest) -> Proposal | None:
    """Return the next write that a new VM needs, None if it matches ``want``."""
    have, want = config_of(vm.guest), replace(want, name=vm.name)
    diff = config_diff.config_diff(want, vm.guest, have)
    steps = config_actions.steps_for(
        want, vm.guest, have, diff, builder.inputs.history, digest=have.digest
    )
    return Proposal(steps=steps[:1]) if steps else None


def place_of(vm: TemplateVm) -> RunPlace:
    """Return how to reach the guest agent of a VM."""
    guest = vm.guest
    return RunPlace(name=vm.name, vmid=guest.vmid, kind=guest.kind, node=guest.node)


def boot_of(builder: PlanBuilder, vm: TemplateVm) -> BootReport | str:
    """Return the report of a running VM when cloud-init has ended, else what is missing."""
    builder.ask(Questions(boots=frozenset({place_of(vm)})))
    found = builder.inputs.observed.boots.get(vm.guest.vmid)
    if isinstance(found, Unknown) and found.is_refused:
        return f"the API token may not ask the guest agent ({found.reason})"
    if not isinstance(found, Known):
        why = f" ({found.reason})" if isinstance(found, Unknown) else ""
        return f"the guest agent does not answer{why}"
    report = found.value
    return report if report.is_finished or report.is_cleaned else "cloud-init has not ended"


def was_started(builder: PlanBuilder, vm: TemplateVm) -> bool:
    """Return whether qlop has started a VM."""
    run = builder.inputs.history.made_copy(vm.replica, vm.guest.vmid)
    return run is not None and run.started_at is not None


def waiting(builder: PlanBuilder, vm: TemplateVm, why: str, limit: timedelta) -> Proposal | None:
    """Return the wait for a running VM. None if its time is over, and it was read.

    The time begins again after each action and each start of qlop. Otherwise a freeze or a stop of
    qlop would make a good image fail, before anything was read.
    """
    inputs = builder.inputs
    run = inputs.history.copies[vm.replica]
    actions = inputs.history.repetitions.items()
    ends = (done.at for action, done in actions if action_name(action).subject == vm.name)
    end = max(run.started_at or run.begun_at, inputs.reads.steady_since, *ends) + limit
    if end <= inputs.now and vm.guest.vmid in inputs.observed.boots:
        return None
    builder.replan_at(inputs.now)
    doing = "tested" if vm.build.stage is Stage.TEST else "built"
    held = Held(
        reason=Hold.VERIFYING,
        message=f"Version {vm.build.version} of the template is being {doing} in VM"
        f" {vm.guest.vmid}: {why}.",
        remedy=f"No action needed. qlop waits until {utc_text(end)}.",
    )
    return Proposal(held=held)
