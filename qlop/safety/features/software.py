"""Check that a plan runs only declared software, in guests whose last runs are known."""

from collections.abc import Iterator

from qlop.model.action.action import CheckSoftware, ProvisionGuest, RunAction, UpdatePackages
from qlop.model.guest.guest_run import GuestRun, RunKind, RunState
from qlop.model.guest.impact import Impact
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.safety.consent.orders import is_approved
from qlop.safety.finding import refused
from qlop.safety.managed_guests import is_on_template


def check_runs(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the runs that are not declared, not based on a record, or repeated after a failure."""
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, RunAction) or is_on_template(planned):
            continue
        found = source.observed.guest_runs.get(action.vmid)
        if not isinstance(found, Known):
            yield refused(planned, "no-evidence", "starts a run although the last one is unknown")
            continue
        last = found.value.get(action.run)
        if not _is_declared(source, planned, action, last):
            yield refused(planned, "unwanted", "runs software that no manifest declares")
        if isinstance(action, CheckSoftware):
            continue
        if planned.impact < Impact.DOWNTIME and action.vmid not in source.history.unprovisioned:
            yield refused(planned, "consent", "treats a guest that may have users as new")
        is_repeated = (
            last is not None
            and (last.state, last.hardware_id) == (RunState.FAILED, planned.hardware_id)
            and (isinstance(action, UpdatePackages) or last.basis == action.basis)
        )
        if is_repeated and not is_approved(source, in_force(source.orders, source.now), planned):
            yield refused(planned, "consent", "repeats a failed run without an approval")


def _is_declared(
    source: PlanInput, planned: PlannedAction, action: RunAction, last: GuestRun | None
) -> bool:
    service = source.desired.services.get(planned.service)
    if service is None or action.subject not in service.guests:
        return False
    does = (action.run is RunKind.PROVISION, action.run is RunKind.UPDATE)
    if does != (isinstance(action, ProvisionGuest), isinstance(action, UpdatePackages)):
        return False
    if action.run in {RunKind.UPDATE, RunKind.UPDATE_CHECK}:
        return service.os_updates is not None and action.provision is None
    if action.provision is None or action.provision != service.provision:
        return False
    if isinstance(action, CheckSoftware):
        return not action.provision.script  # A script has no mode in which it changes nothing.
    digest = last.fallback if planned.undoes and last is not None else action.provision.digest
    return action.basis == digest
