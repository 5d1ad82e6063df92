"""Exchange the old guests for those in use in PVE HA, if people have put them there."""

from collections.abc import Iterator, Sequence

from qlop.model.guest.guest import Power
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.ha_objects import IGNORED, objects_of, resource_of, sid_of
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocation_of
from qlop.model.subject import SubjectKind
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.new_vmid.successions import Chore, Succession
from qlop.rules.ownership import ha

QUESTIONS = Questions(ha_rules=True, objects=frozenset({SubjectKind.HA_RESOURCE}))

_DEFAULTS = {"max_restart": "1", "max_relocate": "1", "failback": "1"}


def find(builder: PlanBuilder, successions: Sequence[Succession]) -> Iterator[Chore]:
    """Yield a chore for each old guest in PVE HA. Each builds on the rules after the one before."""
    rules = builder.inputs.observed.node_limits.rules or ()
    members = {rule.name: rule.resources for rule in rules}
    for succession in successions:
        in_ha = [old for old in succession.olds if old.ha_state and not ha.is_own(builder, old)]
        if not in_ha:
            continue
        builder.ask(QUESTIONS)
        if not _may_follow(builder, succession, in_ha[-1]):
            continue

        old_sids = sorted(map(sid_of, in_ha))
        state = _state(builder, succession.guest, in_ha[-1])
        commands = [*_resource(builder, succession.guest, in_ha[-1], state)]
        for rule in rules:
            if members[rule.name].isdisjoint(old_sids):
                continue
            others = members[rule.name].difference(old_sids)
            members[rule.name] = others | {sid_of(succession.guest)}
            resources = ("--resources", ",".join(sorted(members[rule.name])))
            commands.append(
                command("ha-manager", "rules", "set", rule.kind, rule.name, *resources)
            )
        reason = f"PVE HA has the old {', '.join(old_sids)}"
        if state == IGNORED:  # The old resource stays, and shows that this is not finished.
            reason += (
                " (it will ignore the new guest until `qlop failback`, because its rule forbids"
                f" {succession.guest.node})"
            )
        else:
            commands += [command("ha-manager", "remove", sid) for sid in old_sids]
        if commands:
            yield Chore(guests=(succession.name,), reason=reason, commands=tuple(commands))


def _may_follow(builder: PlanBuilder, succession: Succession, old: ObservedGuest) -> bool:
    observed = builder.inputs.observed
    # The removal of the old resource would lose the options and rules that were not read.
    is_read = resource_of(old).object_id in objects_of(observed, SubjectKind.HA_RESOURCE)
    if observed.node_limits_error or not is_read:
        return False
    # PVE HA would start a guest that still waits for a disk or for its dependencies.
    should_run = succession.want is not None and succession.want.power is Power.RUNNING
    if should_run and succession.guest.power is not Power.RUNNING:
        return False
    strict = observed.node_limits.strict.get(old.vmid)
    if strict is None or strict.is_negative:
        return True
    return any(map(observed.is_online, strict.nodes))


def _state(builder: PlanBuilder, guest: ObservedGuest, old: ObservedGuest) -> str:
    """Return the state in which PVE HA neither starts nor moves the guest in use."""
    relocation = relocation_of(builder.inputs, old.vmid)
    if relocation is not None and relocation.is_against_ha_rule(guest):
        return IGNORED
    return "started" if guest.power is Power.RUNNING else "stopped"


def _resource(
    builder: PlanBuilder, guest: ObservedGuest, old: ObservedGuest, state: str
) -> Iterator[Command]:
    """Yield the command that lets PVE HA manage the guest in use, with the options of the old one.

    The comment of the old resource is not copied.
    """
    if guest.ha_state == IGNORED and state != IGNORED:
        yield command("ha-manager", "set", sid_of(guest), "--state", state)
    if guest.ha_state:
        return
    resources = objects_of(builder.inputs.observed, SubjectKind.HA_RESOURCE)
    options = ["--state", state]
    for name, value in sorted(resources[resource_of(old).object_id].options.items()):
        if name not in {"state", "comment"} and value != _DEFAULTS.get(name):
            options += [f"--{name}", value]
    yield command("ha-manager", "add", sid_of(guest), *options)
