"""Return whether a guest is ready, as far as this is known."""

from datetime import datetime

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import Power
from qlop.model.guest.guest_run import RunKind
from qlop.model.guest.health import Condition, RunningCheck
from qlop.model.observed import file_systems
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.coming_back import starting_until
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_clock_text
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership import marks
from qlop.rules.ownership.marks import config_of


def condition_of(builder: PlanBuilder, want: DesiredGuest) -> tuple[Condition, str]:
    """Return the health of a guest, and the reason if it is not healthy.

    Without checks, a running guest is healthy.
    """
    guest = builder.ownership.owned.get(want.replica)
    if guest is None:
        return Condition.UNHEALTHY, "the guest does not exist"
    if guest.power is Power.UNKNOWN:
        return Condition.UNKNOWN, "it is unknown whether the guest is running"
    if guest.power is not Power.RUNNING:
        return Condition.UNHEALTHY, f"the guest is {guest.power.value}"
    if marks.is_pending(config_of(guest)):
        return Condition.UNKNOWN, "the guest is new, and its user data has not succeeded yet"
    if not builder.inputs.desired.services[want.service].checks:
        return Condition.HEALTHY, ""
    health = builder.inputs.observed.health.get(guest.vmid)
    if health is None:
        return Condition.UNKNOWN, "no health check has run yet"
    return health.condition, health.message


def has_failed_since(builder: PlanBuilder, guest: ObservedGuest, at: datetime) -> bool:
    """Return whether the checks have failed all the time. Nobody knows that of a stopped guest."""
    health = builder.inputs.observed.health.get(guest.vmid)
    if guest.power is not Power.RUNNING or health is None:
        return False
    return health.condition is Condition.UNHEALTHY and health.since <= at


def readiness_of(builder: PlanBuilder, want: DesiredGuest) -> tuple[Condition, str]:
    """Return the health of a guest for guests and changes that wait for it.

    Without checks, the health is unknown for some time after a start by qlop (``readyAfter``).
    """
    health = condition_of(builder, want)
    guest = builder.ownership.owned.get(want.replica)
    if guest and guest.power is Power.RUNNING and is_unprovisioned(builder, want, guest):
        return Condition.UNKNOWN, "the guest is new, and its software is not installed yet"
    if guest and guest.power is Power.RUNNING and _is_unmounted(builder, want, guest):
        return Condition.UNKNOWN, "the guest is new, and its disks are not mounted yet"
    until = _ready_at(builder, want)
    if health[0] is not Condition.HEALTHY or until is None:
        return health
    builder.replan_at(until)
    started = builder.last_starts[want.name]
    return Condition.UNKNOWN, (
        f"the guest was started at {utc_clock_text(started)} and has no health"
        f" checks, so qlop gives it until {utc_clock_text(until)} to boot"
    )


def readiness_for_dependents(builder: PlanBuilder, want: DesiredGuest) -> tuple[Condition, str]:
    """Return the health of a guest for the start or the healing of guests that depend on it.

    If qlop can't run its checks, the guest only gets the time to boot. Otherwise a stopped agent
    would keep a crashed dependent off for ever.
    """
    readiness = readiness_of(builder, want)
    guest = builder.ownership.owned.get(want.replica)
    if guest is None or readiness[0] is not Condition.UNKNOWN:
        return readiness
    health = builder.inputs.observed.health.get(guest.vmid)
    if health is None or not health.is_unasked:
        return readiness
    if marks.is_pending(config_of(guest)) or is_unprovisioned(builder, want, guest):
        return readiness
    if _is_unmounted(builder, want, guest):
        return readiness
    checks = builder.inputs.desired.services[want.service].checks
    boot_time = max([agent_limits.BOOT, *(check.start_period for check in checks)])
    until = starting_until(builder.inputs, guest, boot_time)
    if until is None:
        return Condition.HEALTHY, ""
    builder.replan_at(until)
    return readiness


def is_unprovisioned(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether a new guest still waits for the first success of its playbooks or script."""
    inputs = builder.inputs
    if guest.vmid not in inputs.history.unprovisioned:
        return False
    found = inputs.observed.guest_runs.get(guest.vmid)
    run = found.value.get(RunKind.PROVISION) if isinstance(found, Known) else None
    is_done = run and run.good_digest and run.hardware_id == config_of(guest).hardware_id
    return not is_done and inputs.desired.services[want.service].provision is not None


def _is_unmounted(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether a new VM still waits for its first mount. Its programs lack their data."""
    if guest.vmid not in builder.inputs.history.unmounted or want.change_policy.forbids_hot:
        return False
    found, have = builder.inputs.observed.guest_runs.get(guest.vmid), config_of(guest)
    run = found.value.get(RunKind.GROW) if isinstance(found, Known) else None
    if run and run.good_digest and run.hardware_id == have.hardware_id:
        return False
    slots = (disk.slot for disk in want.disks if disk.path and disk.slot in have.disks)
    return any(file_systems.obstacle(have, slot) is None for slot in slots)


def _ready_at(builder: PlanBuilder, want: DesiredGuest) -> datetime | None:
    """Return when a guest without checks counts as ready, None if it does already."""
    service = builder.inputs.desired.services[want.service]
    started = builder.last_starts.get(want.name)
    if started is None or not all(isinstance(check, RunningCheck) for check in service.checks):
        return None
    until = started + service.update.ready_after
    return until if builder.inputs.now < until else None


def is_down(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a guest that should run is not available, or may soon be unavailable.

    Guests with an action in flight count, except the move of a disk.
    Running guests with unknown health do not (see
    ``is_uncertain``).
    """
    guest = builder.ownership.owned.get(want.replica)
    if guest is None or guest.power is not Power.RUNNING:
        return True
    in_flight = builder.in_flight.get(want.replica)
    if in_flight is not None and not in_flight.moves_disk:
        return True
    return condition_of(builder, want)[0] is Condition.UNHEALTHY


def is_uncertain(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a guest was checked and its health is still unknown."""
    guest = builder.ownership.owned.get(want.replica)
    if guest is None or guest.vmid not in builder.inputs.observed.health:
        return False
    return condition_of(builder, want)[0] is Condition.UNKNOWN


def is_coming_up(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether qlop started a guest without checks so recently that it may not be ready."""
    guest = builder.ownership.owned.get(want.replica)
    runs = guest is not None and guest.power is Power.RUNNING
    return runs and readiness_of(builder, want)[0] is not condition_of(builder, want)[0]
