"""Check that no service gets an untested template, and that no needed template is deleted."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from qlop.model.action.action import (
    CleanIdentity,
    CloneGuest,
    Creation,
    DeleteCopy,
    MakeTemplate,
    MarkForReplacement,
    RunAction,
    StartGuest,
)
from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.source_name import has_version, split_user_data, with_user_data
from qlop.model.desired.state import CloneSource, DesiredGuest, WhenMissing
from qlop.model.guest.build_mark import Build, Stage, template_of
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.safety.finding import broken, refused
from qlop.safety.identity.identity import only_marks
from qlop.safety.managed_guests import ManagedGuest, is_on_template, known_config, managed_guests

_STAGES = (
    (CleanIdentity | RunAction, {Stage.INSTALL}),
    (StartGuest, {Stage.INSTALL, Stage.TEST}),
    (MakeTemplate, {Stage.CLEANED, Stage.COPY}),
)
"""The stages in which an action is allowed."""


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
    subject, failures = deletion.action.subject, source.history.failures
    is_incomplete = any(does(action, Verb.MAKE_TEMPLATE, subject) for action in failures)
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


# Check that a new version of a template replaces only guests that follow it, and have no data.


def with_followers_consent(source: PlanInput, plan: Plan) -> PlanInput:
    """Return the input in which ``follow`` allows the replacements that ``check_followers`` checks."""
    builds = {}
    for planned in plan.on_guests:
        action = planned.action
        config = known_config(source.observed.guests.get(action.vmid))
        if isinstance(action, MarkForReplacement):
            builds[action.subject] = action.build
        elif config is not None and config.mark is not None and config.mark.next_build:
            builds.setdefault(action.subject, config.mark.next_build)
    allowed = {
        name: replace(want, change_policy=want.change_policy.for_new_version())
        for name, build in builds.items()
        if has_version(build) and (want := source.desired.guests.get(name)) is not None
    }
    if not allowed:
        return source
    desired = replace(source.desired, guests={**source.desired.guests, **allowed})
    return replace(source, desired=desired)


def check_followers(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the replacements for a new version that ``follow`` does not allow."""
    markings = [
        (planned, planned.action.build)
        for planned in plan.on_guests
        if isinstance(planned.action, MarkForReplacement) and has_version(planned.action.build)
    ]
    managed = managed_guests(source) if markings else {}
    for planned, build in markings:
        want = source.desired.guests.get(planned.action.subject)
        old = managed.get(planned.action.vmid)
        if want is None or old is None:
            continue  # ``check_replacements`` refuses this action.
        if why := _refusal(planned, build, want, old, managed):
            yield refused(planned, "not-following", why)
        elif _has_failed(source, planned, build, managed):
            yield refused(planned, "canary", "uses a version with which a guest is not healthy")


def _refusal(
    planned: PlannedAction,
    build: str,
    want: DesiredGuest,
    old: ManagedGuest,
    managed: Mapping[VmId, ManagedGuest],
) -> str:
    source = want.source
    is_stateless = want.when_missing is WhenMissing.RECREATE
    if not (isinstance(source, CloneSource) and source.follows and is_stateless):
        return "replaces a guest that does not follow its template"
    tested = {
        f"template:{found[0]}@{found[1].version}-{found[1].digest}"
        for one in managed.values()
        if (found := template_of(one.mark)) and found[1].has_passed and one.guest.template
    }
    names = {one.partition("@")[0] for one in (build, old.mark.build)}
    is_new = build != old.mark.build and split_user_data(build)[0] in tested
    if names != {with_user_data(f"template:{source.template}", source.user_data)} or not is_new:
        return "replaces a guest, but not with another tested version of its template"
    if len(planned.changes) > 1 or _has_other_hardware(want, old):
        return "replaces a guest for another reason than a new version"
    return "leaves a disk with data behind" if _leaves_data(want, old.config) else ""


def _has_other_hardware(want: DesiredGuest, old: ManagedGuest) -> bool:
    return want.kind is not old.guest.kind or any(
        key in want.options
        and want.change_policy.of_field(key) is None
        and (word in str(want.options[key])) != (word in str(old.config.options.get(key)))
        for key, word in (("bios", "ovmf"), ("machine", "q35"))
    )


def _leaves_data(want: DesiredGuest, config: GuestConfig) -> bool:
    """Return whether more than the system disk stays with the old guest."""
    exempt = {"efidisk0", *(disk.slot for disk in want.disks if disk.persistent)}
    staying = [
        disk
        for slot, disk in config.disks.items()
        if disk.storage is not None and not disk.is_cdrom and slot not in exempt
    ]
    return len(staying) > 1 or bool(config.unused)


def _has_failed(
    source: PlanInput, planned: PlannedAction, build: str, managed: Mapping[VmId, ManagedGuest]
) -> bool:
    """Return whether a guest of the service is in use with this version, and is not healthy."""
    service = source.desired.services[planned.service]
    replicas = {source.desired.guests[name].replica for name in service.guests}
    return bool(service.checks) and any(
        (one.mark.service, one.mark.index) in replicas
        and (one.mark.build, one.mark.next_build) == (build, "")
        and one.guest.power is Power.RUNNING
        and (health := source.observed.health.get(vmid)) is not None
        and health.condition is Condition.UNHEALTHY
        for vmid, one in managed.items()
    )
