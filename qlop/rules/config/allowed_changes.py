"""Decide by the manifest which changes are made now, and which wait for a window or an approval."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from qlop.model.action.action_id import action_id, approval_key
from qlop.model.action.traits import nodes_of
from qlop.model.action.verb import Verb, verb_of
from qlop.model.action.verb_words import infinitive
from qlop.model.addresses import copies
from qlop.model.desired.change_policy import UNUSED_GUEST_POLICY, ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import VmId
from qlop.model.messages.text import sentence
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import approval_id
from qlop.model.plan import change_text, missing_zone
from qlop.model.plan.plan import NOTES, ProposedAction
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence
from qlop.rules.config import (
    chain_check,
    changed_disks,
    cloud_init_drive,
    combinations,
    config_actions,
    config_diff,
    device_check,
    disk_growth,
    drives,
    environment,
    existing_volumes,
    hiding_mounts,
    instance_id,
    limit_cuts,
    mount_backups,
    mount_paths,
    node_check,
    other_firmware,
    oversized_disks,
    password,
    reboot_writes,
    root_only,
    select_fields,
    slot_check,
    vm_hotplug,
)
from qlop.rules.data.disk_data import DiskData
from qlop.rules.ownership import marks
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.reverts import recording

_OVERWRITES_NOTES = (
    "This overwrites the notes in PVE. To keep them, set `description: ignore` in changes.fields."
)


@dataclass(slots=True)
class AllowedWrites:
    """The writes to a guest that are allowed now, and why others are not."""

    want: DesiredGuest
    steps: list[ProposedAction] = field(default_factory=list)
    holds: list[Held] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    """Differences that the manifest only reports (``changes: report``)."""
    rebooting: set[str] = field(default_factory=set)
    """The fields in ``steps`` and ``with_reboot`` that take effect with a reboot."""
    with_reboot: list[ProposedAction] = field(default_factory=list)
    """The writes that wait for nothing but their reboot."""
    waiting: list[tuple[ProposedAction, Held]] = field(default_factory=list)
    """The actions that wait for a window or an approval, with their entries in ``holds``."""

    def next_digest(self, have: GuestConfig) -> str:
        """Return the digest for one more write, empty if an earlier one changes the guest."""
        return "" if self.steps else have.digest

    def add(self, proposal: Proposal) -> None:
        """Add the result for one action."""
        self.steps += proposal.steps
        self.warnings += proposal.warnings
        if proposal.held is not None:
            self.holds.append(proposal.held)
            if proposal.waiting:
                self.waiting.append((proposal.waiting, proposal.held))


def plan_writes(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    leaving_out: Collection[str] = (),
) -> AllowedWrites:
    """Return the writes to a guest that its manifest allows now.

    Fields with the same policy are written together. Fields without a delay come first.
    """
    modes = dict(want.change_policy.fields)
    made = builder.inputs.history.reservations.get(want.replica)
    if made is not None and made.by is Verb.CLONE and needs_hardware_id(have):
        want = mount_backups.of_new_clone(want, have)
    want = drives.with_source_sizes(want, have, builder.templates)
    want = drives.with_cloud_init_slot(_before_second_boot(want, have), have)
    want, holds = password.without_unusable(builder.inputs, without_ignored(want, have), have)
    want, warnings = password.after_os_type(want, guest, have)
    want, unwritten = environment.writable(builder, want, guest, have)
    want, misplaced = slot_check.writable(builder, want, guest, have)
    want, by_hand = changed_disks.writable(builder, want, guest, have)
    want = reboot_writes.without(want, have, leaving_out) if leaving_out else want
    diff = _difference(builder, want, guest, have)
    writes = AllowedWrites(want, holds=holds + unwritten + misplaced + by_hand, warnings=warnings)
    if diff.changes or diff.grow or diff.holds:
        _add_modes_by_impact(modes, want, guest, have, diff)
        _add_modes_of_reboots(builder, modes, want, guest, diff)
        _ask_before_losses(modes, diff.set.keys() & DiskData(builder, want).endangered(guest))
        mounts = hiding_mounts.needing_approval(builder.inputs, diff.set, guest, have)
        for name in (*oversized_disks.in_diff(builder, want, guest, have, diff), *mounts):
            declared = modes.get(name) or modes.get(name.partition(".")[0]) or ChangeMode.DO
            modes[name] = strictest(declared, ChangeMode.ASK)
        if modes or any(limit_cuts.lowered(diff, guest, have, builder)):
            _ask_before_cuts(builder, modes, want, guest, have)
    delayed = set(modes.values()) - {ChangeMode.DO, ChangeMode.IGNORE}
    part = _part(want, have, modes, ChangeMode.DO) if delayed else want
    diff = _difference(builder, part, guest, have) if delayed else diff
    _add_writes(builder, writes, part, guest, have, diff=diff, mode=ChangeMode.DO)
    if not needs_hardware_id(have):  # A new clone gets its hardware id before all other changes.
        for mode in sorted(delayed, key=lambda mode: mode.value, reverse=True):
            _plan_delayed(builder, writes, want, guest, have, modes=modes, mode=mode)
    pool = config_actions.pool_step(want, guest, have)
    pool_hold = node_check.pool_hold(want, builder.capacity, guest.pool) if pool else None
    if pool_hold is not None:
        writes.holds.append(pool_hold)
    elif pool is not None:
        writes.add(apply_policy(builder, want, pool, want.change_policy.of("pool", Impact.NONE)))
    return writes


def checked_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, reason: str
) -> list[ProposedAction]:
    """Return the writes that PVE and the node can make, for a rule that needs no permission."""
    diff, history = _difference(builder, want, guest, have), builder.inputs.history
    limits = [*limit_cuts.lowered(diff, guest, have, builder)]
    steps = config_actions.steps_for(want, guest, have, diff, history, digest=have.digest)
    steps = tuple(builder.with_formats(step) for step in steps)
    steps = tuple(recording.added_to(builder, guest, step) for step in steps)
    steps = tuple(instance_id.added_to(builder, guest, step) for step in steps)
    return [limit_cuts.with_harm(replace(step, reason=reason), limits) for step in steps]


def _before_second_boot(want: DesiredGuest, have: GuestConfig) -> DesiredGuest:
    """Return a VM without what has to wait for its user data: the password, and PVE's drive."""
    if not marks.is_pending(have):
        return want
    has_cd = marks.cd_slot(have)
    return replace(
        want,
        options={key: value for key, value in want.options.items() if key != PASSWORD_OPTION},
        disks=tuple(one for one in want.disks if not has_cd or one.volume != CLOUD_INIT_VOLUME),
    )


def _difference(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> config_diff.ConfigDiff:
    """Return the differences of a guest, without changes that PVE or the node can't make."""
    diff = config_diff.config_diff(want, guest, have)
    cloud_init_drive.place(diff, want, have)
    nics = [nic.slot for nic in want.nics if nic.slot in diff.set]
    node_check.hold_back_disks(diff, want, guest, have, builder.inputs.observed)
    node_check.hold_back(diff, want, guest, have, builder.capacity)
    vm_hotplug.hold_back(builder, diff, want, guest, have)
    disk_growth.hold_back(builder, diff, want, guest)
    device_check.hold_back(diff, want, guest, builder.inputs.observed, builder.capacity)
    existing_volumes.hold_back(builder, diff, want, guest, have)
    if any(key in root_only.ALWAYS or key.startswith("hostpci") for key in diff.set):
        combinations.hold_back(diff, want.kind, have)  # Root gets no command that breaks a start.
    root_only.hold_back(diff, want, guest, have, builder.capacity)
    combinations.hold_back(diff, want.kind, have)
    chain_check.hold_back(diff, guest, have, builder.capacity)
    mount_paths.hold_back(diff, want, have)
    if held := [slot for slot in nics if slot not in diff.set]:  # An address waits with its NIC.
        diff.leave_out({slot.replace("net", "ipconfig") for slot in held})
    return diff


def without_ignored(want: DesiredGuest, have: GuestConfig) -> DesiredGuest:
    """Return the desired guest without the fields that its manifest ignores."""
    modes = want.change_policy.fields
    if ChangeMode.IGNORE not in modes.values():
        return want
    return select_fields.only_fields(
        want, have, lambda name: not _has_mode(modes, name, ChangeMode.IGNORE)
    )


def apply_policy(
    builder: PlanBuilder, want: DesiredGuest, step: ProposedAction, mode: ChangeMode
) -> Proposal:
    """Return the action if the policy allows it now; otherwise why it waits, or a warning."""
    if mode is ChangeMode.WARN:
        return Proposal(warnings=(f"{step.reason} (changes: report)",))
    if mode is ChangeMode.IGNORE:
        return Proposal()
    step = other_firmware.announced(step)
    overwrites_notes = any(change.field == NOTES and change.old for change in step.changes)
    if mode is ChangeMode.ASK and overwrites_notes:
        step = replace(step, hints=(*step.hints, _OVERWRITES_NOTES))
    if is_allowed_now(builder, want, step, mode):
        return Proposal(steps=(step,))
    hold = _window_hold if mode is ChangeMode.WINDOW else _approval_hold
    return Proposal(held=hold(builder, want, step), waiting=step)


def require_approval(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> Proposal:
    """Return the action if a person has approved it. Not even an emergency replaces this."""
    inputs = builder.inputs
    if approvals.is_approved(builder.orders, inputs.history, step.action, inputs.now):
        return Proposal(steps=(step,))
    return Proposal(held=_approval_hold(builder, want, step))


def is_allowed_now(
    builder: PlanBuilder, want: DesiredGuest, step: ProposedAction, mode: ChangeMode
) -> bool:
    """Return whether an action with this policy is allowed now."""
    if mode in {ChangeMode.DO, ChangeMode.WARN, ChangeMode.IGNORE}:
        return mode is ChangeMode.DO
    nodes = nodes_of(step.action)
    if step.impact is not Impact.DATA_LOSS and any(
        order.scope.covers(want.name, want.service, nodes) for order in builder.orders.emergencies
    ):
        return True
    if mode is ChangeMode.WINDOW:
        builder.in_windows.add(want.name)
        return builder.window(want.windows)[0]
    inputs = builder.inputs
    return approvals.is_approved(builder.orders, inputs.history, step.action, inputs.now)


def _has_mode(modes: Mapping[str, ChangeMode], name: str, mode: ChangeMode) -> bool:
    """Return whether a field has this policy. Properties inherit the policy of their option."""
    found = modes.get(name) or modes.get(name.partition(".")[0]) or ChangeMode.DO
    return found is mode


def _add_modes_by_impact(
    modes: dict[str, ChangeMode],
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    diff: config_diff.ConfigDiff,
) -> None:
    """Add the policy of each changed field that has none of its own. Its impact decides."""
    policy = want.change_policy
    properties = {name for name in policy.fields if "." in name}
    if properties:
        rest = select_fields.only_fields(want, have, lambda name: name not in properties)
        diff = config_diff.config_diff(rest, guest, have)
    for change in diff.changes:
        if change.field == config_diff.OWNER_MARK or change.field in modes:
            continue
        mode = policy.of_write(change.field, change.impact)
        if mode is not ChangeMode.DO:
            modes[change.field] = mode
    for slot, _, change in diff.grow:
        if change.field not in modes and slot not in policy.fields:
            modes[change.field] = policy.of_write(change.field, change.impact)


def _add_modes_of_reboots(
    builder: PlanBuilder,
    modes: dict[str, ChangeMode],
    want: DesiredGuest,
    guest: ObservedGuest,
    diff: config_diff.ConfigDiff,
) -> None:
    """Keep a NIC together with its address. If only a person reboots, ask for the write itself."""
    have, policy = marks.config_of(guest), want.change_policy
    keys = reboot_writes.needing_reboot(diff, want.kind, have)
    for key in keys:
        pair = {key, key.replace("ipconfig", "net")} & keys
        if found := [modes[one] for one in pair if one in modes]:
            modes |= dict.fromkeys(pair, strictest(*found))
    if (
        keys
        and not policy.writes_ahead
        and reboot_writes.is_rebooted_by_hand(builder, want, guest)
    ):
        for key in keys - reboot_writes.in_effect_already(want, guest, have):
            modes[key] = strictest(modes.get(key, ChangeMode.DO), policy.of(key, Impact.REBOOT))


def _ask_before_losses(modes: dict[str, ChangeMode], slots: Collection[str]) -> None:
    """Require an approval for these disks. No policy allows the loss of their data."""
    for name in (*slots, *modes):
        if name.partition(".")[0] in slots:
            modes[name] = strictest(modes.get(name, ChangeMode.DO), ChangeMode.ASK)


def _part(
    want: DesiredGuest, have: GuestConfig, modes: Mapping[str, ChangeMode], mode: ChangeMode
) -> DesiredGuest:
    return select_fields.only_fields(want, have, lambda name: _has_mode(modes, name, mode))


def _has_users(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> bool:
    known = builder.inputs.history.last_known.get(guest.vmid)
    if guest.power is Power.STOPPED and copies.is_unstarted(want, known):
        return False
    is_new = want.change_policy is UNUSED_GUEST_POLICY or needs_hardware_id(have)
    return not is_new and {want.power, guest.power} != {Power.STOPPED}


def _ask_before_cuts(
    builder: PlanBuilder,
    modes: dict[str, ChangeMode],
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
) -> None:
    """Require an approval for a cut of a limit. A window is not enough: the harm outlasts it.

    All lower limits wait together, and an answer keeps them waiting. So the request stays the same
    while the use varies.
    """
    if not _has_users(builder, want, guest, have):
        return
    inputs, asking, is_cut = builder.inputs, {}, False
    for mode in {ChangeMode.DO, *modes.values()} & {ChangeMode.DO, ChangeMode.WINDOW}:
        diff = _difference(builder, _part(want, have, modes, mode), guest, have)
        for limit in limit_cuts.lowered(diff, guest, have, builder):
            for name in limit.fields:
                if (needed := want.change_policy.of(name, Impact.DOWNTIME)) is not ChangeMode.DO:
                    asking[name] = strictest(needed, ChangeMode.ASK)
                    is_cut |= bool(limit.harm)
    if asking and not is_cut and builder.orders.approvals:
        part = _part(want, have, modes | asking, ChangeMode.ASK)
        diffs = _split(builder, part, guest, have, _difference(builder, part, guest, have))
        is_cut = any(
            approvals.approval_of(builder.orders, inputs.history, one.action, inputs.now)
            for diff in diffs
            for one in _steps(builder, part, guest, have, diff)
        )
    if is_cut:
        modes |= asking


def waiting_cuts(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> list[limit_cuts.Lowered]:
    """Return each cut in the manifest that needs an approval."""
    if guest.kind is not want.kind or not _has_users(builder, want, guest, have):
        return []
    diff, asking = config_diff.config_diff(want, guest, have), {ChangeMode.ASK, ChangeMode.WINDOW}
    return [
        one
        for one in limit_cuts.lowered(diff, guest, have, builder)
        if one.harm
        and asking & {want.change_policy.of(key, Impact.DOWNTIME) for key in one.fields}
    ]


def _steps(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    diff: config_diff.ConfigDiff,
    *,
    digest: str = "",
) -> tuple[ProposedAction, ...]:
    inputs = builder.inputs
    steps = config_actions.steps_for(want, guest, have, diff, inputs.history, digest=digest)
    steps = tuple(builder.with_formats(step) for step in steps)
    steps = tuple(recording.added_to(builder, guest, step) for step in steps)
    steps = tuple(instance_id.added_to(builder, guest, step) for step in steps)
    if sizes := oversized_disks.in_diff(builder, want, guest, have, diff):
        steps = tuple(
            oversized_disks.announced(
                step, [sizes[one.field] for one in step.changes if one.field in sizes]
            )
            for step in steps
        )
    if not steps or not _has_users(builder, want, guest, have):
        return steps
    limits = [*limit_cuts.lowered(diff, guest, have, builder)]
    return tuple(limit_cuts.with_harm(step, limits) for step in steps)


def _with_losses(step: ProposedAction, stakes: Mapping[str, str]) -> ProposedAction:
    """Return a write with the impact data loss and its reason, if it has endangered disks."""
    losses = [stakes[one.field] for one in step.changes if one.field in stakes]
    if not losses:
        return step
    loss = Impact.DATA_LOSS
    changes = (replace(one, impact=loss) if one.field in stakes else one for one in step.changes)
    reason = "; ".join((step.reason, *losses))
    return replace(step, impact=loss, changes=tuple(changes), reason=reason)


def _plan_delayed(
    builder: PlanBuilder,
    writes: AllowedWrites,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    modes: Mapping[str, ChangeMode],
    mode: ChangeMode,
) -> None:
    """Add the writes of all fields with the same policy: a window, an approval, or a warning."""
    part = _part(want, have, modes, mode)
    diff = _difference(builder, part, guest, have)
    if all(change.field == config_diff.OWNER_MARK for change in diff.changes):
        diff.set.clear()  # The owner mark is never delayed.
        diff.changes.clear()
    if mode is ChangeMode.WARN:
        changes = [*diff.changes, *(change for _, _, change in diff.grow)]
        writes.warnings += [
            f"{one} (changes: report)" for one in change_text.mismatches(want.kind, changes)
        ]
        writes.warnings += [held.message for held in diff.holds]
        return
    _add_writes(builder, writes, part, guest, have, diff=diff, mode=mode)


def _add_writes(
    builder: PlanBuilder,
    writes: AllowedWrites,
    part: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    diff: config_diff.ConfigDiff,
    mode: ChangeMode,
) -> None:
    """Add the writes for the fields in ``part``, which have the policy ``mode``."""
    writes.holds += diff.holds
    if not (diff.changes or diff.grow):
        return
    stakes = {} if mode is ChangeMode.DO else DiskData(builder, writes.want).endangered(guest)
    now, later = _split(builder, part, guest, have, diff)
    for step in _steps(builder, part, guest, have, now, digest=writes.next_digest(have)):
        proposal = apply_policy(builder, part, _with_losses(step, stakes), mode)
        writes.add(proposal)
        if proposal.steps:
            writes.rebooting |= reboot_writes.needing_reboot(now, part.kind, have)
    for step in _steps(builder, part, guest, have, later, digest=writes.next_digest(have)):
        write = reboot_writes.as_preparation(_with_losses(step, stakes), later, part.kind, have)
        asks_once = (
            mode is ChangeMode.ASK
            and reboot_writes.is_covered_by_reboot(part, write, have)
            and not any(limit_cuts.lowered(later, guest, have, builder))
        )
        if asks_once or is_allowed_now(builder, part, write, mode):
            writes.with_reboot.append(write)
            writes.rebooting |= reboot_writes.needing_reboot(later, part.kind, have)
        else:
            writes.add(apply_policy(builder, part, write, mode))


def _split(
    builder: PlanBuilder,
    part: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    diff: config_diff.ConfigDiff,
) -> tuple[config_diff.ConfigDiff, config_diff.ConfigDiff]:
    """Return what is written now, and what is written with its reboot."""
    if reboot_writes.is_rebooted_by_hand(builder, part, guest):
        return diff, config_diff.ConfigDiff()
    return reboot_writes.split(
        diff, part, guest, have, lambda rest: _difference(builder, rest, guest, have)
    )


def _window_hold(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> Held:
    _, opens_at = builder.window(want.windows)
    # No request for an approval shows the values, so this message has them all.
    message = f"Waiting for a maintenance window {_action_text(step, hides=False)}"
    if held := missing_zone.hold_of(builder.inputs, want.windows, message):
        return held
    if opens_at is None:
        return Held(
            reason=Hold.WINDOW,
            message=f"{message}. No window is defined.",
            remedy="Add policy.windows to the Cluster document, or spec.windows to the service."
            " Or set changes: do.",
        )
    message = f"{message}. The next window opens at {utc_text(opens_at)}."
    now = f"To do it now: `qlop approve {want.name} --emergency --for 1h -r REASON`."
    remedy = " ".join((now, *step.hints))
    if _is_broken(builder, want, step.action.vmid):  # The change may be the revert of the cause.
        remedy = f"The guest does not work. {remedy}"
        return Held(reason=Hold.WINDOW, message=message, remedy=remedy, is_stuck=True)
    return Held(
        reason=Hold.WINDOW, message=message, remedy=f"No action needed. {remedy}", until=opens_at
    )


def _is_broken(builder: PlanBuilder, want: DesiredGuest, vmid: VmId) -> bool:
    """Return whether a guest is unhealthy, or has not come back from its last interruption."""
    inputs = builder.inputs
    deciding = inputs.observed.health.get(vmid)
    if deciding is not None and deciding.failed:
        return True
    turn = inputs.history.turns.get(want.name)
    if turn is None or turn.is_back or not turn.worked_before:
        return False
    health = inputs.observed.whole_health(vmid)
    return vmid in inputs.silent_agents or (health is not None and bool(health.failed))


def _approval_hold(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> Held:
    history = builder.inputs.history
    approval = approvals.approval_of(builder.orders, history, step.action, builder.inputs.now)
    if approval is not None and approval.since is not None:
        return approvals.later_hold(approval, _action_text(step))
    return new_request(builder, want, step)


def new_request(builder: PlanBuilder, want: DesiredGuest, step: ProposedAction) -> Held:
    """Ask for the approval of an action, whichever answer it has had. Return its hold."""
    (planned,) = in_sequence([step], want.service, want.index)
    builder.request(planned)
    failure = builder.inputs.history.failures.get(planned.id)
    failed = f". The last attempt failed: {failure.message}" if failure is not None else ""
    key = approval_id(approval_key(step.action))
    return Held(
        reason=Hold.APPROVAL,
        message=sentence(f"Waiting for an approval {_action_text(step)}{failed}"),
        remedy=f"See `qlop plan`, then run `qlop approve {key}`.",
        approval=key,
        repeats_request=failure is None,
    )


def _action_text(step: ProposedAction, *, hides: bool = True) -> str:
    """Return an action for messages: ``to replace the guest (impact: downtime), because …``."""
    word = step.impact.name.lower().replace("_", " ")
    impact = "" if word == verb_of(step.action).value else f" (impact: {word})"
    why = change_text.full_reason(step, hides=hides)
    return f"to {infinitive(action_id(step.action))}{impact}, because {why}"
