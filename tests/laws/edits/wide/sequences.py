"""Draw, play and shorten sequences such as ``cluster ask ha; good db; shutdown db; start db``."""

from collections.abc import Collection
from dataclasses import dataclass
from random import Random

from tests.laws.edits.oracles import LawError
from tests.laws.edits.sequences import shortened
from tests.laws.edits.wide import steps
from tests.laws.edits.wide.cluster import ALL_NAMES, GRANTS, VARIANTS
from tests.laws.edits.wide.oracles import WATCHING
from tests.laws.edits.wide.site import Site
from tests.laws.edits.wide.steps import OF_HA, STEPS
from tests.laws.support import closed_loop

ORACLES = tuple(WATCHING)
_SHARES = {
    "stated": 0.5,
    "ask": 0.5,
    "depends": 0.5,
    "ha": 0.35,
    "no-disks": 0.15,
    "storages": 0.1,
}
_END = ("thaw & node-on", "backup", " & ".join(f"crash {name}" for name in ALL_NAMES))
"""Whichever state a sequence has left, each guest must then get its backup and its start."""


@dataclass
class Outcome:
    """A site after a sequence."""

    site: Site
    fault: LawError | None = None


def draw(random: Random) -> str:
    """Return a start with about seven steps. Related steps often follow each other."""
    words = [one for one in (*VARIANTS, *GRANTS) if random.random() < _SHARES.get(one, 0.25)]
    verbs = [one for one in STEPS if "ha" in words or one not in OF_HA]
    text, argument, likely = " ".join(["cluster", "adopted", *words]), "", ()
    for number in range(random.randint(5, 9)):
        follows = bool(likely) and random.random() < 0.65
        (verb,) = random.choices(verbs, [STEPS[one].weight for one in verbs])
        verb = random.choice(likely) if follows else verb
        step = STEPS[verb]
        own = argument if follows and argument in step.arguments else random.choice(step.arguments)
        text += " & " if number and random.random() < 0.15 else "; "
        if verb == "outage" and not follows:  # It matters most while qlop watches a change.
            text += f"good {own}; approve; "
        text += f"{verb} {own}".strip()
        if "approvals" in words and verb in {"good", "bad", "retire"} and random.random() < 0.6:
            text += "; approve"
        argument, likely = own or argument, step.then
    return text


def play(sequence: str, oracles: Collection[str] = ORACLES) -> Outcome:
    """Take the steps. Then a backup is due, and all guests crash."""
    start, *taken = (one.strip() for one in sequence.split(";"))
    site = Site(start, oracles)
    outcome = Outcome(site)

    async def story() -> None:
        try:
            await site.begin()
            for step in (*taken, *_END):
                await steps.take(site, step)
        except LawError as fault:
            outcome.fault = fault
            site.log_status()
        finally:
            await site.daemon.stop()

    closed_loop.run(story())
    return outcome


def shortest(sequence: str, fault: LawError, oracles: Collection[str] = ORACLES) -> str:
    """Return a sequence with the same fault, of which no step can be left out."""
    return shortened(sequence, fault, lambda text: play(text, oracles).fault)


def report(sequence: str, fault: LawError) -> str:
    """Return a fault with the command that replays it."""
    return f'{fault}\n  python -m tests.laws.edits --world cluster --replay "{sequence}"'
