"""Read the option ``startup`` of a guest."""

from qlop.model.observed.state import GuestConfig


def startup_value(config: GuestConfig, key: str, default: float) -> float:
    """Return one of its numbers: ``order``, ``up`` or ``down``."""
    startup = config.options.get("startup", "")
    value = "" if isinstance(startup, str) else startup.get(key, "")
    return float(value) if value.isdecimal() else default
