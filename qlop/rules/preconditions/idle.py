"""Find the guests that can get care: a backup, healing, or an ordered restart.

Care goes on by default. It waits only for an action on the guest, and for the holds in ``STOPS_CARE``.
"""

from collections.abc import Collection

from qlop.model.desired.state import DesiredGuest
from qlop.model.hold_table import STOPS_ROUTINE_CARE
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.preconditions import availability


def idle_guest(
    builder: PlanBuilder, want: DesiredGuest, stops: Collection[Hold] = STOPS_ROUTINE_CARE
) -> ObservedGuest | None:
    """Return the guest in use if the plan has no action for it, and none of these holds."""
    guest = builder.ownership.owned.get(want.replica)
    if guest is None or want.name in builder.actions or want.replica in builder.in_flight:
        return None
    if want.name in builder.unplanned:
        return None
    held = held_in(builder.verdicts[want.name].verdict)
    if held is not None and (
        held.reason in stops
        or guest.template
        or needs_hardware_id(config_of(guest))
        or builder.renames.current(mark_of(guest)) != mark_of(guest)
        or guest.vmid in builder.orders.releases
        or availability.why_unavailable(builder, want.name, guest) is not None
    ):
        return None
    return guest
