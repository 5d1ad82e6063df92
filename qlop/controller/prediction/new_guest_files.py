"""Predict that a new VM has none of its files yet, and no HAProxy."""

from dataclasses import replace

from qlop.model.action.action import CloneGuest, CreateGuest
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import FileLocation
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Planned, PlannedAction
from qlop.model.reading import Absent


def after(observed: Observed, desired: Desired, planned: Planned) -> Observed:
    """Return the cluster in which the files of a guest that ``planned`` has made can be written."""
    action = planned.action
    if not isinstance(planned, PlannedAction) or not isinstance(action, CloneGuest | CreateGuest):
        return observed
    service, guest = desired.services.get(planned.service), observed.guests.get(action.vmid)
    if service is None or guest is None:
        return observed
    files = {
        FileLocation(vmid=guest.vmid, node=guest.node, path=file.path): Absent()
        for file in service.files
    }
    balancers = {guest.vmid: Absent()} if service.balancer else {}
    return replace(
        observed,
        guest_files={**observed.guest_files, **files},
        load_balancers={**observed.load_balancers, **balancers},
    )
