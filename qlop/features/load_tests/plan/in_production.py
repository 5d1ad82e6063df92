"""Decide whether a guest in use may get the load of a test now."""

from qlop.features.files.plan import guest_files
from qlop.features.load_tests.plan.due_test import DueTest, blocked, working
from qlop.features.software.plan.run_steps import run_guest
from qlop.model.addresses.guest_addresses import present_address
from qlop.model.desired.change_policy import PROVISION, ChangeMode
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import DesiredService
from qlop.model.features.load_tests import OVERTIME, LoadTested, Measurement, Stage
from qlop.model.features.restore_tests import TestResult
from qlop.model.guest.guest import Power
from qlop.model.guest.guest_run import RunKind, run_fingerprint
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.history.trial import TrialJudged, TrialResult
from qlop.model.hold_table import Waiter, is_awaited_by
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan import missing_zone
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.preconditions.readiness import readiness_of


def window_hold(builder: PlanBuilder, due: DueTest) -> Held | None:
    """Return the hold unless a window is open, and stays open until the end of the measurement."""
    lead = "A load test in production needs an open maintenance window"
    if held := missing_zone.hold_of(builder.inputs, due.first.windows, lead):
        return held
    is_open, changes_at = builder.window(due.first.windows)
    end = builder.inputs.now + due.test.duration + OVERTIME
    if is_open and (due.is_measuring or changes_at is None or end <= changes_at):
        return None
    when = ""
    if changes_at is not None:
        when = (
            " The open window closes too soon."
            if is_open
            else f" The next one opens at {utc_text(changes_at)}."
        )
    return Held(
        reason=Hold.WINDOW,
        message=f"{lead}.{when}",
        remedy="No action needed.",
    )


def next_step(builder: PlanBuilder, due: DueTest) -> Measurement | Held:
    """Return the measurement in an open window, or what it waits for."""
    assert due.test.runner is not None, "a test in production has a runner"
    first, sender = due.first, builder.inputs.desired.guests[due.test.runner]
    guest = builder.ownership.owned.get(first.replica)
    runner = builder.ownership.owned.get(sender.replica)
    if runner is None or runner.power is not Power.RUNNING:
        return blocked(
            f"{sender.name} (loadTest.runner) is not running", f"See `qlop explain {sender.name}`."
        )
    if guest is None or first.name in builder.actions or first.replica in builder.in_flight:
        return working(f"{first.name} is being changed")
    held = held_in(builder.verdicts[first.name].verdict)
    if held is not None and held.reason is not Hold.VERIFYING:
        text = f"{first.name} is not ready: {held.message}"
        if is_awaited_by(Waiter.LOAD_TEST, held.reason):
            return working(text)
        return blocked(text, held.remedy)
    condition, why = readiness_of(builder, first)
    if condition is Condition.UNHEALTHY:
        return blocked(
            f"{first.name} gets no load, because it is not healthy: {why}", "Repair the guest."
        )
    if not due.is_measuring:
        if condition is not Condition.HEALTHY:
            return working(f"{first.name} is not ready: {why}")
        if due.stage is Stage.AFTER and not _has_software(builder, due, guest):
            return working(f"{first.name} does not have its new files or software yet")
    return Measurement(
        record=due.beginning(builder, first.name, guest.vmid),
        test=due.test,
        address=present_address(first, guest) or static_address(first),
        runner=(runner.node, runner.vmid),
    )


def _has_software(builder: PlanBuilder, due: DueTest, guest: ObservedGuest) -> bool:
    """Return whether ``files`` and ``provision`` are applied. They wait without holding the guest."""
    write, provision = guest_files.next_write(builder, due.first, guest), due.service.provision
    if write is not None and (write.steps or write.held):
        return False
    mode = due.first.change_policy.of(PROVISION, Impact.DOWNTIME)
    if provision is None or mode in {ChangeMode.WARN, ChangeMode.IGNORE}:
        return True
    last = run_guest(builder, due.first, guest).runs.get(RunKind.PROVISION)
    return last is not None and last.good_digest == provision.digest


def extend_trial(builder: PlanBuilder, name: GuestName) -> None:
    """Keep a guest's trial open during its measurement, so that the change can still be undone."""
    builder.trial_results = [
        judged
        for judged in builder.trial_results
        if (judged.subject, judged.result) != (name, TrialResult.GOOD)
    ]


def fail_trial(builder: PlanBuilder, service: DesiredService, verdict: LoadTested) -> None:
    """Let ``rollback: auto`` undo the change of a guest that has missed a threshold."""
    trial = builder.inputs.history.trials.get((service.name, verdict.index))
    if trial is None or trial.applied_at is None or trial.bad is not None:
        return
    run = run_fingerprint(RunKind.PROVISION, service.provision.digest if service.provision else "")
    is_same = trial.vmid == verdict.vmid and trial.fingerprint in {service.fingerprint, run}
    if is_same and verdict.result is TestResult.FAILED and trial.applied_at <= verdict.at:
        extend_trial(builder, verdict.name)
        builder.trial_results.append(
            TrialJudged(
                at=builder.inputs.now,
                subject=verdict.name,
                service=service.name,
                index=verdict.index,
                fingerprint=trial.fingerprint,
                result=TrialResult.BAD,
                reason=f"the load test {verdict.failure}",
            )
        )
