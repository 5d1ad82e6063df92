"""Keep the memory of each guest with that guest, when VMIDs are reused and guests are restored."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.status.status import Status
from qlop.watch.oversight.run.memory import Memory, Remembered

RESTORED_WITHIN = timedelta(days=30)
"""For so long, qlop remembers that the agent of a deleted VM has answered."""
FORMER_NAMES_MAX = 10


def follow(memory: Memory, guests: Mapping[VmId, ObservedGuest], now: datetime) -> None:
    """Give each guest its memory, and forget the guests that are gone."""
    for vmid in [*memory.guests]:
        if vmid not in guests or _is_another(guests[vmid], memory):
            _forget(memory, vmid, now)
    memory.lost_agents = {
        name: at for name, at in memory.lost_agents.items() if now - at < RESTORED_WITHIN
    }
    new = []
    for vmid, guest in guests.items():
        if vmid not in memory.guests:
            memory.guests[vmid] = Remembered()
            memory.deleted_names.pop(vmid, None)
        if guest.name not in {
            "",
            f"VM {vmid}",
            f"CT{vmid}",
        }:  # PVE's names for a guest without one.
            _rename(memory.guests[vmid], guest.name)
        if _learn_names(memory.guests[vmid], guest):
            new.append(memory.guests[vmid])
    if memory.deleted_while_down:
        memory.deleted_while_down -= {known.replica for known in memory.guests.values()}
    if new:
        _inherit_agents(memory, new)


def with_lasting_outages(status: Status, memory: Memory) -> Status:
    """Let no deletion end an outage. People delete a broken guest in order to restore it."""
    if not memory.deleted_while_down:
        return status
    subjects = []
    for guest in status.subjects:
        was_down = f"{guest.service}/{guest.index}" in memory.deleted_while_down
        if was_down and guest.is_deleted_by_hand:
            subjects.append(replace(guest, is_deleted_by_hand=False, is_in_service=True))
        else:
            subjects.append(guest)
    return replace(status, subjects=tuple(subjects))


def _rename(known: Remembered, name: str) -> None:
    if known.name not in {"", name}:
        former = [old for old in (*known.former_names, known.name) if old != name]
        known.former_names = tuple(former[-FORMER_NAMES_MAX:])
    known.name = name


def former_names(memory: Memory) -> dict[VmId, tuple[str, ...]]:
    """Return the earlier names of the guests that were renamed."""
    return {
        vmid: known.former_names for vmid, known in memory.guests.items() if known.former_names
    }


def missing_names(memory: Memory, guests: Mapping[VmId, ObservedGuest]) -> dict[VmId, str]:
    """Return the last known names of the guests that PVE lists without them."""
    names = {}
    for vmid, guest in guests.items():
        name = memory.guests[vmid].name
        if name and name != guest.name:
            names[vmid] = name
    return names


def _is_another(guest: ObservedGuest, memory: Memory) -> bool:
    """Return whether an earlier guest had this VMID."""
    if not isinstance(guest.config, Known) or not guest.config.value.hardware_id:
        return False
    if memory.guests[guest.vmid].hardware_id in {"", guest.config.value.hardware_id}:
        return False
    # The id of a container is its MAC address, which an edit of its network can change.
    down = memory.troubled.get(guest.vmid)
    return not (guest.kind is GuestKind.CONTAINER and down and down.name == guest.name)


def _forget(memory: Memory, vmid: VmId, now: datetime) -> None:
    known = memory.guests.pop(vmid)
    memory.failing_since.pop(vmid, None)
    if known.replica and known.former_names:
        memory.deleted_names[vmid] = known.name
    down = memory.troubled.pop(vmid, None)
    if known.replica and down and not down.is_accepted and down.trouble is not Trouble.UNEXPLAINED:
        memory.deleted_while_down.add(known.replica)
    memory.crashes = [crash for crash in memory.crashes if crash.vmid != vmid]
    if known.has_answered:
        memory.lost_agents |= dict.fromkeys(_names(known), now)


def _learn_names(known: Remembered, guest: ObservedGuest) -> bool:
    """Note the UUID and the replica of a guest. Return whether one of them is new."""
    if not isinstance(guest.config, Known):
        return False
    config = guest.config.value
    before = known.hardware_id, known.replica
    known.hardware_id = config.hardware_id or known.hardware_id
    if config.mark is not None and config.mark.vmid == guest.vmid:
        known.replica = f"{config.mark.service}/{config.mark.index}"
    return before != (known.hardware_id, known.replica)


def _inherit_agents(memory: Memory, new: list[Remembered]) -> None:
    """Expect an answer of each restored VM. Otherwise one that never boots would seem to work."""
    answering = set(memory.lost_agents)
    for known in memory.guests.values():
        if known.has_answered:
            answering |= _names(known)
    for known in new:
        if not known.has_answered and _names(known) & answering:
            known.has_answered = known.is_awaited = True


def _names(known: Remembered) -> set[str]:
    return {known.hardware_id, known.replica} - {""}
