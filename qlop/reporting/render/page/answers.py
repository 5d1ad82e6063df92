"""Decide which buttons a guest has that is new, changed, deleted, or without its owner mark."""

from collections.abc import Iterable

from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Adopt, Claim, NotOurs
from qlop.model.status.guest_record import GuestRecord, awaits_adoption
from qlop.model.status.ownership_answer import AnswerKind
from qlop.model.status.released import released_vmids
from qlop.model.verdict import Held, Hold, held_in, parts_of
from qlop.reporting.descriptions.request import undoes_change_by_hand
from qlop.reporting.render.page.approvals import approval_row
from qlop.reporting.render.status.situation import Fields, Situation, first_rows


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
    if held is not None:
        for part in parts_of(held):
            buttons += [_button(AnswerKind.CLAIM, guest, vmid) for vmid in part.to_claim]
            buttons += [_button(AnswerKind.NOT_OURS, guest, vmid) for vmid in part.to_exclude]
    if held is not None and _is_converted(situation, guest, held):
        buttons.append({**_button(AnswerKind.FORGET, guest), "is_converted": True})
    elif situation.may_restore(guest.name):
        buttons += [_button(kind, guest) for kind in _for_missing(situation, guest, held)]
    for offer in situation.status.offers:
        if offer.action.subject == guest.name and undoes_change_by_hand(offer):
            buttons.append(
                {"kind": "undo", "name": guest.name, "approval": approval_row(situation, offer)}
            )
    return buttons


def _is_converted(situation: Situation, guest: GuestRecord, held: Held) -> bool:
    if guest.declared is None or guest.declared.orphan:
        return False
    if held.reason is Hold.MISSING:  # The template has lost its owner mark too.
        listed = _at_last_vmid(situation, guest)
        return listed is not None and listed.template
    return held.reason is Hold.IS_TEMPLATE and guest.in_pve is not None and guest.in_pve.template


def _for_missing(situation: Situation, guest: GuestRecord, held: Held | None) -> list[AnswerKind]:
    if held is None:
        return [AnswerKind.RESTORE]
    forget = [AnswerKind.FORGET] if held.reason is Hold.MISSING else []
    if held.to_exclude:  # A restore is refused beside a possible copy.
        return forget
    if any(part.has_no_backup for part in parts_of(held)):
        return forget
    if _at_last_vmid(situation, guest):  # A restore would cost somebody's new guest.
        return [*forget, AnswerKind.RESTORE]
    return [AnswerKind.RESTORE, *forget]


def _at_last_vmid(situation: Situation, guest: GuestRecord) -> ObservedGuest | None:
    vmid = guest.declared.last_vmid if guest.declared else None
    return situation.status.guests.get(vmid) if vmid else None


def without_manifest(situation: Situation) -> Fields:
    """Return the guests to adopt, without those that a person has left out on purpose.

    PVE numbers upwards, so the newest is usually the first.
    """
    status = situation.status
    if status.only_watches:
        return first_rows([])
    excluded = {order.vmid for order in status.orders if isinstance(order, NotOurs)}
    excluded |= released_vmids(status)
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
