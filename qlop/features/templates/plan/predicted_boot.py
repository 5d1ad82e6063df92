"""Predict the report of a VM of a template, for plans that look ahead."""

from dataclasses import replace

from qlop.model.action.action import CleanIdentity, StartGuest
from qlop.model.features.templates import BootReport
from qlop.model.guest.purpose import Purpose, purpose_of
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlannedAction
from qlop.model.reading import Known


def with_boot(observed: Observed, planned: PlannedAction) -> Observed:
    """Return the cluster with a good report of a VM that is started or cleaned."""
    action, guest = planned.action, observed.guests.get(planned.action.vmid)
    if purpose_of(planned.service) is not Purpose.TEMPLATE or not isinstance(
        action, StartGuest | CleanIdentity
    ):
        return observed
    if guest is None or not isinstance(guest.config, Known):
        return observed
    addresses = guest.config.value.options.get("ipconfig0", "")
    report = BootReport(
        is_finished=True,
        is_cleaned=isinstance(action, CleanIdentity),
        machine_id=action.subject,
        has_test_key=True,
        addresses=() if isinstance(addresses, str) else tuple(addresses.values()),
        root_bytes=guest.config.value.disks["scsi0"].size_bytes or 0,
    )
    return replace(observed, boots={**observed.boots, action.vmid: Known(report)})
