"""Define whether a backup was verified."""

from enum import Enum


class Verification(Enum):
    """Whether a backup was verified."""

    GOOD = "good"
    FAILED = "failed"
    PENDING = "pending"
    """The storage has not verified this backup yet."""
    NOT_OFFERED = "not-offered"
    """The storage does not verify backups."""
