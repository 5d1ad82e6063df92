"""What people and accidents do to a site. A step is a line of text, such as ``crash 1``.

A new step needs a function and a row in ``STEPS``. Commits are in ``manifests.edited``.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import combinations
from typing import NamedTuple

from pvesim.accidents import commands
from pvesim.core.state import Guest, Kind
from pvesim.messages import ScriptError
from tests.laws.edits import manifests, remedies
from tests.laws.edits.cluster import NODE, moved
from tests.laws.edits.site import Site
from tests.simulated import long_gap


def _replica(site: Site, number: str):
    return site.subjects[int(number or 0) % len(site.subjects)]


def _guest(site: Site, number: str = "") -> Guest | None:
    return site.scene.world.guests.get(_replica(site, number).vmid)


def in_pve(site: Site, command: str) -> None:
    with site.person(), suppress(ScriptError):
        commands.do(site.cluster, command, site.cluster.now)


async def _revive(site: Site) -> None:
    """Start a killed qlop, because a person reads its status."""
    while not site.daemon.is_alive:
        await site.settle()


async def revert(site: Site, _: str) -> None:
    if len(site.commits) > 1:
        site.set_commits(*site.commits[:-1])
    for old, new in combinations((one for _, one in sorted(site.guests.items())), 2):
        if old.index == new.index and old.process is None:
            site.handed_over.add(old.index)


async def approve(site: Site, number: str) -> None:
    """Approve all requests, or only the one with this number."""
    await _revive(site)
    site.answer(approves=True, only=int(number) if number else None)


async def refuse(site: Site, _: str) -> None:
    await _revive(site)
    site.answer(approves=False)


async def remedy(site: Site, _: str) -> None:
    """Do what a hold advises. An edit amends the last commit."""
    await _revive(site)
    await remedies.follow(site)


async def restart(site: Site, number: str) -> None:
    await _revive(site)
    if (guest := _guest(site, number)) and guest.is_running:
        site.order(f"restart {_replica(site, number).name} 10m")
        site.scene.restarts.add(guest.vmid)
        site.scene.before_restart[guest.vmid] = guest.run.pid


async def crash(site: Site, number: str) -> None:
    if (guest := _guest(site, number)) and guest.is_running:
        in_pve(site, f"guest {guest.vmid} crash")
        if site.spec.get("power") != "stopped":
            site.scene.crashed.add(guest.vmid)
        await asyncio.sleep(11)  # PVE's list of guests is ten seconds late.


async def by_hand(site: Site, change: str) -> None:
    """Set ``option=value`` or ``option.property=value`` of the first replica in PVE."""
    fact, _, value = change.partition("=")
    option, _, name = fact.partition(".")
    guest = _guest(site)
    if guest is None or (name and option not in guest.config):
        return
    if name:
        parts = guest.pending.get(option, guest.config[option]).split(",")
        kept = [one for one in parts if not one.startswith(f"{name}=")]
        value = ",".join([*kept, f"{name}={value}"])
    tool = "qm" if guest.kind is Kind.QEMU else "pct"
    in_pve(site, f"root {NODE} {tool} set {guest.vmid} --{option} '{value}'")


async def lose_journal(site: Site, _: str) -> None:
    """The orders stay. Only the journal knew which were used, also in vain."""
    await site.daemon.stop()
    site.daemon.journal.clear()
    site.scene.has_lost_journal = True
    for approval in site.scene.approvals:
        approval.used.clear()
    running = {(vmid, guest.process) for vmid, guest in site.guests.items()}
    site.scene.restarts |= {vmid for vmid, _ in running & site.scene.before_restart.items()}


async def kill(site: Site, records: str) -> None:
    """Kill qlop after so many more records. It starts again after the following step."""
    site.daemon.records_left = int(records)


async def fail(site: Site, route: str) -> None:
    """Let PVE refuse each change with this route from now on."""
    for method in ("PUT", "POST"):
        in_pve(site, f"fault 5xx route='{method} {route}' status=500 text=refused times=all")


async def drop(site: Site, route: str) -> None:
    """Let no such change reach PVE from now on."""
    in_pve(site, f"fault refuse route='PUT {route}' times=all")


async def needs(site: Site, option: str) -> None:
    """Let the application of the first replica fail without this option, so that a change is rolled back."""
    if guest := _guest(site):
        in_pve(site, f"guest {guest.vmid} app needs {option}")


async def wait(_site: Site, _: str) -> None:
    await asyncio.sleep(3600)


async def off(site: Site, hours: str) -> None:
    """Accept a risk, and stop qlop for so many hours."""
    site.accept_risk()
    await site.daemon.stop()
    long_gap.shorten(site.scene.world, hours=int(hours), busy_hours=1)
    await asyncio.sleep(int(hours) * 3600)


class Step(NamedTuple):
    """A kind of step, how often it is drawn, and the arguments to draw from."""

    do: Callable[[Site, str], Awaitable[None]]
    weight: int
    arguments: tuple[str, ...] = ("",)


_BY_HAND = (
    "cores=6 memory=2560 cpuunits=150 onboot=1 tags=hand nameserver=10.9.9.9 net0.tag=99"
    " net1.rate=120 scsi1.cache=writethrough keyboard=it mp1.backup=0 tty=5 delete=net2 delete=mp1"
)
STEPS = {
    "revert": Step(revert, 13),
    "approve": Step(approve, 12, ("", "", "0", "1")),
    "refuse": Step(refuse, 4),
    "remedy": Step(remedy, 5),
    "restart": Step(restart, 3, ("", "1")),
    "crash": Step(crash, 7, ("", "1")),
    "by-hand": Step(by_hand, 5, tuple(_BY_HAND.split())),
    "lose-journal": Step(lose_journal, 3),
    "kill": Step(kill, 5, (*"122334456789", "12", "16", "20")),
    "wait": Step(wait, 2),
    "off": Step(off, 2, ("1", "9", "30", "30", "200", "1000", "9600")),
    "fail": Step(fail, 0),
    "drop": Step(drop, 0),
    "needs": Step(needs, 0),
}


async def take(site: Site, step: str) -> None:
    """Take a step, and let qlop work."""
    step = moved(step, site.name)
    verb, _, argument = step.partition(" ")
    site.log.append(step)
    if verb not in manifests.EDITS:
        await STEPS[verb].do(site, argument)
    elif not site.set_commits(*site.commits, manifests.edited(site.spec, step)):
        verb = "invalid commit"
    site.reached[verb] += 1
    await site.settle()
