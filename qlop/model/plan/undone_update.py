"""Find an update that a guest has got in its last window, and no longer has."""

from datetime import datetime

from qlop.model.desired.state import DesiredGuest
from qlop.model.features.software import UPDATE_TIMEOUT
from qlop.model.guest.guest_run import GuestRun
from qlop.model.history.installation import Installation
from qlop.model.plan.plan import PlanInput
from qlop.model.times.windows import spans_around


def lacked_by(
    inputs: PlanInput, want: DesiredGuest, last_update: GuestRun | None
) -> Installation | None:
    """Return the last installation in the journal, if the guest has another ``last_update``."""
    installation = inputs.history.installations.get(want.replica)
    if installation is None or (last_update and last_update.id == installation.run_id):
        return None
    return installation


def in_last_window(
    inputs: PlanInput, want: DesiredGuest, last_update: GuestRun | None
) -> Installation | None:
    """Do the same for an installation since the last opening of a window for updates."""
    installation = lacked_by(inputs, want, last_update)
    opened_at = _last_opening(inputs, want) if installation else None
    if installation is None or opened_at is None:
        return None
    # A time far in the future is from a wrong clock, and must not stop all later updates.
    return installation if opened_at <= installation.at < inputs.now + UPDATE_TIMEOUT else None


def _last_opening(inputs: PlanInput, want: DesiredGuest) -> datetime | None:
    updates = inputs.desired.services[want.service].os_updates
    if updates is None:
        return None
    openings = []
    for window in updates.windows:
        last, _ = spans_around(window, inputs.desired.cluster.policy.blackouts, inputs.cluster_now)
        if last is not None:
            openings.append(last[0] - inputs.cluster_ahead)
    return max(openings, default=None)
