"""Make problems of unmanaged guests that are down, of VMs that hang, and of damaged pools."""

from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Final

from qlop.model.features.oversight import DamagedPool, Trouble, TroubledGuest, Unseen
from qlop.model.guest.guest import GuestKind
from qlop.model.messages.remedy import Remedy, command
from qlop.model.status.needs import Need
from qlop.model.status.outage import Cause, Outage, restore_command
from qlop.model.status.problem import DOWN, NOTE, Delay, Doubt, Problem, Problems, Proof
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic

_DETAILS: Final = {
    Trouble.CRASHED: "Nobody has stopped it in PVE. It has crashed, or was shut down from inside.",
    Trouble.START_FAILED: "Its start has failed. Its task log in PVE has the reason.",
    Trouble.AFTER_NODE: "It was not started after the last boot of its node.",
    Trouble.AFTER_BACKUP: "A backup has shut it down, and has not started it again.",
    Trouble.UNEXPLAINED: "qlop can't tell from the tasks of PVE who has stopped it.",
    Trouble.IO_ERROR: "It is paused by an I/O error. Its storage may be full or unreachable.",
    Trouble.STOPPED_IN_OUTAGE: "It did not work, and then somebody has stopped it.",
    Trouble.HALTED: "QEMU has halted it after an error.",
    Trouble.HUNG: "Its guest agent no longer answers. The VM hangs, or only the agent has stopped.",
}
_UNSEEN: Final = {
    Unseen.VERIFICATIONS: (
        "failed verifications of backups",
        "PVE shows them only to a token that may delete backups. Let the backup server report them.",
    ),
    Unseen.AGENTS: (
        "whether VMs hang",
        "The token lacks VM.GuestAgent.Audit, which exists from PVE 9: docs/watch.md#limits",
    ),
    Unseen.WITHOUT_AGENT: (
        "whether guests without an agent hang",
        "For containers, and for VMs without a guest agent, qlop sees only whether they run.",
    ),
    Unseen.POOLS: (
        "the health of all ZFS pools",
        "A node does not list its pools. Look at Disks > ZFS of each node in PVE.",
    ),
}


def problems(status: Status, are_down: Collection[str]) -> Problems:
    """Yield the problems. The guests in ``are_down`` have an outage already."""
    report = status.watched
    if report is None:
        return
    if report.guests or report.undecided:
        others = {one.vmid: str(one) for one in (*status.unmanaged, *status.unknown)}
        names = {one.vmid: str(one.name) for one in status.subjects}
        for guest in report.guests:
            name = names.get(guest.vmid) or f"{guest.name or 'unnamed'} ({guest.vmid})"
            if name not in are_down:
                yield _outage(guest, name, status)
        for vmid in report.undecided:
            if vmid in others and names.get(vmid) not in are_down:
                yield Problem(
                    key=f"doubt/vmid/{vmid}",
                    code="health",
                    subjects=(others[vmid],),
                    need=Need.INFO,
                    message=Doubt.STATE.value,
                    doubt=Doubt.STATE,
                )
    yield from map(_damaged, report.pools)
    for one in _unseen(status):
        what, why = _UNSEEN[one]
        yield Problem(
            key=f"{NOTE}{one.value}",
            code="not-watched",
            need=Need.INFO,
            title=f"qlop can't see {what}.",
            message=why,
            topic=Topic.DAEMON,
            delay=Delay.SHORT,
            is_news=True,
        )


def works(status: Status, key: str) -> bool | None:
    """Return whether the guest of an outage works again, None if that is still open.

    False ends the outage without a word: the guest is gone, or is off for another reason.
    """
    vmid, report = int(key.rpartition("/")[2]), status.watched
    if report is None or vmid in (*report.undecided, *(one.vmid for one in report.guests)):
        return None
    if any(one.vmid == vmid for one in status.unmanaged):
        return vmid not in report.off
    guest = next((one for one in status.subjects if one.vmid == vmid), None)
    if guest is None:
        return None if any(one.vmid == vmid for one in status.unknown) else False
    return guest.is_working or (None if guest.is_in_service or guest.is_left_off else False)


def unseen_text(status: Status) -> str:
    """Return what qlop can't see in one sentence, empty if there is nothing."""
    found = "; ".join(_UNSEEN[one][0] for one in _unseen(status))
    return found and f"qlop can't see: {found}."


def _unseen(status: Status) -> Iterator[Unseen]:
    """Return the limits to tell. A managing daemon has health checks for the guests that matter."""
    found = status.watched.unseen if status.watched else ()
    return (one for one in found if status.only_watches or one is Unseen.POOLS)


def _outage(guest: TroubledGuest, name: str, status: Status) -> Problem:
    hangs = guest.trouble is Trouble.HUNG
    outage = Outage(
        subject=name,
        cause=Cause.HUNG if hangs else Cause.NOT_RUNNING,
        message=f"Guest {name} {'does not answer' if hangs else 'is not running'}.",
        detail=_DETAILS[guest.trouble],
        remedy=_remedy(guest),
        node=guest.node,
        since=guest.since,
    )
    if not any(node.online and node.name == guest.node for node in status.nodes):
        outage = replace(
            outage,
            cause=Cause.ON_OFFLINE_NODE,
            message=f"Guest {name} is on node {guest.node}, which is offline.",
            detail="",
            remedy=_offline_remedy(guest, status),
        )
    # A guest that stays off after the return of its node is sent again, with its own remedy.
    is_with_node = (
        guest.trouble is Trouble.AFTER_NODE
        and status.watched
        and guest.vmid in status.watched.unexamined
    )
    return Problem(
        key=f"{DOWN}vmid/{guest.vmid}",
        code=outage.cause.value,
        subjects=(name,),
        title=outage.message,
        message=outage.detail,
        remedy=outage.remedy,
        since=guest.since,
        topic=Topic.OUTAGES,
        delay=Delay.SHORT,
        outage=outage,
        proof=Proof.WATCHED,
        level=int(not is_with_node),
        near_level=1,
        fails_probe=status.only_watches,
        risk="silent-agent" if hangs else "stays-off",
        other_names=(guest.name, str(guest.vmid)),
    )


def _offline_remedy(guest: TroubledGuest, status: Status) -> Remedy:
    warning = (
        f"Bring node {guest.node} back. If it is dead, do not just restore the guest in PVE: the"
        " node would start the old guest at its next boot, and two copies would run. "
    )
    if status.only_watches:
        return Remedy(warning, "Follow docs/emergencies.md#an-unmanaged-guest-on-a-dead-node.")
    return Remedy(warning, restore_command(guest.node), " shows the safe commands.")


def _remedy(guest: TroubledGuest) -> Remedy:
    tool, kind = ("qm", "vm") if guest.kind is GuestKind.VM else ("pct", "ct")

    def run(*verbs: str) -> Remedy:
        unlock = ("unlock",) if guest.lock and "start" in verbs else ()
        steps = [command(tool, verb, guest.vmid) for verb in (*unlock, *verbs)]
        parts = [part for step in steps[1:] for part in (", then ", step)]
        return Remedy(steps[0], *parts, f" on {guest.node}.")

    if guest.trouble is Trouble.HUNG:
        first = "Look at its console. If the VM works, start its guest agent. If it hangs, run "
        return Remedy(first, run("reset"))
    if guest.trouble is Trouble.IO_ERROR:
        return Remedy("Repair the storage, or free space on it. Then run ", run("resume"))
    if guest.trouble is Trouble.HALTED:
        return Remedy("Run ", run("stop", "start"))
    if guest.ha_state == "error":
        off, on = (
            command("ha-manager", "set", f"{kind}:{guest.vmid}", "--state", state)
            for state in ("disabled", "started")
        )
        cause = Remedy("Run ", run("unlock")) if guest.lock == "backup" else "Correct the cause."
        return Remedy(cause, " Then run ", off, ", and a minute later ", on, ".")
    locked = f"It has the lock {guest.lock}. Check that no task is working on it. " * bool(
        guest.lock
    )
    return Remedy(locked, "Run ", run("start"))


def _damaged(pool: DamagedPool) -> Problem:
    """Return the problem of a pool. An accepted state does not silence a worse one."""
    return Problem(
        key=f"zfs/{pool.node}/{pool.name}",
        code="zfs-pool",
        subjects=(f"{pool.name}@{pool.node}",),
        title=f"ZFS pool {pool.name} on {pool.node} is {pool.health}.",
        message=f"The ZFS pool is {pool.health}.",
        remedy=f"In PVE, {pool.node} > Disks > ZFS > Detail shows the disk to replace.",
        topic=Topic.OUTAGES,
        delay=Delay.SHORT,
        proof=Proof.POOL,
        level=int(pool.health != "DEGRADED"),
        risk=f"zfs-{pool.health.lower()}",
        other_names=(pool.name,),
    )
