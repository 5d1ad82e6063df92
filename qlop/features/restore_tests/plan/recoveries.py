"""Measure on the copy of a restore test how long it takes to recover from a reboot or a bad change.

The bad change disconnects the network cards. This is possible for every guest, needs no access to
its system, and can't connect the copy to anything.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.features.restore_tests.plan import result
from qlop.features.restore_tests.plan.wanted import WantedCopy
from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest, RebootGuest
from qlop.model.features.restore_tests import CopyRun, MeasuredStep, TestResult
from qlop.model.guest.device import nic_text
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, Health, NetworkCheck, RunningCheck, check_text
from qlop.model.guest.impact import Impact
from qlop.model.guest.purpose import Recovery
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.units import format_span
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.ownership.marks import config_of

WAIT_MAX = timedelta(minutes=30)
"""How long all recoveries of a copy may take together. Then the next guest is tested."""

_REBOOT, _DISCONNECT, _UNDO = "reboot", "disconnect", "undo"


@value_class
class _Result:
    """The end of one measurement."""

    result: TestResult
    message: str = ""
    took: timedelta | None = None


@value_class
class _Copy:
    """A copy whose first checks have succeeded."""

    name: GuestName
    guest: ObservedGuest
    run: CopyRun
    health: Health | None


def next_recovery(wanted: WantedCopy, run: CopyRun) -> Recovery | None:
    """Return the recovery to measure now. None if all are measured, or the copy does not work."""
    if run.checked is None or run.checked.result is not TestResult.PASSED:
        return None
    if TestResult.FAILED in run.recoveries.values():
        return None
    rest = set(wanted.recoveries) - run.recoveries.keys()
    return next((one for one in Recovery if one in rest), None)


def measure(
    builder: PlanBuilder, guest: ObservedGuest, wanted: WantedCopy, run: CopyRun
) -> Proposal | None:
    """Return the next step of a measurement, or note its result. None if nothing is measured."""
    recovery, inputs = next_recovery(wanted, run), builder.inputs
    if recovery is None or run.checked is None:
        return None
    copy = _Copy(
        name=run.checked.name,
        guest=guest,
        run=run,
        health=inputs.observed.whole_health(guest.vmid),
    )
    checks = inputs.desired.services[wanted.original.service].all_checks
    if recovery is Recovery.REBOOT:
        step = _reboot(copy, wanted.original.shutdown_timeout)
    elif any(isinstance(check, NetworkCheck) for check in checks):
        step = _bad_change(copy)
    else:
        step = _Result(
            result=TestResult.NOT_VERIFIED, message="the service has no tcp or http check"
        )
    end = run.checked.at + WAIT_MAX
    builder.replan_at(end)
    if not isinstance(step, _Result) and end <= inputs.now:
        step = _too_late(copy, recovery, inputs.observed.health.get(guest.vmid))
    if isinstance(step, ProposedAction):
        return Proposal(steps=(step,))
    if step is not None:
        builder.journal_notes.append(
            replace(
                run.checked,
                at=inputs.now,
                recovery=recovery,
                result=step.result,
                message=step.message,
                took=step.took,
                proof=None,
            )
        )
    message = (
        "This is a temporary copy for a restore test. qlop measures on it how long another kind"
        f" of recovery takes ({recovery.value})."
    )
    return Proposal(
        held=Held(reason=Hold.VERIFYING, message=message, remedy="No action needed.", until=end)
    )


def _reboot(copy: _Copy, grace: timedelta) -> ProposedAction | _Result | None:
    """Return the reboot or its result, None while the copy boots."""
    guest, health = copy.guest, copy.health
    if _REBOOT in copy.run.steps:
        return _recovered(copy.run.steps[_REBOOT], health)
    if health is None or guest.power is not Power.RUNNING:
        return None
    if all(state.check == check_text(RunningCheck()) for state in health.checks):
        return _Result(
            result=TestResult.NOT_VERIFIED, message="the service has no agent, tcp or http check"
        )
    return ProposedAction(
        action=RebootGuest(**on_guest(copy.name, guest), grace_s=int(grace.total_seconds())),
        reason="the restore test measures a reboot",
        impact=Impact.HOT,
        precondition=precondition_of(config_of(guest), Power.RUNNING),
        expects=expect.STEP.of(_REBOOT),
    )


def _bad_change(copy: _Copy) -> ProposedAction | _Result | None:
    """Return the bad change, its undoing or the result. None while qlop waits for the checks."""
    steps = copy.run.steps
    condition = copy.health.condition if copy.health is not None else Condition.UNKNOWN
    if _UNDO in steps:
        return _recovered(steps[_UNDO], copy.health)
    if _DISCONNECT not in steps:
        return _write_links(copy, _DISCONNECT) if condition is Condition.HEALTHY else None
    if steps[_DISCONNECT].error:
        return _Result(result=TestResult.NOT_VERIFIED, message=steps[_DISCONNECT].error)
    return _write_links(copy, _UNDO) if condition is Condition.UNHEALTHY else None


def _recovered(step: MeasuredStep, health: Health | None) -> _Result | None:
    """Return the result after the last step. Checks from before this step do not count."""
    if step.error:
        return _Result(result=TestResult.FAILED, message=step.error)
    if health is None or health.condition is not Condition.HEALTHY or health.since < step.begun_at:
        return None
    return _Result(result=TestResult.PASSED, took=health.since - step.begun_at)


def _too_late(copy: _Copy, recovery: Recovery, deciding: Health | None) -> _Result:
    last = _REBOOT if recovery is Recovery.REBOOT else _UNDO
    if last in copy.run.steps and copy.health is not None:
        return _Result(result=result.without_success(deciding), message=copy.health.message)
    message = f"the measurement did not end within {format_span(WAIT_MAX)}"
    return _Result(result=TestResult.NOT_VERIFIED, message=message)


def _write_links(copy: _Copy, step: str) -> ProposedAction:
    """Return the write that disconnects all network cards, or connects them again."""
    guest, have, is_undo = copy.guest, config_of(copy.guest), step == _UNDO
    link = {"link_down": "0" if is_undo else "1"}
    nics = {
        slot: nic_text(guest.kind, nic.mac, {**nic.properties, **link})
        for slot, nic in have.nics.items()
    }
    return ProposedAction(
        action=ConfigureGuest(**on_guest(copy.name, guest), digest=have.digest, set=nics),
        reason="a check has failed after the bad change"
        if is_undo
        else "the restore test measures a bad change",
        # After an action with an impact, the checks run at once, but with a new start period.
        impact=Impact.HOT if is_undo else Impact.NONE,
        precondition=precondition_of(have),
        expects=expect.DIGEST.of(have.digest) | expect.STEP.of(step),
    )
