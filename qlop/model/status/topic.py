"""Name the topics by which people choose their notifications."""

from enum import Enum


class Topic(Enum):
    """What a notification is about, the most urgent first."""

    OUTAGES = "outages"
    APPROVALS = "approvals"
    BACKUPS = "backups"
    HOLDS = "holds"
    DAEMON = "daemon"
