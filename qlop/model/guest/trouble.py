"""Name the reasons why a guest does not work."""

from enum import Enum


class Trouble(Enum):
    """Why a guest does not work."""

    CRASHED = "crashed"
    START_FAILED = "start-failed"
    AFTER_NODE = "after-node"
    AFTER_BACKUP = "after-backup"
    UNEXPLAINED = "unexplained"
    IO_ERROR = "io-error"
    HALTED = "halted"
    HUNG = "hung"
    STOPPED_IN_OUTAGE = "stopped-in-outage"
    ASLEEP = "asleep"
    PAUSED = "paused"
    HELD_BY_TASK = "held-by-task"
    UNHEALTHY = "unhealthy"


SUDDEN_STOPS = frozenset({Trouble.CRASHED, Trouble.ASLEEP, Trouble.PAUSED, Trouble.HALTED})
"""Only these form a series of crashes. A failed check may be the restart of an application."""
