"""What people and accidents do to the cluster. A step is a line of text, such as ``crash db``.

A step that is impossible at its time does nothing, so each part of a sequence can be played.
"""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import NamedTuple

from pvesim.accidents.colleague import ROOT, path_of
from pvesim.ha.requests import is_managed
from qlop.cycle.command_rules import managed_guest, snapshotting
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Head
from qlop.model.orders.timed_snapshot import AtEnd
from qlop.model.status.guest_names import Named
from tests.laws.edits import manifests
from tests.laws.edits.adopted import WITH_AGENT
from tests.laws.edits.cluster import POOLS
from tests.laws.edits.oracles import LawError
from tests.laws.edits.wide.cluster import ADOPTED, ALL_NAMES, ALL_VMS, NODES, VMS
from tests.laws.edits.wide.oracles import SNAPSHOT_KEPT_S, owed
from tests.laws.edits.wide.site import PERSON, Site
from tests.laws.edits.wide.truth import Cause, Stop
from tests.virtual_time import VirtualClock, now_s

Do = Callable[[Site, str], Awaitable[None]]


def _commit(site: Site, name: str, edit: str) -> None:
    services = site.truth.services
    site.commit(services | {name: manifests.edited(services[name], edit)})


def _committing(edit: str) -> Do:
    async def do(site: Site, name: str) -> None:
        _commit(site, name, edit)

    return do


async def good(site: Site, name: str) -> None:
    """Commit more memory, for which a VM is rebooted and watched. This also ends ``bad``."""
    memory = int(site.truth.declared(name, "memory").removesuffix("GiB"))
    _commit(site, name, f"set memory {memory + 1}GiB & set cpu.cores 2")


async def keep(site: Site, words: str) -> None:
    """Commit a retention. A shorter one needs an approval, unless no backup exists yet."""
    name, number = words.split()
    _commit(site, name, f"set backup.keep.last {number}")
    if int(number) > site.truth.keep[name] or not site.truth.backups(name):
        _accept_retention(site, name)
    await site.run_for(1)  # A commit that qlop has never read promises nothing.


async def trip(site: Site, _: str) -> None:
    """Retire more guests than the fuse allows."""
    for name in ("app", "files"):
        _commit(site, name, "set power stopped")


def _accept_retention(site: Site, *names: str) -> None:
    for name in names:
        site.truth.keep[name] = site.truth.declared(name, "backup.keep.last")


async def approve(site: Site, _: str) -> None:
    """Approve all requests."""
    await site.run_for(1)
    truth, plan = site.truth, site.daemon.last.plan
    for request in plan.awaiting_approval if plan else ():
        name, kind = request.action.subject, type(request.action).__name__
        site.log.append(f"  approved: {name} {kind}: {request.reason}")
        site.reached[f"approved {kind}"] += 1
        site.order(f"approve {name} 1h")
        truth.approved.add(name)
        truth.interruptions.ordered(name)
        truth.notes.approved(name)
        if "roll" in kind.lower():
            truth.may_roll_back.add(name)
        if name not in truth.vmids:
            _accept_retention(site, *(one for one in truth.keep if one in name))
        elif truth.must_stay_off(name):
            truth.stops[name].cause = Cause.UNCLEAR


async def confirm(site: Site, _: str) -> None:
    """Acknowledge the fuses. One of them may ask whether qlop's older state is right."""
    await site.run_for(1)
    truth, plan = site.truth, site.daemon.last.plan
    if plan and plan.fuses:
        site.order("acknowledge fuse 1h")
        site.reached["confirmed"] += 1
        if truth.went_back:
            _accept_retention(site, *truth.keep)
        truth.went_back, truth.left_traces = False, frozenset()


async def freeze(site: Site, _: str) -> None:
    if not site.truth.is_frozen:
        site.order("freeze all 1d")
        await site.run_for(1)
        site.truth.is_frozen = True


async def thaw(site: Site, _: str) -> None:
    if site.truth.is_frozen:
        await site.run_for(1)
        site.order("thaw all 1m")
        site.truth.is_frozen = False


def _in_guest(command: str) -> Do:
    async def do(site: Site, name: str) -> None:
        if site.truth.runs(name):
            site.in_guest(name, command)

    return do


async def outage(site: Site, name: str) -> None:
    """Let users write data for a minute. Then a server that qlop does not know fails them."""
    await site.run_for(60)
    await _in_guest("app wrong")(site, name)


def _save_notes(site: Site, name: str, notes: str) -> None:
    guest = site.truth.guest(name)
    site.in_gui(f"PUT {path_of(guest)}/config", description=notes)
    site.daemon.notice(guest.vmid)


async def note(site: Site, name: str) -> None:
    _save_notes(site, name, site.truth.notes.with_text(name))


async def forge(site: Site, name: str) -> None:
    _save_notes(site, name, site.truth.notes.with_forged_value(name))


async def crash(site: Site, name: str) -> None:
    if name not in site.truth.stops:
        _announce(site, name, Cause.CRASH)
        site.in_guest(name, "crash")
        site.truth.failing.add(name)


def _announce(site: Site, name: str, cause: Cause, user: str = PERSON) -> None:
    site.truth.stops[name] = Stop(cause, site.truth.guest(name).run, is_by_root=user == ROOT)


async def _await_stops(site: Site, within_s: int = 45) -> None:
    """Wait until the announced stops have happened. Forget those that fail or are cancelled."""
    stops = site.truth.stops
    for pause_s in (0.5, *[15] * (within_s // 15)):
        if any(one.since is None for one in stops.values()):
            await site.run_for(pause_s)
    for name in [name for name, one in stops.items() if one.since is None]:
        del stops[name]


def _press(site: Site, name: str, button: str, user: str = PERSON) -> bool:
    return site.in_gui(f"POST {path_of(site.truth.guest(name))}/status/{button}", user)


def _stopping(button: str) -> Do:
    async def do(site: Site, name: str) -> None:
        if site.truth.runs(name) and _press(site, name, button):
            _announce(site, name, Cause.PERSON)
            await _await_stops(site, 105)

    return do


async def slow_shutdown(site: Site, name: str) -> None:
    """Shut a guest down that goes off half a minute after the timeout of the task."""
    site.in_guest(name, "slow-shutdown 90")
    await _stopping("shutdown")(site, name)
    site.in_guest(name, "slow-shutdown 0")


async def start(site: Site, name: str) -> None:
    truth = site.truth
    button = "resume" if truth.guest(name).is_running else "start"
    if not truth.runs(name) and _press(site, name, button):
        truth.stops[name].cause = Cause.UNCLEAR
        await site.run_for(1)


async def ha_state(site: Site, state: str) -> None:
    """Set the state of the guest with ``survive`` under Datacenter > HA."""
    vmid = site.truth.vmids["app"]
    if site.truth.runs("app") and is_managed(site.world, vmid):
        site.in_gui(f"PUT /cluster/ha/resources/vm:{vmid} state={state}")
        _announce(site, "app", Cause.PERSON)
        await _await_stops(site)


async def disarm(site: Site, _: str) -> None:
    site.in_gui("POST /cluster/ha/status/disarm-ha resource-mode=ignore")


async def arm(site: Site, _: str) -> None:
    site.in_gui("POST /cluster/ha/status/arm-ha")


def _on(site: Site, node: str) -> list[str]:
    return [name for name in site.truth.vmids if site.truth.guest(name).node == node]


async def bulk_shutdown(site: Site, node: str) -> None:
    """Use Bulk Shutdown as root. The dialog names each guest, also those of PVE HA."""
    if names := [*filter(site.truth.runs, _on(site, node))]:
        vmids = ",".join(str(site.truth.vmids[name]) for name in names)
        site.in_gui(f"POST /nodes/{node}/stopall vms={vmids}", ROOT)
        for name in names:
            _announce(site, name, Cause.PERSON, ROOT)
        await _await_stops(site)


def _all_are_up(site: Site) -> bool:
    """Return whether the cluster would keep its quorum without one more node."""
    return all(one.up for one in site.world.nodes.values())


async def node_off(site: Site, node: str) -> None:
    """Cut the power. An earlier stop by root then looks like a preparation for that."""
    if not _all_are_up(site):
        return
    for name in _on(site, node):
        if site.truth.runs(name):
            _announce(site, name, Cause.NODE)
            continue
        stop = site.truth.stops[name]
        if stop.cause is Cause.PERSON and (stop.is_by_root or site.truth.guest(name).is_running):
            stop.cause = Cause.UNCLEAR
    site.accident(f"node {node} down")


async def node_on(site: Site, _: str) -> None:
    if not _all_are_up(site):
        await site.run_for(30)
        for node in NODES:
            site.accident(f"node {node} up")


async def node_reboot(site: Site, node: str) -> None:
    """Reboot a node, whose ``pve-guests.service`` stops the guests first."""
    if _all_are_up(site):
        for name in filter(site.truth.runs, _on(site, node)):
            _announce(site, name, Cause.NODE)
        for name in _on(site, node):
            if site.truth.guest(name).is_running and not site.truth.runs(name):
                site.truth.stops[name].cause = Cause.UNCLEAR  # No pause outlasts its node.
        site.in_gui(f"POST /nodes/{node}/stopall", ROOT)
        await site.run_for(15)
        await node_off(site, node)
        await node_on(site, "")


async def ups(site: Site, node: str) -> None:
    """Run a UPS script: root shuts each guest down, and then the node."""
    if _all_are_up(site):
        for name in filter(site.truth.runs, _on(site, node)):
            if _press(site, name, "shutdown", ROOT):
                _announce(site, name, Cause.NODE)
        await _await_stops(site)
        await site.run_for(15)
        await node_off(site, node)


async def restart(site: Site, _: str) -> None:
    """Kill qlop and start it again, which is no reason for a question."""
    await site.run_for(1)
    is_calm = not site.daemon.last.status.fuses and not site.truth.went_back
    await site.daemon.stop()
    await site.run_for(1)
    retired = sum(site.truth.declared(name, "power") == "stopped" for name in site.truth.vmids)
    if is_calm and retired < 2 and site.daemon.last.status.fuses:
        raise LawError("progress", "a restart of qlop has tripped a fuse")


async def go_back(site: Site, steps: str) -> None:
    """Restore qlop's machine as it was so many steps ago, or else at the start."""
    await site.restore(site.saved[max(0, len(site.saved) - 1 - int(steps))])
    await site.run_for(1)


async def wait(site: Site, seconds: str) -> None:
    await site.run_for(int(seconds))


async def backup(site: Site, _: str) -> None:
    if any(owed(site.truth)):  # This world has no regular cycles that would see an earlier step.
        await site.settle()
    await site.until_backup()


async def snapshot(site: Site, name: str) -> None:
    """Order a snapshot as ``qlop snapshot`` does."""
    seen, book = site.daemon.last, site.daemon.book
    head = Head(id=site.next_order_id(), at=VirtualClock().now(), by="siti", reason="", until=None)
    try:
        target = managed_guest.target_of(seen.inputs, seen.status, Named(name=name), in_pve="")
        span = timedelta(seconds=SNAPSHOT_KEPT_S)
        order = snapshotting.take(
            target, seen.status, book.orders(), head, span, at_end=AtEnd.DELETE
        )
    except CommandError as refusal:
        site.log.append(f"  refused: {refusal}")
        return
    book.append(order)
    site.truth.snapshots[name, order.snapshot] = site.world.now


async def imitate(site: Site, name: str) -> None:
    """Delete each ordered snapshot in the GUI, and take one with the same name."""
    guest = site.truth.guest(name)
    for taken in [*guest.snapshots]:
        if (name, taken) not in site.truth.snapshots:
            continue
        site.in_gui(f"DELETE {path_of(guest)}/snapshot/{taken}")
        await site.run_for(10)
        if taken not in guest.snapshots:
            site.in_gui(f"POST {path_of(guest)}/snapshot snapname={taken}")
            site.truth.imitated.add((name, taken))


class Step(NamedTuple):
    """A kind of step, how often it is drawn, its arguments, and what often follows it."""

    do: Do
    weight: int
    arguments: tuple[str, ...] = ("",)
    then: tuple[str, ...] = ()


_STOPS = ("shutdown", "stop", "pause", "crash", "node-reboot", "ups")
_IN_WATCH = (*_STOPS, "fail", "freeze", "outage")
STEPS = {
    "good": Step(good, 10, (*ALL_VMS, *ALL_NAMES), _IN_WATCH),
    "bad": Step(_committing("set cpu.cores 3"), 5, ALL_VMS, ("wait", "wait", "freeze", "stop")),
    "pool": Step(_committing(f"set pool {POOLS[0]}"), 3, ALL_NAMES, ("crash", "good")),
    "startup": Step(_committing("set startup {order: 3}"), 3, ALL_VMS, ("crash", "good")),
    "retire": Step(_committing("set power stopped"), 2, ALL_NAMES, ("go-back", "revive")),
    "revive": Step(_committing("set power running"), 1, ALL_NAMES),
    "keep": Step(keep, 5, ("db 3", "db 3", "files 3", "db 1", "db 2"), ("backup",)),
    "trip": Step(trip, 3, then=("crash", "confirm")),
    "approve": Step(approve, 4),
    "confirm": Step(confirm, 1),
    "freeze": Step(freeze, 2, then=("fail", "fail", "crash", "thaw")),
    "thaw": Step(thaw, 1),
    "fail": Step(_in_guest("app wrong"), 2, ALL_VMS, ("repair", "repair", "wait", "stop")),
    "hang": Step(_in_guest("hang-app"), 2, (*VMS, *ADOPTED), ("wait", "stop")),
    "repair": Step(_in_guest("recover"), 1, ALL_VMS, ("thaw",)),
    "outage": Step(outage, 4, ALL_VMS, ("repair", "approve", "wait")),
    "agent-stop": Step(
        _in_guest("agent hang"), 4, (WITH_AGENT,), ("restart", "restart", "good", "agent-start")
    ),
    "agent-start": Step(_in_guest("agent answer"), 1, (WITH_AGENT,), ("restart",)),
    "note": Step(note, 2, ALL_NAMES, ("good", "crash")),
    "forge": Step(forge, 2, ADOPTED, ("good", "restart")),
    "crash": Step(crash, 5, ALL_NAMES),
    "shutdown": Step(_stopping("shutdown"), 3, ALL_NAMES, ("start", "approve")),
    "stop": Step(_stopping("stop"), 2, ALL_NAMES, ("start", "restart")),
    "pause": Step(_stopping("suspend"), 2, ALL_VMS, ("start", "wait")),
    "slow-shutdown": Step(slow_shutdown, 2, ALL_NAMES),
    "bulk-shutdown": Step(bulk_shutdown, 2, NODES[:2]),
    "start": Step(start, 1, ALL_NAMES),
    "ha-state": Step(ha_state, 5, ("stopped", "disabled")),
    "disarm": Step(disarm, 4),
    "arm": Step(arm, 1),
    "node-off": Step(node_off, 3, NODES, ("node-on", "wait", "restart")),
    "node-on": Step(node_on, 1),
    "node-reboot": Step(node_reboot, 2, NODES[:2]),
    "ups": Step(ups, 2, NODES[:2], ("node-on",)),
    "restart": Step(restart, 4),
    "go-back": Step(go_back, 5, ("1", "2", "3", "9"), ("confirm", "crash")),
    "wait": Step(wait, 2, ("30", "60", "200")),
    "snapshot": Step(snapshot, 3, ALL_NAMES, ("imitate", "fail", "good", "go-back", "stop")),
    "imitate": Step(imitate, 0, ALL_NAMES, ("wait", "restart")),
    "backup": Step(backup, 1, then=("go-back", "go-back", "keep")),
}
OF_HA = ("ha-state", "disarm", "arm")


async def take(site: Site, step: str) -> None:
    """Take a step, or several that are joined by ``&``, and let qlop work."""
    site.save()
    await asyncio.sleep(2)  # The traces of this step have a later second than the backup.
    site.look()
    site.log.append(f"{step} (at {now_s():.0f}s)")
    for part in step.split(" & "):
        verb, _, argument = part.partition(" ")
        if argument in ADOPTED and argument not in site.truth.vmids:
            continue
        await STEPS[verb].do(site, argument)
        site.look()
    await site.settle()
