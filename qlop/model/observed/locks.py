"""Say how to remove the lock of a guest."""

from qlop.model.guest.guest import GuestKind
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known

HIBERNATED = "suspended"
"""The lock of a hibernated VM. Unlocking the VM would lose its memory, which is on disk."""
MOUNTED = "mounted"
"""The lock of ``pct mount``. After ``pct unlock``, the volumes would stay mounted on the node."""


def ending_verb(lock: str) -> str:
    """Return the command of ``qm`` or ``pct`` that ends a lock."""
    return "unmount" if lock == MOUNTED else "unlock"


def unlock_remedy(guest: ObservedGuest) -> str:
    """Return how to remove a lock that a failed task has left."""
    if guest.lock == HIBERNATED:
        return f"Wait for node {guest.node}."
    if guest.lock == MOUNTED:
        unmount = command("pct", ending_verb(guest.lock), guest.vmid)
        return Remedy("When nobody needs its files any more, run ", unmount, f" on {guest.node}.")
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    unlock = f"`{tool} unlock {guest.vmid}`"
    if guest.lock == "snapshot-delete":
        return (
            "PVE was interrupted while it deleted a snapshot. If nothing is working on the guest any"
            f" more, run {unlock} on {guest.node}, and then `{tool} delsnapshot {guest.vmid}"
            f" {_interrupted_snapshot(guest)} --force`. The guest keeps running."
        )
    return f"If nothing is working on the guest any more, run {unlock} on {guest.node}."


def _interrupted_snapshot(guest: ObservedGuest) -> str:
    """Return the snapshot whose deletion was interrupted, or a placeholder."""
    listed = guest.snapshots.value if isinstance(guest.snapshots, Known) else ()
    return next((found.name for found in listed if found.stage), "SNAPSHOT")
