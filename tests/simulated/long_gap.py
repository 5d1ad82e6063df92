"""Let months pass in pvesim, without the cost of each backup and replication in them."""

from pvesim.core.engine import World


def shorten(world: World, *, hours: int, busy_hours: int) -> None:
    """Let PVE work only in the last ``busy_hours`` of a gap that begins now."""
    idle_s = max(0, hours - busy_hours) * 3600
    events = world._events  # noqa: SLF001
    events[:] = [(at + idle_s, *rest) for at, *rest in events]
