"""Decide which buttons a guest has that is new, deleted, or without its owner mark."""

from collections.abc import Iterable

from qlop.model.ids import VmId
from qlop.model.orders.orders import Adopt, Claim, NotOurs
from qlop.model.status.guest_record import GuestRecord, awaits_adoption
from qlop.model.status.ownership_answer import AnswerKind
from qlop.model.verdict import Hold, held_in, parts_of
from qlop.render.status.situation import Fields, Situation, first_rows


def of_names(situation: Situation, names: Iterable[str]) -> list[Fields]:
    """Return the buttons of those names that are guests of the manifests."""
    buttons = []
    for name in names:
        if declared := situation.status.guest_named(name):
            buttons += of_guest(situation, situation.records.of(declared))
    return buttons


def of_guest(situation: Situation, guest: GuestRecord) -> list[Fields]:
    """Return the buttons of a guest, the most likely answer first."""
    if situation.status.only_watches:
        return []
    buttons = []
    is_unmanaged = guest.declared is None or awaits_adoption(guest.declared)
    if is_unmanaged and guest.in_pve is not None and not _is_ordered(situation, guest.vmid):
        buttons.append(_button(AnswerKind.ADOPT, guest))
    held = held_in(guest.declared.verdict) if guest.declared else None
    for part in parts_of(held) if held else ():
        buttons += [_button(AnswerKind.CLAIM, guest, vmid) for vmid in part.to_claim]
        buttons += [_button(AnswerKind.NOT_OURS, guest, vmid) for vmid in part.to_exclude]
    if situation.may_restore(guest.name):
        if held is None or not held.to_exclude:  # A restore is refused beside a possible copy.
            buttons.append(_button(AnswerKind.RESTORE, guest))
        if held is not None and held.reason is Hold.MISSING:
            buttons.append(_button(AnswerKind.FORGET, guest))
    return buttons


def without_manifest(situation: Situation) -> Fields:
    """Return the guests to adopt. PVE numbers upwards, so the newest is usually the first."""
    status = situation.status
    if status.only_watches:
        return first_rows([])
    excluded = {order.vmid for order in status.orders if isinstance(order, NotOurs)}
    guests = [guest for guest in situation.records.others() if guest.vmid not in excluded]
    guests.sort(key=lambda guest: guest.vmid or 0, reverse=True)
    return situation.folded(
        guests, lambda guest: {"name": guest.name, "answers": of_guest(situation, guest)}
    )


def _is_ordered(situation: Situation, vmid: VmId | None) -> bool:
    orders = situation.status.orders
    return any(isinstance(order, Adopt | Claim) and order.vmid == vmid for order in orders)


def _button(kind: AnswerKind, guest: GuestRecord, vmid: VmId | None = None) -> Fields:
    return {
        "kind": kind,
        "name": guest.name,
        "label": guest.short_name,
        "vmid": vmid or guest.vmid,
    }
