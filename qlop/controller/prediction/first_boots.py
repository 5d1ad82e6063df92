"""Predict that a VM with qlop's CD runs its user data, and switches itself off."""

from dataclasses import replace
from datetime import datetime

from qlop.guests.creation.first_boot import START_TASK
from qlop.guests.ownership.first_boot_mark import cd_slot
from qlop.model.action.action import StartGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.template_mark import template_of
from qlop.model.ids import Upid
from qlop.model.observed.reading import Known
from qlop.model.observed.state import Observed, ObservedTask
from qlop.model.plan.plan import Planned


def after(observed: Observed, planned: Planned, at: datetime) -> Observed:
    """Return the cluster after such a start. ``at`` is by the cluster's clock."""
    action = planned.action
    guest = observed.guests.get(action.vmid) if isinstance(action, StartGuest) else None
    if guest is None or not isinstance(guest.config, Known):
        return observed
    if not cd_slot(guest.config.value) or template_of(guest.config.value.mark):
        return observed
    task = ObservedTask(
        upid=Upid(f"predicted:{guest.vmid}:{len(observed.tasks)}"),
        node=guest.node,
        verb=START_TASK,
        vmid=guest.vmid,
        user="",
        started_at=at,
        exit_status="OK",
    )
    guests = {**observed.guests, guest.vmid: replace(guest, power=Power.STOPPED)}
    return replace(observed, guests=guests, tasks=(task, *observed.tasks))
