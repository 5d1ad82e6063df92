"""Decide whose guest this is, without the code of the planner."""

from qlop.model.history.folds.fold import fold
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from tests import builders as b
from tests.strategies.worlds import World


def is_ours(guest: ObservedGuest, world: World) -> bool:
    """Return whether a guest is ours, derived only from the observation and the journal."""
    if not isinstance(guest.config, Known):
        return False
    config = guest.config.value
    mark = config.mark
    if mark is None or mark.cluster != b.CLUSTER or mark.vmid != guest.vmid:
        return False
    if mark.hardware_id == config.hardware_id:
        return True
    made = fold(world.records).reservations.get((mark.service, mark.index))
    return (
        made is not None
        and made.made
        and not made.has_hardware_id
        and made.hardware_id == mark.hardware_id
    )
