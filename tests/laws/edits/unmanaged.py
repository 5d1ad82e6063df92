"""Edit the manifest of a guest that qlop does not manage at the moment.

Such a sequence begins with a start and a state: ``imported-vm not-adopted; set memory 3GiB``.
"""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random

from pvesim.accidents import commands
from qlop.model.outcomes.key_outcome import TakesEffect
from tests.laws.edits import drawing, manifests, steps
from tests.laws.edits.cluster import FIRST, NODE, TO_IMPORT
from tests.laws.edits.oracles import LawError
from tests.laws.edits.sequences import Outcome
from tests.laws.edits.site import Site, first_manifest
from tests.laws.support import closed_loop

_COMMITS = 4


async def _not_adopted(site: Site) -> None:
    await site.settle()


async def _released(site: Site) -> None:
    await site.begin()
    site.order("release web 10m")
    await site.settle()


async def _missing(site: Site) -> None:
    await site.begin()
    steps.in_pve(site, f"guest {FIRST} crash")
    commands.do(site.cluster, f"guest {FIRST} destroy", site.cluster.now)
    assert FIRST not in site.scene.world.guests


async def _other_identity(site: Site) -> None:
    """Give the guest other hardware than its owner mark names."""
    await site.begin()
    config = site.scene.world.guests[FIRST].config
    if _tool(site) == "qm":
        change = "--smbios1 uuid=0b5e7a52-6f0c-4c5e-9d55-0123456789ab"
    else:
        cards = (card for card in config if card.startswith("net"))
        change = " ".join(f"--{card} name=eth{card[3:]},bridge=vmbr0" for card in cards)
    steps.in_pve(site, f"root {NODE} {_tool(site)} set {FIRST} {change}")
    steps.in_pve(site, f"guest {FIRST} crash")


def _tool(site: Site) -> str:
    return "qm" if site.spec["type"] == "vm" else "pct"


STATES: dict[str, Callable[[Site], Awaitable[None]]] = {
    "not-adopted": _not_adopted,
    "released": _released,
    "missing": _missing,
    "other-identity": _other_identity,
}


def draw(random: Random, state: str) -> str:
    """Return a start in this state, and some commits."""
    name = random.choice([*TO_IMPORT])
    author = drawing.Author(random, first_manifest(name))
    return "; ".join([f"{name} {state}", *(author.commit() for _ in range(_COMMITS))])


def play(sequence: str) -> Outcome:
    """Plan and commit each edit. Each key must wait, and qlop must change nothing in PVE."""
    start, *commits = (part.strip() for part in sequence.split(";"))
    name, state = start.split()
    site = Site(name, oracles=())
    outcome = Outcome(site)

    async def story() -> None:
        try:
            await STATES[state](site)
            await asyncio.sleep(11)  # PVE's list of guests is ten seconds late.
            await site.settle()
            for commit in commits:
                await _commit(site, commit)
        except LawError as fault:
            outcome.fault = fault
        finally:
            await site.daemon.stop()

    closed_loop.run(story())
    return outcome


async def _commit(site: Site, commit: str) -> None:
    guests = site.guests
    edited = manifests.loaded(manifests.edited(site.spec, commit)).desired
    for key in (await site.daemon.preview(edited)).outcomes:
        site.reached[key.outcome.value] += 1
        if key.outcome in {TakesEffect.NOW, TakesEffect.WAITS_FOR_BOOT}:
            raise LawError("unmanaged", f"{key.key} is said to take effect: {key.outcome.value}")

    await steps.take(site, commit)
    if site.guests != guests:
        raise LawError("unmanaged", "qlop has changed a guest that it does not manage")
