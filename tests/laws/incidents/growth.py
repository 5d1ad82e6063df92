"""Find the collections of a running daemon that grow from day to day."""

import gc
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from itertools import pairwise

_TASKS = "the list of PVE, which has the newest tasks of each node"
BOUNDED = {
    "TaskMemory.known": _TASKS,
    "TaskMemory.tasks": _TASKS,
    "IncidentLog._tasks": _TASKS,
    "SiteWatch._tasks": _TASKS,
    "Memory.lost_agents": "identities.RESTORED_WITHIN",
    "ServiceUptime.days": "service_uptime.DAYS_KEPT",
    "WatchedDay.not_up": "service_uptime.DAYS_KEPT",
    "Parts.entries": "not in the daemon: the test keeps each message that it has received",
}
"""These record the past, up to the given limit."""
DAYS_MIN = 4
"""A shorter series may grow by chance."""


def collections() -> Iterator[tuple[str, object]]:
    """Yield each collection in an object of qlop, with the names of its class and its field."""
    gc.collect()
    for owner in gc.get_objects():
        kind = type(owner)
        if not str(kind.__module__).startswith("qlop."):
            continue
        for name in (*getattr(kind, "__slots__", ()), *getattr(owner, "__dict__", ())):
            value = getattr(owner, name, None)
            if isinstance(value, dict | list | set | frozenset | tuple | deque):
                yield f"{kind.__name__}.{name}", value


def sizes() -> Counter[str]:
    """Return the number of entries in each field, for all objects of its class together."""
    found: Counter[str] = Counter()
    for name, value in collections():
        found[name] += len(value)
    return found


def mistakes(days: Sequence[Counter[str]]) -> Iterator[str]:
    """Yield each collection that has grown on every day."""
    if len(days) < DAYS_MIN:
        return
    for name in sorted(days[-1].keys() - BOUNDED.keys()):
        series = [day[name] for day in days]
        if all(earlier < later for earlier, later in pairwise(series)):
            yield f"growing collection: {name} {series}"
