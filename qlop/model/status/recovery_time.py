"""Find the moment at which a guest began to work again."""

from datetime import datetime

from qlop.model.observed.state import ObservedTask
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecord

_STARTS = frozenset({"qmstart", "vzstart", "qmresume", "vzresume"})


def starts_of(guest: GuestRecord, inputs: PlanInput) -> list[ObservedTask]:
    """Return the listed tasks that have started or resumed a guest."""
    own = (task for task in inputs.observed.tasks if task.vmid == guest.vmid)
    return [
        task
        for task in own
        if task.verb in _STARTS and task.exit_status.startswith(("OK", "WARN"))
    ]


def recovered_at(guest: GuestRecord, inputs: PlanInput, down_since: datetime) -> datetime:
    """Return the end of an outage, in the first cycle in which its guest works.

    That cycle can be half a minute late, or hours if qlop was off. The checks and the task of the
    start have better times. The first answer of an agent has none, and is at most a cycle old.
    """
    times = []
    config = guest.in_pve.config if guest.in_pve else None
    if guest.health is not None and guest.health.passing:
        times.append(guest.health.since)
    elif not isinstance(config, Known) or config.value.runs_with_agent:
        return inputs.now
    for task in starts_of(guest, inputs):
        times.append((task.ended_at or inputs.cluster_now) - inputs.cluster_ahead)
    last = max(times, default=inputs.now)
    return last if down_since < last < inputs.now else inputs.now
