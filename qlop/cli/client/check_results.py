"""Get the results of all health checks of some guests, for a command that decides by them.

The command runs each check itself, because the daemon shows a guest as healthy until a check has
failed several times. A running daemon's no stands, and so does its yes if the command can't ask.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.health.guests_to_check import is_managed
from qlop.daemon.wiring.components import Components
from qlop.model.guest.checks_file import CHECKS_INVALID
from qlop.model.guest.health import CheckState, Condition, Health, health_of
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlanInput
from qlop.model.text.json_value import Document, documents_in

WAIT_MAX: Final = timedelta(minutes=3)
"""Most checks take milliseconds, and a silent one takes its timeout."""
_POLL: Final = timedelta(milliseconds=100)


def added_to(seen: CycleResult, healths: Mapping[VmId, Health]) -> CycleResult:
    """Return a reading of the cluster with the results of ``read``."""
    if seen.inputs is None:
        return seen
    observed = seen.inputs.observed
    observed = replace(observed, reported_health={**observed.reported_health, **healths})
    return replace(seen, inputs=replace(seen.inputs, observed=observed))


async def read(
    parts: Components, inputs: PlanInput, vmids: Collection[VmId]
) -> dict[VmId, Health]:
    """Run the checks of these guests, and wait until each has been tried."""
    observed = await _after_checks(parts, inputs, vmids)
    own = {vmid: health for vmid in vmids if (health := observed.whole_health(vmid))}
    of_daemon = await _states_of_daemon(parts) if own else {}

    healths = _hidden_by_invalid_file(parts, replace(inputs, observed=observed), vmids)
    for vmid, health in own.items():
        shown = of_daemon.get(vmid, ())
        if [state.check for state in health.checks] != [state.get("check") for state in shown]:
            shown = [{} for _ in health.checks]  # No daemon runs these checks.
        healths[vmid] = health_of(tuple(map(_result, health.checks, shown, strict=True)))
    return healths


async def _after_checks(parts: Components, inputs: PlanInput, vmids: Collection[VmId]) -> Observed:
    builder = parts.cycle_runner.input_builder
    deadline = parts.clock.now() + WAIT_MAX
    async with asyncio.TaskGroup() as group:
        checking = group.create_task(parts.health_monitor.run(), name="checks")
        while True:
            observed = builder.with_health(inputs.observed, inputs.desired, inputs.orders.renames)
            healths = filter(None, map(observed.whole_health, vmids))
            is_done = all(_was_tried(state) for health in healths for state in health.checks)
            if is_done or parts.clock.now() >= deadline:
                checking.cancel()
                return observed
            await parts.clock.sleep(_POLL)


def _was_tried(state: CheckState) -> bool:
    return state.condition is not Condition.UNKNOWN or state.has_missed or state.is_unasked


def _result(own: CheckState, of_daemon: Document) -> CheckState:
    """Return the result of one check. The daemon's yes stands only if the command could not ask."""
    if own.is_refused:
        return replace(own, condition=Condition.UNHEALTHY, message=_reason(own))
    if of_daemon.get("condition") == Condition.UNHEALTHY.value:
        return replace(own, condition=Condition.UNHEALTHY, message=str(of_daemon.get("message")))
    if own.condition is not Condition.UNKNOWN and not own.has_missed:
        return own
    if of_daemon.get("condition") == Condition.HEALTHY.value and not own.has_missed:
        return replace(own, condition=Condition.HEALTHY, message="")
    return replace(own, condition=Condition.UNKNOWN, message=_reason(own))


def _reason(state: CheckState) -> str:
    """Return why a check has not passed."""
    return state.message or "its last attempt has failed"


async def _states_of_daemon(parts: Components) -> dict[VmId, Sequence[Document]]:
    """Return the states of the checks of each guest, as a running daemon shows them."""
    reply = await asyncio.to_thread(daemon_client.ask, parts.settings.socket_file, "status")
    if not (isinstance(reply, DaemonReply) and isinstance(reply.document, dict)):
        return {}
    states: dict[VmId, Sequence[Document]] = {}
    for guest in documents_in(reply.document.get("all_guests")):
        vmid = guest.get("vmid")
        health = guest.get("health")
        if isinstance(vmid, int) and isinstance(health, dict):
            states[VmId(vmid)] = documents_in(health.get("checks"))
    return states


def _hidden_by_invalid_file(
    parts: Components, inputs: PlanInput, vmids: Collection[VmId]
) -> dict[VmId, Health]:
    """Return an unknown health for the unmanaged guests, if their file of checks can't be used."""
    observed = inputs.observed
    findings = parts.cycle_runner.input_builder.checks_file.findings(inputs.desired, observed)
    if not any(finding.code == CHECKS_INVALID for finding in findings):
        return {}
    message = f"{parts.settings.checks_file} has errors, or can't be read"
    unknown = Health(condition=Condition.UNKNOWN, since=inputs.now, message=message)
    unmanaged = (vmid for vmid in vmids if not is_managed(observed.guests[vmid], inputs.desired))
    return dict.fromkeys(unmanaged, unknown)
