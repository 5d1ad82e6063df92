"""Describe the state of a node's disks, ZFS pools and memory."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class PoolErrors:
    """The errors of a ZFS pool. Its health stays ``ONLINE`` in spite of them."""

    health: str
    data_errors: int
    """ZFS had no good copy of these blocks."""
    devices: tuple[str, ...]
    """The devices that have failed, or have had errors since the last import or ``zpool clear``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PhysicalDisk:
    """A disk of a node. Its ``path`` may change at each boot."""

    path: str
    serial: str
    """Empty if it is unknown."""
    model: str
    verdict: str
    """What SMART says, empty if PVE could not ask."""
    life_left_percent: int | None
    """Only SSDs report it."""
    should_have_smart: bool
    """False for USB disks, and for unused ones, such as the virtual media of a server."""

    @property
    def is_failing(self) -> bool:
        """Return whether SMART predicts a failure. SAS disks have many texts for that."""
        return self.verdict not in {"", "PASSED", "OK"}


@dataclass(frozen=True, slots=True, kw_only=True)
class MemorySample:
    """The memory of a node in one minute. ``used_bytes`` includes ZFS's cache."""

    used_bytes: int
    cache_bytes: int
