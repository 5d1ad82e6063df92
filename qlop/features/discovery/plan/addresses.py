"""Decide which addresses of a guest are probed: those that the monitor would use, if they are safe."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from ipaddress import ip_address, ip_interface

from qlop.features.discovery.plan.candidates import Candidate
from qlop.model.addresses.cards import ReportedAddress, may_be_probed, on_cards
from qlop.model.addresses.stated_address import stated_address
from qlop.model.features.discovery import Place, Remark
from qlop.model.guest.added_checks import StatedAddress
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.text import sentence, short
from qlop.model.reading import Known, Unknown

Reported = Known[tuple[ReportedAddress, ...]] | Unknown
_REASON_MAX = 200


@dataclass(frozen=True, kw_only=True)
class SiteAddresses:
    """Who has which address."""

    guests: Mapping[VmId, Candidate]
    reported: Mapping[VmId, Reported]
    of_nodes: Collection[str]

    def places(self, one: Candidate, stated: str = "") -> tuple[list[Place], list[Remark]]:
        """Return the addresses to probe, and why others are not. ``stated`` replaces the first."""
        reported = self._reported(one)
        default = (
            stated or one.fixed or next(iter(on_cards(one.cards, reported, self.of_nodes)), "")
        )
        wanted = {default: ""} if default else {}
        for card in one.connected:
            own = on_cards((card,), reported, self.of_nodes)
            if default not in own and (address := card.fixed or next(iter(own), "")):
                wanted.setdefault(address, card.slot)

        places, remarks = [], []
        for address, slot in wanted.items():
            if remark := self._obstacle(one, address):
                remarks.append(remark)
            else:
                places.append(Place(guest=one.identity, card=slot, address=address))
        return places, remarks if wanted else [self._without_address(one)]

    def stated(self, one: Candidate, text: str) -> StatedAddress:
        """Return the address that a person states. Other guests show its card and its prefix.

        Raises:
            CommandError: if the text is no address, or PVE gives the guest its address.
        """
        try:
            ip_interface(text)
        except ValueError:
            raise CommandError(f"{text!r} is not a valid address.", "Write 192.0.2.10") from None
        if "%" in text:
            raise CommandError(f"{text!r} is not a valid address.", "Write it without its zone.")
        if not one.takes_address:
            message = (
                f"PVE sets the address of {one.identity.label}, so --address is not possible."
            )
            raise CommandError(message, f"Run: qlop discover {one.guest.vmid}")

        return stated_address(text, one.connected, (each.guest for each in self.guests.values()))

    def _reported(self, one: Candidate) -> tuple[ReportedAddress, ...]:
        reading = self.reported.get(one.guest.vmid)
        return reading.value if isinstance(reading, Known) else ()

    @cached_property
    def _users(self) -> dict[str, dict[VmId, str]]:
        """Return the guests that may have each address, with their names."""
        users: dict[str, dict[VmId, str]] = {}
        for vmid, one in self.guests.items():
            if not one.is_on_network:
                continue
            has = on_cards(one.connected, self._reported(one))
            if not has or one.guest.kind is GuestKind.CONTAINER:
                cut = {card.fixed for card in one.cards if card not in one.connected}
                has += tuple({one.fixed, *(card.fixed for card in one.connected)} - cut - {""})
            for address in has:
                users.setdefault(str(ip_address(address)), {})[vmid] = one.identity.label
        return users

    def _obstacle(self, one: Candidate, written: str) -> Remark | None:
        label, reported, address = (
            one.identity.label,
            self._reported(one),
            str(ip_address(written)),
        )
        if not may_be_probed(address, self.of_nodes):
            reason = f"qlop never probes {address}. It belongs to a node, or to no single machine."
            return Remark(label=label, reason=reason)
        cut = [card for card in one.cards if card not in one.connected]
        if address in {*on_cards(cut, reported), *(card.fixed for card in cut)}:
            reason = f"The network card with the address {address} is disconnected."
            return Remark(label=label, reason=reason, is_expected=True)
        has = on_cards(one.cards, reported)
        is_reported = any(own.address == address for own in reported)
        if one.guest.kind is GuestKind.VM and reported and not is_reported:
            reason = f"The VM should have {address}, but reports {(*has, reported[0].address)[0]}."
            remedy = "Correct the address inside the VM."
            if one.takes_address:
                remedy = f"Correct the address inside the VM, or run: {_with_address(one)}"
            return Remark(label=label, reason=reason, remedy=remedy)
        if is_reported and has and address not in has:
            reason = f"The address {address} is on no network card that PVE gives the guest."
            return Remark(label=label, reason=reason)
        users = self._users.get(address, {})
        if others := [name for vmid, name in users.items() if vmid != one.guest.vmid]:
            reason = f"Guest {others[0]} has the address {address} too."
            return Remark(label=label, reason=reason, remedy="Give each guest its own address.")
        return None

    def _without_address(self, one: Candidate) -> Remark:
        reading = self.reported.get(one.guest.vmid)
        if reading is None:
            reason = "The VM has no guest agent."
        elif isinstance(reading, Known):
            reason = "The guest reports no address of its own on its network cards."
        else:
            reason = sentence(short(reading.reason[:1].upper() + reading.reason[1:], _REASON_MAX))
        remedy = "Check the network inside the guest."
        if one.takes_address:
            remedy = f"State it: {_with_address(one)}"
        elif one.guest.kind is GuestKind.VM:
            remedy = "Start the guest agent, or write a fixed `address` in `networks`."
        return Remark(
            label=one.identity.label,
            reason=f"No address is known. {reason}",
            remedy=remedy,
            takes_address=one.takes_address,
        )


def _with_address(one: Candidate) -> str:
    return f"qlop discover {one.guest.vmid} --address ADDRESS"
