"""Plan only releases, after ``qlop release --all``.

The manifests stay, so the usual rules would take the released guests out of backup jobs, PVE HA,
firewall rules and load balancers.
"""

from qlop.model.verdict import Held, Hold
from qlop.rules.adoption import release
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.preconditions import in_flight
from qlop.rules.removal import waiting_for_deletion


def plan_releases(builder: PlanBuilder) -> bool:
    """Plan the ordered releases, and hold all else. Return False if the team has not left."""
    order = next((one for one in builder.orders.freezes if one.is_leaving), None)
    if order is None:
        return False
    may_write = all(one.is_leaving for one in builder.orders.freezes)
    for vmid, replica in sorted(builder.replicas.items()) if may_write else ():
        guest, want = builder.source.observed.guests[vmid], builder.wanted.get(replica)
        name = waiting_for_deletion.last_known_name(builder, guest, replica)
        if want is not None and builder.ownership.owned.get(replica) is guest:
            name = want.name
        if not builder.orders.suspensions and not in_flight.hold_predecessor(builder, name, vmid):
            release.plan_guest(builder, name, replica, guest)
    held = Held(
        reason=Hold.FROZEN,
        message=f"{order.by} has released all guests, so qlop changes nothing.",
        remedy="Uninstall qlop. To return instead, see Leave qlop in docs/recipes.md.",
    )
    known = sorted(builder.source.history.last_known.values(), key=lambda one: one.generation)
    vmids = {one.replica: one.vmid for one in known if one.vmid in builder.source.observed.guests}
    for name, want in builder.source.desired.guests.items():
        if name not in builder.verdicts:
            builder.set_verdict(name, vmids.get(want.replica), held)
    return True
