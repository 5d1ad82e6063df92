"""Define a physical disk of a node."""

from dataclasses import dataclass


@dataclass(slots=True, kw_only=True)
class Disk:
    """An SSD. ``wear_percent`` is the used part of its life, as in the web interface."""

    health: str = "PASSED"
    wear_percent: int = 0
    replacements: int = 0
    """Each replacement has another serial number."""
