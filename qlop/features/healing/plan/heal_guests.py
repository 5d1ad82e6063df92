"""Heal guests whose health check has failed, if their manifests say so.

A change that is made now comes first, because it may repair the guest. One that waits does not.
In the mode ``observe`` nothing is done: the journal gets a record of each step that was
due. At most one guest in the cluster is healed at a time.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.features.healing.plan import disconnected, next_step
from qlop.features.healing.plan.next_step import NextStep, healing_action
from qlop.features.healing.plan.shared_failure import COOLDOWN, SharedFailures
from qlop.model.action import expect
from qlop.model.action.action_id import action_id, does
from qlop.model.action.traits import RESTARTING_TASKS
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.healing import (
    HealingCase,
    HealingMode,
    HealingRule,
    Recovered,
    StepDue,
    StepKind,
    StepTaken,
)
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import AgentCheck, Condition, Health
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.coming_back import starting_until
from qlop.model.times import windows
from qlop.model.times.local_time import utc_clock_text
from qlop.model.value_class import value_class
from qlop.model.verdict import Converged, Held, Hold, held_in
from qlop.rules.builder import missing_privilege
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power
from qlop.rules.existence import passed_checks
from qlop.rules.gates import interruption
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import suspend
from qlop.rules.preconditions.idle import idle_guest

SILENCE = timedelta(minutes=2)
"""How long a VM must have written and sent nothing before it is reset."""

_NO_PROOF = "A failed `command` or `query` check would show that the cause is in the guest"
_FOR_HANGS = "To heal a VM that hangs, add `{agent: true}` to its checks."


@value_class
class UnhealthyGuest:
    """A guest with failed checks, and the rules for these checks."""

    want: DesiredGuest
    guest: ObservedGuest
    health: Health
    rules: tuple[HealingRule, ...]
    steps: Sequence[StepTaken]
    """The earlier steps of this case."""

    @property
    def mode(self) -> HealingMode:
        """Return the mode, which is the same for all rules."""
        return self.rules[0].mode


def heal_guests(builder: PlanBuilder) -> None:
    """Add the next steps for unhealthy guests, and say why others are not healed."""
    _note_recoveries(builder)
    found = sorted(_unhealthy_guests(builder), key=lambda one: (one.health.since, one.want.name))
    failures = SharedFailures(builder) if found else None
    being_healed = _being_healed(builder, found)
    for unhealthy in found:
        assert failures is not None, "there is an unhealthy guest"
        with builder.planning(unhealthy.want.name):
            held = _step_or_reason(builder, unhealthy, failures, being_healed)
            if isinstance(held, Held):
                _hold_guest(builder, unhealthy, held)
            elif paused := _pause(builder, unhealthy, held):
                _hold_guest(builder, unhealthy, paused)
            elif not _still_fails(builder, unhealthy, held):
                again = "it may have recovered, so qlop first checks it again"
                _hold_guest(builder, unhealthy, _waiting(unhealthy, again))
            elif unhealthy.mode is HealingMode.OBSERVE:
                _note_due(builder, unhealthy, held)
            else:
                step = healing_action(unhealthy.want, unhealthy.guest, unhealthy.health, held)
                builder.add_care(unhealthy.want, [step])
                being_healed = unhealthy.want.name


def _pause(builder: PlanBuilder, unhealthy: UnhealthyGuest, chosen: NextStep) -> Held | None:
    """Return the suspension or the backoff that delays a step."""
    want, guest = unhealthy.want, unhealthy.guest
    step = healing_action(want, guest, unhealthy.health, chosen)
    suspended = suspend.hold_of_guest(builder.orders, want, (guest.node,))
    return suspended or builder.backoff_hold(action_id(step.action))


def _still_fails(builder: PlanBuilder, unhealthy: UnhealthyGuest, chosen: NextStep) -> bool:
    """Ask for a new check, and return whether it has failed. Any wait may have outlasted the fault."""
    builder.recheck.add(unhealthy.guest.vmid)
    return not any(
        one.is_awaited or (one.is_in_doubt and one.check == chosen.rule.check)
        for one in unhealthy.health.checks
    )


def _note_recoveries(builder: PlanBuilder) -> None:
    """Add a record for each guest that is healthy again after a step."""
    inputs = builder.inputs
    for replica, case in sorted(inputs.history.healing.items()):
        guest = builder.ownership.owned.get(replica)
        want = builder.wanted.get(replica)
        health = inputs.observed.health.get(guest.vmid) if guest is not None else None
        if (
            case.steps
            and case.recovered_at is None
            and want is not None
            and guest is not None
            and health is not None
            and health.condition is Condition.HEALTHY
            and replica not in builder.in_flight
        ):
            with builder.planning(want.name):
                builder.journal_notes.append(
                    Recovered(
                        at=inputs.now,
                        subject=want.name,
                        service=want.service,
                        index=want.index,
                        was_restarted=_was_restarted(builder, guest.vmid, case),
                    )
                )


def _was_restarted(builder: PlanBuilder, vmid: VmId, case: HealingCase) -> bool:
    return any(
        task.vmid == vmid
        and task.verb in RESTARTING_TASKS
        and task.started_at >= case.steps[0].at - builder.inputs.cluster_ahead
        for task in builder.inputs.observed.tasks
    )


def _unhealthy_guests(builder: PlanBuilder) -> list[UnhealthyGuest]:
    """Return the unhealthy guests that run, have no action, and have rules."""
    inputs, found = builder.inputs, []
    for service in inputs.desired.services.values():
        if not service.healing:
            continue
        for name in service.guests:
            with builder.planning(name):
                want = inputs.desired.guests[name]
                guest = idle_guest(builder, want)
                health = inputs.observed.health.get(guest.vmid) if guest is not None else None
                if guest is None or health is None or health.condition is not Condition.UNHEALTHY:
                    continue
                failed = {
                    check.check
                    for check in health.checks
                    if check.condition is Condition.UNHEALTHY
                }
                rules = tuple(rule for rule in service.healing if rule.check in failed)
                acting = tuple(rule for rule in rules if rule.mode is HealingMode.ACT)
                rules = acting or rules
                if not (rules and guest.power is want.power is Power.RUNNING):
                    continue
                case = inputs.history.healing.get(want.replica)
                steps = next_step.steps_in(case, rules[0].mode, health.since)
                # The steps of a silent check come last.
                others = tuple(rule for rule in rules if rule.check not in _silent_checks(health))
                rules = others if next_step.next_step(others, steps) else rules
                found.append(
                    UnhealthyGuest(want=want, guest=guest, health=health, rules=rules, steps=steps)
                )
    return found


def _being_healed(builder: PlanBuilder, found: Sequence[UnhealthyGuest]) -> GuestName | None:
    """Return a guest with a running step, or one that may still recover from its last step."""
    for _, action in sorted(builder.working.items()):
        if expect.HEALING.is_in(action.intended):
            return action.intended.subject
    for unhealthy in found:
        end = next_step.recovery_end(unhealthy.rules[0], unhealthy.steps)
        is_recovering = end is not None and builder.inputs.now < end
        if unhealthy.mode is HealingMode.ACT and is_recovering:
            return unhealthy.want.name
    return None


def _step_or_reason(
    builder: PlanBuilder,
    unhealthy: UnhealthyGuest,
    failures: SharedFailures,
    being_healed: GuestName | None,
) -> Held | NextStep:
    """Return the next step for a guest if it may be taken now, else the reason against it."""
    if held := _hold_of_all_steps(builder, unhealthy, failures):
        return held
    chosen = next_step.next_step(unhealthy.rules, unhealthy.steps)
    end = next_step.recovery_end(unhealthy.rules[0], unhealthy.steps)
    if end is not None and builder.inputs.now < end:
        builder.replan_at(end)
        if grant := _missing_grant(builder, unhealthy.want.name):
            reason = f"PVE has refused the last step, and the next is due at {utc_clock_text(end)}"
            return _healing_hold(unhealthy, reason, grant)
        return _waiting(
            unhealthy, f"qlop checks at {utc_clock_text(end)} whether the step has helped"
        )
    if chosen is None:
        return _for_people(unhealthy, "All steps in its manifest were tried")
    if chosen.not_before is not None and builder.inputs.now < chosen.not_before:
        builder.replan_at(chosen.not_before)
        until = utc_clock_text(chosen.not_before)
        return _for_people(
            unhealthy,
            f"qlop made {next_step.STEPS_AN_HOUR} healing steps in an hour. Next step: {until}",
        )
    if unhealthy.mode is HealingMode.ACT and being_healed not in {None, unhealthy.want.name}:
        builder.replan_at(builder.inputs.now)
        return _waiting(unhealthy, f"{being_healed} is being healed first")
    if held := _gate_hold(builder, unhealthy, chosen):
        return _instead_of_restart(builder, unhealthy, held)
    held = _step_hold(builder, unhealthy, chosen)
    if held is not None and chosen.step.kind is StepKind.RESTART:
        return _allowed_reset(builder, unhealthy) or held
    return held or chosen


def _hold_of_all_steps(
    builder: PlanBuilder, unhealthy: UnhealthyGuest, failures: SharedFailures
) -> Held | None:
    """Return why no step may be taken now, whichever is next. None if one may be."""
    if any(check.is_declined for check in unhealthy.health.checks):
        return _for_people(unhealthy, "The server still answers, so a restart could do harm")
    if cut_off := _disconnected_hold(builder, unhealthy, failures):
        return cut_off
    is_own_fault = failures.is_own_fault(
        unhealthy.want, with_silent=_silence_counts(builder, unhealthy)
    )
    if reason := _lasting_reason(builder, unhealthy, is_own_fault=is_own_fault):
        return _not_healed(unhealthy, reason)
    if reason := _reason_to_wait(builder, unhealthy, failures):
        return _waiting(unhealthy, reason)
    return None if is_own_fault else _doubt_about_path(builder, unhealthy, failures)


def _disconnected_hold(
    builder: PlanBuilder, unhealthy: UnhealthyGuest, failures: SharedFailures
) -> Held | None:
    watched = builder.watched.get(unhealthy.guest.vmid)
    slots = disconnected.suspects(
        unhealthy.want,
        config_of(unhealthy.guest),
        disconnected.kept_since(watched, unhealthy.health.since),
        uses_network=any(rule.uses_network for rule in unhealthy.rules),
        is_own_fault=failures.is_own_fault(unhealthy.want, with_silent=False),
    )
    if not slots:
        return None
    held = _for_people(unhealthy, f"{slots[0]} is disconnected, so a restart would not help")
    remedy = f"Connect {slots[0]} in PVE, or write linkDown: false for it in the manifest."
    return replace(held, remedy=remedy)


def _allowed_reset(builder: PlanBuilder, unhealthy: UnhealthyGuest) -> NextStep | None:
    """Return the reset that may replace a restart. It needs no start, and applies nothing pending."""
    reset = next_step.next_step(unhealthy.rules, unhealthy.steps, without=StepKind.RESTART)
    if reset and (_gate_hold(builder, unhealthy, reset) or _step_hold(builder, unhealthy, reset)):
        return None
    return reset


def _gate_hold(builder: PlanBuilder, unhealthy: UnhealthyGuest, chosen: NextStep) -> Held | None:
    """Return why the step would not pass the gate for interruptions. A report interrupts nobody."""
    if unhealthy.mode is HealingMode.OBSERVE:
        return None
    step = healing_action(unhealthy.want, unhealthy.guest, unhealthy.health, chosen)
    return interruption.why_not(builder, unhealthy.want.replica, [step])


def _instead_of_restart(
    builder: PlanBuilder, unhealthy: UnhealthyGuest, held: Held
) -> Held | NextStep:
    """Return the reset of a VM whose next start would fail, else the hold. A reset needs no start."""
    want = unhealthy.want
    if reset := _allowed_reset(builder, unhealthy):
        return reset
    held = replace(held, message=f"{_failure(unhealthy)} {held.message}")
    if want.kind is not GuestKind.VM or held.reason is Hold.LOCKED:
        return held
    return replace(held, remedy=f"{held.remedy} A reboot from inside the VM needs no new start.")


def _missing_grant(builder: PlanBuilder, name: GuestName) -> str:
    """Return the remedy if the token may not restart a unit in a guest, else empty text."""
    for action, failure in builder.inputs.history.failures.items():
        if does(action, Verb.RESTART_UNIT, name):
            return missing_privilege.for_agent(failure.message, builder.inputs.caller)
    return ""


def _lasting_reason(builder: PlanBuilder, unhealthy: UnhealthyGuest, *, is_own_fault: bool) -> str:
    """Return a reason against healing that does not end by itself, empty without one."""
    inputs, guest = builder.inputs, unhealthy.guest
    untried = passed_checks.untried(builder, unhealthy.want, guest)
    if edited := min(untried & {rule.check for rule in unhealthy.rules}, default=""):
        return f"qlop has no record that the check {edited} has passed in this form, so it may be wrong"
    if inputs.machine.is_guest(guest, inputs.history.last_known):
        return "qlop runs in this guest, and does not interrupt it"
    if power.is_in_unmanaged_ha(builder, guest):
        if guest.ha_state != "started":
            return f"PVE HA controls this guest, and has the state {guest.ha_state}"
        if not is_own_fault:
            return f"PVE HA controls this guest. {_NO_PROOF}"
    return ""


def _reason_to_wait(
    builder: PlanBuilder, unhealthy: UnhealthyGuest, failures: SharedFailures
) -> str:
    """Return why no step may be taken now, empty if one may be.

    Some reasons end with time, so the plan is then made again soon. The others end only if the
    health or the configuration of a guest changes, and this leads to a new plan anyway.
    """
    inputs, want = builder.inputs, unhealthy.want
    ready_at = starting_until(inputs, unhealthy.guest, unhealthy.rules[0].wait)
    if ready_at is not None:
        builder.replan_at(inputs.now)
        return f"it was started a short time ago, and has until {utc_clock_text(ready_at)} to get ready"
    changing = _changing_guest(builder, want)
    if changing is not None:
        return f"{changing} of the same service is being changed"
    dependency = failures.unhealthy_dependency(want)
    if dependency is not None:
        builder.replan_at(inputs.now)
        return f"it depends on {dependency}, which is missing, stopped or not healthy, or has only just recovered"
    group = failures.group_of(want)
    if group:
        builder.replan_at(inputs.now)
        minutes = int(COOLDOWN.total_seconds() // 60)
        return (
            f"half of the guests {group} are not healthy, or were unhealthy within the last"
            f" {minutes} minutes, so the cause is probably not in this guest"
        )
    closed = (window for rule in unhealthy.rules for window in rule.not_during)
    if any(windows.is_open([window], (), inputs.cluster_now) for window in closed):
        builder.replan_at(inputs.now)
        return "its manifest forbids healing at this time (notDuring)"
    return ""


def _doubt_about_path(
    builder: PlanBuilder, unhealthy: UnhealthyGuest, failures: SharedFailures
) -> Held | None:
    """Return the hold if qlop's connection may be the cause, None if it is not."""
    inputs, rule = builder.inputs, unhealthy.rules[0]
    delay = failures.neighbour_answers_after(unhealthy.want, uses_network=rule.uses_network)
    if delay is None:
        where = " in the same network" if rule.uses_network else ""
        reason = (
            f"no other guest{where} answers such a check, so qlop's connection may be the cause"
        )
        held = _not_healed(unhealthy, f"{reason}. {_NO_PROOF}")
        checks = inputs.desired.services[unhealthy.want.service].checks
        has_agent_check = any(isinstance(check, AgentCheck) for check in checks)
        if config_of(unhealthy.guest).has_agent and not has_agent_check:
            return replace(held, remedy=f"{held.remedy} {_FOR_HANGS}")
        return held
    if inputs.now < unhealthy.health.since + delay:
        builder.replan_at(inputs.now)
        reason = "qlop first checks whether it can reach other guests, because the fault may be in the network"
        return _waiting(unhealthy, reason)
    return None


def _changing_guest(builder: PlanBuilder, want: DesiredGuest) -> GuestName | None:
    """Return a guest of the same service that is being changed.

    A planned change does not count: a gate may hold it, even until this guest is healthy.
    A disk move does not count either, because it can take hours.
    """
    for name in builder.inputs.desired.services[want.service].guests:
        action = builder.working.get(builder.inputs.desired.guests[name].replica)
        if name != want.name and action is not None and not action.moves_disk:
            return name
    return None


_SIZES = frozenset({"memory", "balloon", "cores", "sockets", "vcpus"})
"""A restart with another value of these options takes no disk, network or device from a guest."""


def _step_hold(builder: PlanBuilder, unhealthy: UnhealthyGuest, chosen: NextStep) -> Held | None:
    """Return why this step must not be taken, None if it may be."""
    if chosen.step.kind is StepKind.RESTART:
        # A person has made these in PVE for the next start, and nobody has asked to undo them.
        name = unhealthy.want.name
        by_hand = {*builder.undecided.get(name, ()), *builder.kept_pending.get(name, ())} & _SIZES
        pending = sorted(config_of(unhealthy.guest).pending - by_hand)
        if pending:
            held = held_in(builder.verdicts[unhealthy.want.name].verdict)
            which = "are not in its manifest" if held is None else "have no approval"
            which = "were refused" if held and held.is_refused else which
            why = f"A restart would also apply pending changes of {', '.join(pending)}, which {which}"
            return _for_people(unhealthy, why)
    is_silent = chosen.rule.check in _silent_checks(unhealthy.health)
    if (is_silent or chosen.step.kind is StepKind.RESET) and _may_work(builder, unhealthy):
        why = (
            "The system may still be working. It used its disks or network in the last two"
            " minutes, or PVE does not report this"
        )
        return _for_people(unhealthy, why)
    return None


def _may_work(builder: PlanBuilder, unhealthy: UnhealthyGuest) -> bool:
    """Return whether a VM may have used its disks or network lately. If so, plan again soon."""
    if builder.inputs.observed.silent_s.get(unhealthy.guest.vmid, 0) >= SILENCE.total_seconds():
        return False
    builder.replan_at(builder.inputs.now)
    return True


def _silent_checks(health: Health) -> set[str]:
    """Return the checks that have failed only by a silent agent, or at a last known address."""
    return {check.check for check in health.checks if check.is_silent}


def _silence_counts(builder: PlanBuilder, unhealthy: UnhealthyGuest) -> bool:
    """Return whether a silent agent shows that the cause is in the guest.

    It does if the VM does nothing. For the steps of a silent check, ``_step_hold`` requires this.
    """
    silent = _silent_checks(unhealthy.health)
    is_next = any(rule.check in silent for rule in unhealthy.rules)
    return bool(silent) and (is_next or not _may_work(builder, unhealthy))


def _waiting(unhealthy: UnhealthyGuest, reason: str) -> Held:
    return _healing_hold(
        unhealthy, reason, "When this wait ends, qlop decides about the next step."
    )


def _not_healed(unhealthy: UnhealthyGuest, reason: str) -> Held:
    return _healing_hold(unhealthy, reason, "While this is so, qlop does not heal the guest.")


def _healing_hold(unhealthy: UnhealthyGuest, reason: str, outlook: str) -> Held:
    return Held(
        reason=Hold.HEALING,
        message=sentence(f"{_failure(unhealthy)} The guest is not restarted now: {reason}"),
        remedy=f"{outlook} To restart it now: `qlop restart {unhealthy.want.name}`.",
    )


def _for_people(unhealthy: UnhealthyGuest, reason: str) -> Held:
    name = unhealthy.want.name
    return Held(
        reason=Hold.UNHEALTHY,
        message=sentence(f"{_failure(unhealthy)} {reason}"),
        remedy="Look for the cause in the console of the guest, or restart the guest: `qlop"
        f" restart {name}`.",
    )


def _failure(unhealthy: UnhealthyGuest) -> str:
    return sentence(f"Not healthy: {unhealthy.health.message}")


def _hold_guest(builder: PlanBuilder, unhealthy: UnhealthyGuest, held: Held) -> None:
    """Show why a guest is not healed. In the mode ``observe``, only a step that was due matters."""
    if unhealthy.mode is HealingMode.ACT:
        builder.hold_care(unhealthy.want.name, held)
    elif unhealthy.steps:
        last = unhealthy.steps[-1]
        _add_note(builder, unhealthy.want, f"{last.step} was due at {utc_clock_text(last.at)}")


def _note_due(builder: PlanBuilder, unhealthy: UnhealthyGuest, chosen: NextStep) -> None:
    """Record a step that is due in the mode ``observe``."""
    want = unhealthy.want
    builder.journal_notes.append(
        StepDue(
            at=builder.inputs.now,
            subject=want.name,
            service=want.service,
            index=want.index,
            check=chosen.rule.check,
            step=chosen.step.text(),
        )
    )
    _add_note(
        builder, want, f"{chosen.step.text()} was due at {utc_clock_text(builder.inputs.now)}"
    )


def _add_note(builder: PlanBuilder, want: DesiredGuest, text: str) -> None:
    if isinstance(builder.verdicts[want.name].verdict, Converged):  # A hold says more.
        builder.note(want.name, f"{text}, but heal.mode is report")
