"""Change the input of a plan to what it will be later, so that the planner itself predicts."""

from dataclasses import replace
from datetime import datetime
from typing import Final

from qlop.model.action.verb import Verb
from qlop.model.desired.manifest_files import SINGLE_READ
from qlop.model.guest.impact import Impact
from qlop.model.orders.active_orders import Orders, in_force, orders_of
from qlop.model.orders.orders import Approve, Freeze, Order, Suspend
from qlop.model.plan.plan import PlanInput

_SHORT_WRITES = frozenset({Verb.CONFIGURE, Verb.RESIZE, Verb.REGENERATE, Verb.ASSIGN_POOL})
_LOCKS: Final = frozenset({"backup", "snapshot", "snapshot-delete", "migrate"})
"""The tasks with these locks can take hours, and leave the configuration as it is."""


def when_due(orders: Orders, at: datetime, now: datetime) -> Orders:
    """Return the orders that are in force ``at`` a later time, as if they had begun ``now``."""

    def begun(order: Order) -> Order:
        if isinstance(order, Approve) and order.scheduled_at and order.has_begun(at):
            return replace(order, since=now)
        if isinstance(order, Freeze | Suspend):
            return replace(order, since=None)
        return order

    return orders_of(map(begun, in_force(orders, at)))


def after_short_waits(inputs: PlanInput) -> PlanInput:
    """Return the data of a cycle without the waits that follow a push.

    A removal counts only after some minutes, and a guest has no request while qlop writes to it.
    """
    inflight = inputs.history.inflight
    writing = {
        name: one.intended.vmid
        for name, one in inflight.items()
        if one.intended.verb in _SHORT_WRITES and one.intended.impact <= Impact.HOT
    }
    inputs = replace(inputs, reads=SINGLE_READ)
    if not writing:
        return inputs
    others = {name: one for name, one in inflight.items() if name not in writing}
    tasks = tuple(
        task
        for task in inputs.observed.tasks
        if task.exit_status or task.user != inputs.caller or task.vmid not in writing.values()
    )
    return replace(
        inputs,
        history=replace(inputs.history, inflight=others),
        observed=replace(inputs.observed, tasks=tasks),
    )


def after_copies(inputs: PlanInput) -> PlanInput:
    """Return the input after backups, migrations, and tasks without a lock."""
    observed = inputs.observed
    history = inputs.history
    busy = {task.vmid for task in observed.tasks if not task.exit_status}
    unlocked = {}
    for vmid, guest in observed.guests.items():
        if guest.lock in _LOCKS or (vmid in busy and not guest.lock):
            unlocked[vmid] = replace(guest, lock="")
    if not unlocked:
        return inputs
    tasks = tuple(task for task in observed.tasks if task.exit_status or task.vmid not in unlocked)
    inflight = {}
    for subject, running in history.inflight.items():
        if running.intended.vmid not in unlocked:
            inflight[subject] = running
    return replace(
        inputs,
        observed=replace(observed, guests={**observed.guests, **unlocked}, tasks=tasks),
        history=replace(history, inflight=inflight),
    )
