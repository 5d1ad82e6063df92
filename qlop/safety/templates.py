"""Check that no service gets an untested template, and that no needed template is deleted."""

from collections.abc import Iterator

from qlop.model.action.action import (
    CleanIdentity,
    CloneGuest,
    Creation,
    DeleteCopy,
    MakeTemplate,
    RunAction,
    StartGuest,
    Verb,
)
from qlop.model.desired.site_policy import Prune
from qlop.model.finding import Finding
from qlop.model.guest.build_mark import Build, Stage, template_of
from qlop.model.guest.purpose import Purpose, purpose_of
from qlop.model.ids import VmId
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.safety.finding import broken, refused
from qlop.safety.identity import only_marks
from qlop.safety.managed_guests import known_config, managed_guests

_STAGES = (
    (CleanIdentity | RunAction, {Stage.INSTALL}),
    (StartGuest, {Stage.INSTALL, Stage.TEST}),
    (MakeTemplate, {Stage.CLEANED, Stage.COPY}),
)
"""The stages in which an action is allowed."""


def is_on_template(planned: PlannedAction) -> bool:
    """Return whether an action is for a VM of a template. ``check_templates`` checks that."""
    return purpose_of(planned.service) is Purpose.TEMPLATE


def check_templates(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that would harm a template, or treat another guest as one."""
    concerned = CloneGuest | CleanIdentity | MakeTemplate
    actions = [
        one for one in plan.on_guests if is_on_template(one) or isinstance(one.action, concerned)
    ]
    managed = managed_guests(source) if actions else {}
    builds = {vmid: found for vmid, one in managed.items() if (found := template_of(one.mark))}
    for planned in actions:
        action = planned.action
        cloned = builds.get(action.source) if isinstance(action, CloneGuest) else None
        if cloned is not None and not cloned[1].has_passed and not is_on_template(planned):
            yield refused(planned, "untested", "clones a template that has not passed its test")
        config = known_config(source.observed.guests.get(action.vmid))
        if isinstance(action, Creation) or (config and only_marks(source, planned, config)):
            continue
        if action.vmid not in builds or managed[action.vmid].mark.service != planned.service:
            yield broken(
                "not-a-template",
                f"{planned.id} changes guest {action.vmid}, which belongs to no template",
            )
            continue
        name, build = builds[action.vmid]
        if any(isinstance(action, kind) and build.stage not in stages for kind, stages in _STAGES):
            yield refused(planned, "stage", f"is not allowed in the stage {build.stage.value}")
        declared = source.desired.templates.get(name)
        if isinstance(action, RunAction) and (
            declared is None or action.provision != declared.service.provision
        ):
            yield refused(planned, "unwanted", "runs software that no manifest declares")
        if isinstance(action, DeleteCopy) and _is_needed(source, plan, planned, builds):
            yield refused(planned, "needed", "deletes a template that is still needed")


def _is_needed(
    source: PlanInput, plan: Plan, deletion: PlannedAction, builds: dict[VmId, tuple[str, Build]]
) -> bool:
    vmid, guests = deletion.action.vmid, source.observed.guests
    name, build = builds[vmid]
    if not guests[vmid].template:
        return False
    if _has_clones(source, plan, vmid):
        return True
    others = [
        other.version
        for at, (other_name, other) in builds.items()
        if other_name == name and at != vmid and other.has_passed and guests[at].template
    ]
    conversion = f"{deletion.action.subject}/{Verb.MAKE_TEMPLATE.value}/"
    is_incomplete = any(action.startswith(conversion) for action in source.history.failures)
    is_pruned = (
        name not in source.desired.templates
        and source.desired.cluster.policy.prune.mode is Prune.DESTROY
    )
    is_replaced = max(others, default=0) > build.version
    return build.has_passed and not (is_replaced or is_pruned or is_incomplete)


def _has_clones(source: PlanInput, plan: Plan, vmid: VmId) -> bool:
    """Return whether a guest may be linked to a template, or is being cloned from it."""
    planned = (one.action for one in plan.on_guests)
    configs = (known_config(one) for one in source.observed.guests.values() if one.vmid != vmid)
    return (
        any(isinstance(action, CloneGuest) and action.source == vmid for action in planned)
        or any(one.intended.source == vmid for one in source.history.inflight.values())
        or any(one is None or f"base-{vmid}-" in " ".join(one.volumes) for one in configs)
    )
