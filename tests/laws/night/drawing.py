"""Describe the changes of one day, and draw them from a seed."""

from dataclasses import dataclass, replace
from enum import Enum
from random import Random

VMS = ("dc1", "dc2", "erp-app", "lis", "mail", "pacs")
IN_HA = "pacs"
"""Its power is in the hands of PVE HA, so qlop reboots it, but never stops it."""
WITHOUT_AGENT = ("billing", "pbx")
CONTAINERS = ("dns", "wiki", "helpdesk")
LONG_WINDOW_MIN = 20
SHORT_WINDOW_MIN = 2


class Consent(Enum):
    """What allows the interruption of a guest."""

    WINDOW = "the window of its manifest"
    POLICY = "its manifest, at any time"
    NOW = "an approval for now"
    FROM = "an approval from the opening of the window"
    IN_WINDOW = "an approval for the window"
    NOTHING = "nobody approves it"


class Obstacle(Enum):
    """What holds a guest. The value is the word by which qlop names it."""

    SUSPENSION = "suspended"
    LOCK = "locked"


@dataclass(frozen=True)
class Change:
    """A commit that needs the reboot of a guest, or with ``stops`` its shutdown."""

    guest: str
    consent: Consent = Consent.WINDOW
    stops: bool = False
    depends_on: str = ""
    has_check: bool = False
    start_s: int = 0
    """The application listens so long after each boot."""
    breaks: bool = False
    """The application fails with the new value."""
    obstacle: Obstacle | None = None
    free_at_min: int = 0
    """The obstacle ends so long after the window opens."""

    @property
    def is_locked_late(self) -> bool:
        """Return whether the lock comes after the approval. Other obstacles precede the commit."""
        return self.obstacle is Obstacle.LOCK and self.consent in {Consent.FROM, Consent.IN_WINDOW}


@dataclass(frozen=True)
class Day:
    """The changes of a day, each to its own service, and the night that follows."""

    changes: tuple[Change, ...]
    commits: int = 1
    window_min: int = LONG_WINDOW_MIN
    kill_after_s: int | None = None
    """qlop is killed so long after the first interruption in the window begins."""


def draw(random: Random) -> Day:
    """Return a day with three to six changes. Half of the days have one kind of consent."""
    names = random.sample([*VMS, *WITHOUT_AGENT, *CONTAINERS], random.randint(3, 6))
    consents = [Consent.WINDOW, Consent.WINDOW, *Consent]
    if random.random() < 0.5:
        consents = [random.choice(consents[:-1])]
    changes = [_change(random, name, random.choice(consents)) for name in names]

    if random.random() < 0.3 and changes[0].has_check:
        changes[0] = replace(changes[0], breaks=True, stops=False)
    for index in (1, 2):
        if random.random() < 0.3:
            changes[index] = _with_obstacle(random, changes[index])
    if random.random() < 0.7 and _may_depend(changes[-1], changes[0]):
        changes[-1] = replace(changes[-1], depends_on=changes[0].guest)

    return Day(
        changes=tuple(changes),
        commits=random.choice([1, 1, 2]),
        window_min=random.choice([LONG_WINDOW_MIN] * 4 + [SHORT_WINDOW_MIN]),
        kill_after_s=random.choice([None, None, None, 0, 10, 30, 60]),
    )


def _change(random: Random, name: str, consent: Consent) -> Change:
    change = Change(name, consent, stops=random.random() < 0.15 and name != IN_HA)
    if name in WITHOUT_AGENT or random.random() < 0.4:
        return change
    return replace(change, has_check=True, start_s=random.choice([0, 40]))


def _may_depend(change: Change, other: Change) -> bool:
    """A guest waits for the one that it needs, so both must have the same time."""
    return change.consent is other.consent and not other.stops


def _with_obstacle(random: Random, change: Change) -> Change:
    """Let it end inside the long window, after it, or when an approval is over an hour old."""
    late_min = 65 if change.consent in {Consent.NOW, Consent.FROM} else LONG_WINDOW_MIN + 2
    obstacle = random.choice([*Obstacle])
    return replace(change, obstacle=obstacle, free_at_min=random.choice([1, 12, late_min]))
