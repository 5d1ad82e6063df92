"""Say why a guest that runs again after a restore or a restart is not back yet."""

from datetime import datetime

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import agent_limits
from qlop.model.guest.works import BACK, CheckResult, Works, time_to_pass
from qlop.model.messages.text import sentence
from qlop.model.plan import coming_back
from qlop.model.plan.coming_back import starting_until
from qlop.model.plan.plan import PlanInput
from qlop.model.status import agent_wait
from qlop.model.status.order_state import OrderState, Stage
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.value_class import value_class


@value_class
class Restarted:
    """The restart that qlop has made for an order."""

    began_at: datetime
    ended_at: datetime
    awaits_all_checks: bool


def not_back(
    want: DesiredGuest,
    guest: SubjectStatus,
    inputs: PlanInput,
    status: Status,
    where: str,
    *,
    restart: Restarted | None = None,
) -> OrderState | None:
    """Return why a running guest is not back yet, None if it is. Each message begins with ``where``."""
    assert guest.vmid is not None, "the guest is running"
    after = restart.began_at if restart else None
    result = coming_back.result_for(inputs, want, guest.vmid, guest.health, after=after)
    if result.works in BACK:
        return _silent_agent(guest, status, where)

    is_starting = _is_starting(want, guest, inputs, result, restart)
    only_reports = result.not_passing and all(state.only_reports for state in result.not_passing)
    if restart and not restart.awaits_all_checks and only_reports and not is_starting:
        return _silent_agent(guest, status, where)

    is_excused = guest.is_unhealthy and guest.name not in status.unhealthy
    # A check that failed before a restart stays failed until it passes, so it gets its time too.
    if result.works is Works.NO and not is_excused and not (restart and is_starting):
        message = f"{where}, but it is not healthy: {result.message}"
        return OrderState(Stage.FAILED, message, f"See `qlop explain {want.name}`.")
    waiting = f"{where}. Its health checks have not passed yet."
    if result.message and not result.not_passing:
        waiting = sentence(f"{where}, but {result.message}")
    if is_starting:
        return OrderState(Stage.WORKING, waiting)
    reasons = guest.health.message if guest.health else ""
    return OrderState(Stage.UNSURE, sentence(f"{waiting} {reasons}".strip()))


def _is_starting(
    want: DesiredGuest,
    guest: SubjectStatus,
    inputs: PlanInput,
    result: CheckResult,
    restart: Restarted | None,
) -> bool:
    """Return whether the checks or the mounts of a guest still have time after its start."""
    in_pve = inputs.observed.guests.get(guest.vmid) if guest.vmid else None
    is_open = result.works is Works.NOT_YET
    if is_open and in_pve and starting_until(inputs, in_pve, agent_limits.BOOT):
        return True
    period = time_to_pass(inputs.desired.services[want.service].all_checks)
    if restart is not None:
        return inputs.now < restart.ended_at + period
    return guest.health is not None and inputs.now <= guest.health.since + period


def _silent_agent(guest: SubjectStatus, status: Status, where: str) -> OrderState | None:
    """Return the wait for the agent of a running VM, None if it answers or never has."""
    wait = agent_wait.of_known_agent(status, guest.vmid)
    if wait is None:
        return None
    if wait is agent_wait.AgentWait.AWAITED:
        return OrderState(Stage.WORKING, f"{where}. Its guest agent has not answered yet.")
    message = f"{where}, but its guest agent does not answer. The VM may not have booted."
    return OrderState(Stage.FAILED, message, "Look at its console in PVE.")
