"""Let a pause grow with each attempt."""

from datetime import timedelta


def grown[Pause: (float, timedelta)](
    pause: Pause, longest: Pause, times: int = 1, *, factor: float = 2
) -> Pause:
    """Return ``pause`` after it has grown ``times`` times, but at most ``longest``."""
    if pause:
        for _ in range(times):
            if pause >= longest / factor:  # Before the product, which could overflow.
                return longest
            pause *= factor
    return min(pause, longest)
