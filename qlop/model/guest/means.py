"""Name what is left of a guest whose node has died."""

from enum import Enum


class Means(Enum):
    """From what a guest of a dead node comes back. Orders store these names."""

    SHARED = "shared-storage"
    REPLICA = "replica"
    BACKUP = "backup"
    MANIFEST = "manifest"
    UNKNOWN = "unknown"
    """The journal lacks its disks. It starts if they turn out to be on shared storage."""
