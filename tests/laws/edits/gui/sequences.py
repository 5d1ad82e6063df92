"""Draw, play and shorten sequences such as ``gui; gui db cores 3; git down; commit db cores 4``."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass
from functools import partial
from random import Random

from tests.laws.edits.adopted import WITH_AGENT, WITH_CLOUD_INIT
from tests.laws.edits.gui import options
from tests.laws.edits.gui.options import OPTIONS
from tests.laws.edits.gui.repository import WAIT_S
from tests.laws.edits.gui.site import NAMES, ORACLES, VARIANTS, Site
from tests.laws.edits.oracles import LawError
from tests.laws.edits.sequences import shortened
from tests.laws.support import closed_loop

_IN_GUEST = {
    "crash": "crash",
    "hang": "hang-app",
    "agent-stop": "agent hang",
    "agent-start": "agent answer",
}
_STEPS = {
    "gui {name} {setting}": 12,
    "commit {name} {setting}": 5,
    "wait": 7,
    "in-push gui {name} {setting}": 2,
    "in-push commit {name} {setting}": 2,
    "git down": 1,
    "git cut": 2,
    "git protected": 1,
    "git up": 2,
    "kill": 2,
    "keep {name}": 1,
    "approve {name}": 2,
    "reboot {name}": 1,
    "crash {name}": 1,
    "rollback db": 2,
    "hang {name}": 1,
    "note {name}": 1,
    "note {name}; crash {name}": 1,
    "forge {name}": 2,
    "lose-journal": 1,
    "gui {name} {setting}; wait; lose-journal": 1,
    "gui {name} {setting}; wait; approve {name}": 2,
    "gui {name} tags prod & gui {name} startup order=2": 1,
    f"gui {WITH_CLOUD_INIT} ipconfig0 ip=10.10.20.214/24,gw=10.10.20.1; wait": 2,
    f"agent-stop {WITH_AGENT}": 1,
    f"agent-stop {WITH_AGENT}; kill": 1,
    f"agent-start {WITH_AGENT}": 1,
    f"agent-stop {WITH_AGENT}; agent-start {WITH_AGENT}; kill": 1,
}
"""How often each step is drawn. Some accidents need several steps, which are drawn together."""


@dataclass
class Outcome:
    """A site after a sequence."""

    site: Site
    fault: LawError | None = None


def draw(random: Random) -> str:
    """Return about nine steps. Most are about one option, so that they collide."""
    words = [word for word in VARIANTS if random.random() < 0.25]
    text = " ".join(["gui", "adopted", *words])
    for number in range(random.randint(6, 12)):
        if not number or random.random() < 0.2:
            name = random.choice(NAMES)
            option = random.choice(options.of_guest(name))
        (step,) = random.choices([*_STEPS], [*_STEPS.values()])
        setting = f"{option} {random.choice([*OPTIONS[option][1]])}"
        text += " & " if number and random.random() < 0.2 else "; "
        text += step.format(name=name, setting=setting)
    return text


async def _during_push(site: Site, step: str) -> None:
    await _do(site, step)
    await asyncio.sleep(5)


async def _do(site: Site, step: str) -> None:
    match step.split():
        case ["in-push", *rest]:
            site.git.during_push.append(partial(_during_push, site, " ".join(rest)))
        case [verb, name] if verb in _IN_GUEST:
            site.in_guest(name, _IN_GUEST[verb])
        case ["lose-journal"]:
            await site.lose_journal()
        case ["wait"]:
            await site.run_for(WAIT_S + 30)
        case ["git", state]:
            site.git.state = state
        case ["kill"]:
            await site.daemon.stop()
        case ["keep", name]:
            await site.keep(name)
        case ["rollback", name]:
            await site.roll_back(name)
        case [verb, *arguments]:
            getattr(site, verb)(*arguments)


async def take(site: Site, steps: str) -> None:
    """Take steps. Half a minute passes after each one, but not at an ``&``."""
    for step in filter(None, (one.strip() for one in steps.split(";"))):
        site.log.append(step)
        for part in step.split(" & "):
            if site.absent.isdisjoint(part.split()):  # A shorter sequence may lack `adopted`.
                await _do(site, part)
        await site.run_for(30)
        site.log += [
            f"  {one.message} {one.remedy}" for name in site.names for one in site.problems(name)
        ]


def run(site: Site, story: Callable[[Site], Awaitable[None]]) -> None:
    """Let qlop create the guests, take a snapshot of the VM, and go on with ``story``."""

    async def whole() -> None:
        try:
            await site.begin()
            site.call("db", "POST", "snapshot", snapname="before")
            await site.run_for(30)
            await story(site)
        finally:
            await site.daemon.stop()

    closed_loop.run(whole())


def play(sequence: str, oracles: Collection[str] = ORACLES) -> Outcome:
    """Take the steps. Then git works again, and qlop gets the time for its commits."""
    start, _, steps = sequence.partition(";")

    async def story(site: Site) -> None:
        await take(site, steps)
        site.git.during_push.clear()
        await take(site, "git up; wait")
        site.check_end()

    outcome = Outcome(Site(start, oracles))
    try:
        run(outcome.site, story)
    except LawError as fault:
        outcome.fault = fault
    return outcome


def shortest(sequence: str, fault: LawError, oracles: Collection[str] = ORACLES) -> str:
    """Return a sequence with the same fault, of which no step can be left out."""
    return shortened(sequence, fault, lambda text: play(text, oracles).fault)


def report(sequence: str, fault: LawError) -> str:
    """Return a fault with the command that replays it."""
    return f'{fault}\n  python -m tests.laws.edits --world gui --replay "{sequence}"'
