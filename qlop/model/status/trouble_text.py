"""Say why a guest does not work, and what a person can do about it in PVE."""

from dataclasses import replace
from typing import Final

from qlop.model.features.oversight import TroubledGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed import locks
from qlop.model.observed.task_words import task_text
from qlop.model.status.outage import if_dead, restore_command

_DETAILS: Final = {
    Trouble.CRASHED: "Nobody has stopped it in PVE. It has crashed, or was shut down from inside.",
    Trouble.START_FAILED: "Its start has failed. Its task log in PVE has the reason.",
    Trouble.AFTER_NODE: "It was not started after the last boot of its node.",
    Trouble.AFTER_BACKUP: "A backup has shut it down, and has not started it again.",
    Trouble.UNEXPLAINED: "qlop can't tell from the tasks of PVE who has stopped it.",
    Trouble.IO_ERROR: "It is paused by an I/O error. Its storage may be full or unreachable.",
    Trouble.STOPPED_IN_OUTAGE: "It did not work, and then somebody has stopped it.",
    Trouble.HALTED: "QEMU has halted it, usually after an error.",
    Trouble.HUNG: "Its guest agent no longer answers. The VM hangs, or only the agent has stopped.",
    Trouble.UNHEALTHY: "A health check has failed.",
    Trouble.ASLEEP: "Its operating system has gone to sleep.",
    Trouble.PAUSED: "It is paused, and no task of PVE has asked for that.",
    Trouble.HELD_BY_TASK: "A task of PVE has interrupted it, and does not end.",
}
_IF_IT_HANGS: Final = "Look at its console. If the VM works, start its guest agent. If it hangs, "


def detail(guest: TroubledGuest) -> str:
    """Return the cause in words."""
    if guest.task:
        return (
            f"{_DETAILS[guest.trouble]} PVE is still running {task_text(guest.task)} of the guest."
        )
    return _DETAILS[guest.trouble]


def remedy(guest: TroubledGuest) -> Remedy:
    """Return the steps that make the guest work again, for ``Status.start_remedy``."""
    if guest.task:
        return Remedy(
            f"The task may be the cause. Read its log in the task list of {guest.node}, and press"
            " Stop there if it makes no progress."
        )
    if guest.is_busy:
        wait = "A task of PVE is working on it. Wait for its end, or stop it in the task list. "
        return Remedy(wait, remedy(replace(guest, lock="", is_busy=False)))
    match guest.trouble:
        case Trouble.HUNG:
            return Remedy(_IF_IT_HANGS, "run ", _commands(guest, "reset"))
        case Trouble.IO_ERROR:
            first = "Repair the storage, or free space on it. Then run "
            return Remedy(first, _commands(guest, "resume"))
        case Trouble.ASLEEP:
            last = " Then turn off sleep in the power settings of the guest."
            return Remedy("Run ", _commands(guest, "resume"), last)
        case Trouble.PAUSED:
            return Remedy("Run ", _commands(guest, "resume"))
        case Trouble.HALTED:
            return Remedy("Run ", _commands(guest, "stop", "start"))
        case _:
            return _start(guest)


def reset_remedy(name: str) -> Remedy:
    """Return what a person can do for a managed VM whose agent is silent."""
    return Remedy(
        _IF_IT_HANGS,
        "press Reset on the page of qlop, or run ",
        command("qlop", "restart", name, "--reset"),
        ". Data that it has not written yet is then lost. If the reset fails, use Stop and Start in PVE.",
    )


def offline_remedy(node: NodeName) -> Remedy:
    """Return what a person can do for an unmanaged guest of an offline node."""
    return Remedy(
        f"Bring node {node} back. If it is dead, do not just restore the guest in PVE: the"
        " node would start the old guest at its next boot, and two copies would run. ",
        restore_command(node),
        " prevents that.",
    )


def without_disks(node: NodeName, disks_on: NodeName) -> str:
    """Return why a guest that has left a failed node can't start."""
    return f"Its configuration is on {node}, but its disks are on {disks_on}."


def way_to_disks(node: NodeName, *, is_back: bool, awaits_restore: bool = False) -> Remedy:
    """Return what makes a guest work again whose disks are on a failed node."""
    if is_back:
        failback = command("qlop", "failback", node)
        return Remedy(failback, " returns it to its disks, so that it loses nothing.")
    if awaits_restore:
        return Remedy(
            f"Restore its backup in PVE with a new VMID and without Unique, or wait for {node}."
        )
    return Remedy(f"Bring node {node} back.", if_dead(node))


def _start(guest: TroubledGuest) -> Remedy:
    if guest.ha_state == "error":
        return _start_in_ha(guest)
    start = Remedy("Run ", _commands(guest, "start"))
    if guest.lock:
        return Remedy(
            f"It has the lock {guest.lock}. Check that no task is working on it. ", start
        )
    return start


def _start_in_ha(guest: TroubledGuest) -> Remedy:
    kind = "vm" if guest.kind is GuestKind.VM else "ct"
    disable = command("ha-manager", "set", f"{kind}:{guest.vmid}", "--state", "disabled")
    start = command("ha-manager", "set", f"{kind}:{guest.vmid}", "--state", "started")
    cause = Remedy("Correct the cause.")
    if guest.lock == "backup":
        cause = Remedy("Run ", _commands(guest))
    return Remedy(cause, " Then run ", disable, ", and a minute later ", start, ".")


def _commands(guest: TroubledGuest, *verbs: str) -> Remedy:
    """Return commands for root. PVE refuses them for a locked guest, so they begin with its unlock."""
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    if guest.lock:
        verbs = (locks.ending_verb(guest.lock), *verbs)
    text = Remedy(command(tool, verbs[0], guest.vmid))
    for verb in verbs[1:]:
        text = Remedy(text, ", then ", command(tool, verb, guest.vmid))
    return Remedy(text, f" on {guest.node}.")
