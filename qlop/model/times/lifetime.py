"""Say how long the journal keeps a record. Each kind of record has a ``lifetime``."""

from enum import Enum, auto


class Lifetime(Enum):
    """What keeps an old record. ``journal.compact`` deletes the others."""

    RECENT = auto()
    """Nothing: it is deleted when it is old."""
    IN_HISTORY = auto()
    """The history contains this very record."""
    ONLY_IN_HISTORY = auto()
    """The same, and otherwise it is deleted however new it is."""
    WITH_ATTEMPT = auto()
    """The history depends on its attempt of an action."""
    UNTIL_SEEN_AGAIN = auto()
    """It is the newest record about one of its guests."""
    WITH_COMMIT = auto()
    """Its commit, or an earlier one, is in force or not complete."""
    FOR_EVER = auto()
    """It is the result of a test or trial. Reports are made from all of them."""
