"""Find the dump that a person has ordered on top of a restored guest."""

from datetime import timedelta
from typing import Final

from qlop.guests.ownership import ownership
from qlop.model.active_orders import in_force
from qlop.model.desired.features.dumps import DesiredDump
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.orders import Restore
from qlop.model.plan.plan import PlanInput

TRIED_FOR: Final = timedelta(days=1)
"""Later, people may have worked with the databases of the backup. The dump would delete that."""


def pending(source: PlanInput, dump: DesiredDump) -> Restore | None:
    """Return the order that waits for a dump of this server. It is revoked after the dump."""
    want = source.desired.guests.get(dump.guest)
    order = in_force(source.orders, source.now).restores.get(want.replica) if want else None
    return order if isinstance(order, Restore) and order.dump == dump.name else None


def is_ready(source: PlanInput, order: Restore) -> bool:
    """Return whether the restored guest runs, and its health checks have passed."""
    owners = ownership.identify(source.desired.cluster.name, source.observed, source.history)
    guest = owners.owned.get(order.replica)
    if guest is None or guest.power is not Power.RUNNING:
        return False
    health = source.observed.health.get(guest.vmid)
    return health is None or health.condition is Condition.HEALTHY


def too_late(source: PlanInput, order: Restore) -> str:
    """Return why qlop no longer restores the dump by itself, empty if it does."""
    if source.now - order.at < TRIED_FOR:
        return ""
    return (
        "The ordered dump was not restored within a day, and the databases may have newer data now."
        f" If you still need it, use `qlop restore-dump`. Then run `qlop revoke {order.id}`."
    )
