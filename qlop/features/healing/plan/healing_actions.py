"""Build the action for a step of healing, or for the order of a person."""

from typing import assert_never

from qlop.features.healing.plan.next_step import NextStep
from qlop.guests.builder.proposal import on_guest, precondition_of
from qlop.guests.ownership.marks import config_of
from qlop.model.action.action import ResetGuest, RestartGuest, RestartUnit
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.healing import HealingStep, StepKind
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Health
from qlop.model.guest.impact import Impact
from qlop.model.history.records import EXPECTS_CHECK, EXPECTS_HEALING
from qlop.model.ids import OrderId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction


def healing_action(
    want: DesiredGuest, guest: ObservedGuest, health: Health, chosen: NextStep
) -> ProposedAction:
    """Return the action for the next step of an unhealthy guest."""
    return restart_action(
        want,
        guest,
        chosen.step,
        reason=f"its health check failed: {health.message}",
        expects={EXPECTS_HEALING: chosen.step.text(), EXPECTS_CHECK: chosen.rule.check},
    )


def restart_action(
    want: DesiredGuest,
    guest: ObservedGuest,
    step: HealingStep,
    *,
    reason: str,
    expects: dict[str, str] | None = None,
    order: OrderId | None = None,
) -> ProposedAction:
    """Return the action for a step. It is only sent if the guest is still running."""
    return ProposedAction(
        action=_action(want, guest, step, order),
        reason=reason,
        impact=Impact.HOT if step.kind is StepKind.RESTART_UNIT else Impact.REBOOT,
        precondition=precondition_of(config_of(guest), Power.RUNNING),
        expects=expects or {},
    )


def _action(
    want: DesiredGuest, guest: ObservedGuest, step: HealingStep, order: OrderId | None
) -> RestartUnit | RestartGuest | ResetGuest:
    target = on_guest(want.name, guest)
    match step.kind:
        case StepKind.RESTART_UNIT:
            return RestartUnit(**target, unit=step.unit, over_ssh=not config_of(guest).has_agent)
        case StepKind.RESTART:
            grace_s = int(want.shutdown_timeout.total_seconds())
            return RestartGuest(**target, grace_s=grace_s, order=order)
        case StepKind.RESET:
            return ResetGuest(**target, order=order)
        case _ as never:
            assert_never(never)
