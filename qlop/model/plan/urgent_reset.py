"""Decide whether a reset that a person wants at once may still be sent."""

from datetime import timedelta

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.guest.health import Condition
from qlop.model.history.records import Inflight
from qlop.model.ids import VmId
from qlop.model.messages.text import sentence
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import Restart
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known

RESET_WITHIN = timedelta(minutes=2)
"""Later, the person may have repaired the VM in another way."""

_SKEW = timedelta(seconds=30)
_BOOTS = frozenset({"qmstart", "qmreset", "qmreboot", "qmrollback"})


def why_lapsed(order: Restart, inputs: PlanInput) -> str:
    """Return why an urgent reset that was not sent must no longer be, empty if it may be."""
    if why := why_needless(order, inputs):
        return why
    if order.is_urgent and inputs.now >= order.at + RESET_WITHIN:
        return "That was not possible within two minutes."
    return ""


def why_needless(order: Restart, inputs: PlanInput) -> str:
    """Return why the VM of an urgent reset no longer needs it, empty if it does."""
    if not order.is_urgent:
        return ""
    guest = inputs.observed.guests.get(order.vmid)
    config = guest.config if guest is not None else None
    if isinstance(config, Known) and config.value.hardware_id != order.hardware_id:
        return "Another guest has its VMID now."
    since = order.at + inputs.cluster_ahead
    latest = inputs.cluster_now + _SKEW  # Later ends come from a wrong clock, and prove nothing.
    for task in inputs.observed.tasks:
        is_boot = task.vmid == order.vmid and task.verb in _BOOTS
        has_succeeded = task.exit_status.startswith(("OK", "WARNINGS"))
        if is_boot and has_succeeded and task.ended_at and since <= task.ended_at <= latest:
            return "It was restarted in the meantime."
    health = inputs.observed.health.get(order.vmid)
    is_healthy = health is not None and health.condition is Condition.HEALTHY
    if order.was_down and health and is_healthy and health.since > order.at:
        return "Its health checks pass again."
    for action, unsent in inputs.history.unsent.items():
        is_this_reset = does(action, Verb.RESET, order.name or "") and unsent.at >= order.at
        if is_this_reset and unsent.error == "conflict":
            return sentence(f"The last look before the reset showed: {unsent.message}")
    return ""


def has_failed(order: Restart, inputs: PlanInput) -> bool:
    """Return whether the attempt of a reset is known to have failed."""
    for action, failure in inputs.history.failures.items():
        if does(action, Verb.RESET, order.name or "") and failure.at >= order.at:
            return True
    return False


def running_restart(vmid: VmId, inputs: PlanInput) -> Inflight | None:
    """Return qlop's own restart of a VM, if PVE is working on one.

    Its task holds the lock of the configuration until the VM is off, and a reset needs the same lock
    (``vm_reboot`` and ``vm_reset`` in PVE/QemuServer.pm).
    """
    for action in inputs.history.inflight.values():
        is_restart = action.intended.verb in {Verb.RESTART, Verb.REBOOT}
        if is_restart and action.intended.vmid == vmid and action.ended_at is None:
            return action
    return None


def overruled_restarts(inputs: PlanInput) -> list[Inflight]:
    """Return the restarts whose tasks must be stopped, because a reset waits for them."""
    if in_force(inputs.orders, inputs.now).freezes:
        return []
    restarts = []
    for order in inputs.orders.restarts.values():
        if not order.is_urgent or order.id in inputs.history.restarted:
            continue
        restart = running_restart(order.vmid, inputs)
        if restart is not None and not why_lapsed(order, inputs):
            restarts.append(restart)
    return restarts
