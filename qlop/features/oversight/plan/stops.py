"""Decide whether a guest without a manifest is down, or is off on purpose."""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.features.oversight import Trouble
from qlop.model.guest.guest import Power
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import CONSOLES
from qlop.rules.stops import power_tasks
from qlop.rules.stops.why_off import Cause, Off, why_off

LONG_AGO = timedelta(days=30)
"""A guest that qlop has never seen running is down only if it was started within this time."""

HALTS = {
    "io-error": Trouble.IO_ERROR,
    "internal-error": Trouble.HALTED,
    "guest-panicked": Trouble.HALTED,
}
"""The states in which QEMU itself has halted a VM."""

_ROLLBACKS = frozenset({"qmrollback", "vzrollback"})
"""They stop a guest without a task for that (``snapshot_rollback``, PVE/AbstractConfig.pm)."""


def starts_by_itself(guest: ObservedGuest) -> bool:
    """Return whether PVE HA or the boot of its node starts a guest."""
    if guest.ha_state not in {"", "ignored"}:
        return guest.ha_state in {"started", "error"}
    return isinstance(guest.config, Known) and guest.config.value.options.get("onboot") == "1"


def is_busy(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether a running task may interrupt the guest, or is about to start it."""
    of_node = {"stopall"} | ({"vzdump"} if guest.lock == "backup" else set())
    if guest.power is Power.STOPPED and starts_by_itself(guest):
        of_node.add("startall")
    return guest.ha_state in {"migrate", "relocate"} or any(
        (task.vmid == guest.vmid and task.verb not in CONSOLES)
        or (task.vmid is None and task.node == guest.node and task.verb in of_node)
        for task in observed.tasks
        if not task.exit_status
    )


def trouble_of(source: PlanInput, guest: ObservedGuest, ran_at: datetime | None) -> Trouble | None:
    """Return why a stopped guest is down, None if it is no outage. The guest must not be busy.

    ``ran_at`` is when qlop last saw it running, by the clock of the cluster.
    """
    builder = PlanBuilder(source)
    off = why_off(builder, replace(guest, lock=""), must_know=True)  # A crash leaves the lock.
    if guest.ha_state == "error":
        return Trouble.START_FAILED
    if off.cause is Cause.UNKNOWN:
        return Trouble.UNEXPLAINED
    if ran_at is None and (not off.task or source.cluster_now - off.task.started_at > LONG_AGO):
        return None
    if off.failed_start_at is not None:
        return Trouble.START_FAILED
    last = power_tasks.newest(power_tasks.known(builder, guest), power_tasks.SWITCHES | _ROLLBACKS)
    if last is not None and last.verb in _ROLLBACKS:
        off = Off(Cause.PERSON, task=last)
    if off.cause is Cause.NODE:
        return Trouble.AFTER_NODE
    if off.cause is Cause.CRASH or _has_run_since(off, ran_at):
        return Trouble.CRASHED
    return Trouble.AFTER_BACKUP if off.cause is Cause.BACKUP else None


def after(before: Trouble | None, found: Trouble | None, *, is_silent: bool) -> Trouble | None:
    """Return the trouble of a guest that had one ``before``. A person's stop ends no outage."""
    if before is Trouble.AFTER_NODE and found is Trouble.CRASHED:
        return before
    was_down = is_silent or before not in {
        None,
        Trouble.HUNG,
        Trouble.AFTER_NODE,
        Trouble.UNEXPLAINED,
    }
    return found or (Trouble.STOPPED_IN_OUTAGE if was_down else None)


def _has_run_since(off: Off, ran_at: datetime | None) -> bool:
    """Return whether the guest ran after this stop. A backup starts a VM without a task."""
    task = off.task
    return (
        task is not None
        and ran_at is not None
        and task.verb not in power_tasks.HA_REQUESTS
        and power_tasks.has_succeeded(task)
        and (task.ended_at or task.started_at) + power_tasks.LAG < ran_at
    )
