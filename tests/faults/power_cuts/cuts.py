"""Describe a power cut and what happens around it, and choose some at random."""

import random
from dataclasses import dataclass

from tests.faults.power_cuts.site import NODES, SERVICES

EVENTS = ("drain", "rollout", "bad-rollout", "swap", "full", "kill", "protect", "unprotect")


@dataclass(frozen=True, slots=True)
class Cut:
    """A node loses its power. It is a name, or the service whose first guest is on it."""

    node: str
    down_s: int
    before: tuple[tuple[str, int], ...] = ()
    """Events, each with the seconds until the next one, or until the cut."""
    meanwhile: str = ""
    """An event in the middle of the outage."""
    next_after_s: int | None = None
    """The next cut comes so soon after the node's return. None: when all is mended."""


def chosen(seed: int, count: int) -> list[Cut]:
    """Return random cuts. Most come while an event is still at work."""
    chance = random.Random(seed)
    return [_cut(chance) for _ in range(count)]


def _cut(chance: random.Random) -> Cut:
    events = [_event(chance) for _ in range(chance.choice((0, 1, 1, 1, 2, 2)))]
    return Cut(
        node=chance.choice((*SERVICES, "db", "db", *NODES)),
        down_s=chance.randint(*chance.choice(((20, 60), (60, 130), (130, 400), (300, 700)))),
        before=tuple((event, _pause(chance, event)) for event in events or ["wait"]),
        meanwhile=chance.choice(("", "", "", "kill", _event(chance))),
        next_after_s=chance.randint(10, 240) if chance.random() < 0.15 else None,
    )


def _event(chance: random.Random) -> str:
    event = chance.choice(EVENTS)
    if event in {"drain", "full"}:
        return f"{event} {chance.choice((*NODES, 'db') if event == 'drain' else NODES)}"
    return f"{event} {chance.choice(SERVICES)}" if event.endswith("protect") else event


def _pause(chance: random.Random, event: str) -> int:
    longest = 600 if event.startswith("full") else chance.choice((15, 60, 120, 300))
    return chance.randint(0, longest)
