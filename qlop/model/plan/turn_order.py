"""Say in which order guests get their turn for an interruption, and how long the turns may take."""

from collections.abc import Iterable
from datetime import timedelta

from qlop.model.desired.state import Desired
from qlop.model.ids import GuestName, ServiceName
from qlop.model.plan.plan import PlanInput

USUAL_TURN = timedelta(minutes=3)
"""A shutdown, a boot and the first checks of a guest that has had no turn yet."""
_SHORTEST_TURN = timedelta(minutes=1)
"""The last turn may have needed no boot."""


def in_order(desired: Desired, names: Iterable[GuestName]) -> list[GuestName]:
    """Return guests in the order of their turns: by name, but after the services that they need."""

    def place(name: GuestName) -> tuple[int, str, int]:
        want = desired.guests.get(name)
        if want is None:
            return 0, name, 0
        return len(_needed(desired, want.service)), want.service, want.index

    return sorted(names, key=place)


def at_once(desired: Desired) -> int:
    """Return how many services may have a turn at the same time."""
    return desired.cluster.policy.budget.cluster or 1


def probable_time(inputs: PlanInput, name: GuestName) -> timedelta:
    """Return how long the turn of a guest probably takes, until the next one may begin."""
    last = inputs.history.turns.get(name)
    if last is None or last.ended_at is None or not last.is_back:
        return USUAL_TURN
    return max(last.ended_at - last.began_at, _SHORTEST_TURN)


def probable_ends(inputs: PlanInput, names: Iterable[GuestName]) -> dict[GuestName, timedelta]:
    """Return how long after the begin of the first turn each guest is probably back, in order."""
    free_after = [timedelta()] * at_once(inputs.desired)
    ends = {}
    for name in in_order(inputs.desired, names):
        lane = free_after.index(min(free_after))
        free_after[lane] += probable_time(inputs, name)
        ends[name] = free_after[lane]
    return ends


def _needed(desired: Desired, service: ServiceName) -> set[ServiceName]:
    """Return the services that a service needs, also through others."""
    needed: set[ServiceName] = set()
    unread = [service]
    while unread:
        new = desired.services[unread.pop()].depends_on - needed
        needed |= new
        unread += new
    return needed
