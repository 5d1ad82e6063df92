"""Predict that a VM with qlop's CD runs its user data, and switches itself off."""

from dataclasses import replace
from datetime import datetime

from qlop.guests.creation.first_boot import START_TASK
from qlop.guests.ownership.first_boot_mark import cd_slot
from qlop.model.action.action import StartGuest
from qlop.model.guest.build_mark import template_of
from qlop.model.guest.guest import Power
from qlop.model.ids import Upid
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.plan.plan import Plan, Planned
from qlop.model.reading import Known
from qlop.model.verdict import Hold, held_in


def ended_first_boots(observed: Observed, plan: Plan) -> Observed:
    """Return the cluster after the first boots for which a plan waits."""
    stopped = {
        guest.vmid: replace(guest, power=Power.STOPPED)
        for one in plan.verdicts.values()
        if (held := held_in(one.verdict)) is not None and held.reason is Hold.VERIFYING
        if one.vmid and (guest := observed.guests.get(one.vmid)) and _has_cd(guest)
    }
    return replace(observed, guests={**observed.guests, **stopped}) if stopped else observed


def _has_cd(guest: ObservedGuest) -> bool:
    config = guest.config.value if isinstance(guest.config, Known) else None
    return config is not None and bool(cd_slot(config)) and not template_of(config.mark)


def after_first_boots(observed: Observed, planned: Planned, at: datetime) -> Observed:
    """Return the cluster after such a start. ``at`` is by the cluster's clock."""
    action = planned.action
    guest = observed.guests.get(action.vmid) if isinstance(action, StartGuest) else None
    if guest is None or not _has_cd(guest):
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
