"""Decide which addresses of a guest are probed: those that the monitor would use, if they are safe."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from ipaddress import ip_address, ip_interface

from qlop.features.discovery.plan.candidates import Candidate
from qlop.features.discovery.plan.holders import Holders
from qlop.model.addresses.cards import has_devices, may_be_probed, on_cards, placed
from qlop.model.addresses.interfaces import ReportedAddress
from qlop.model.addresses.stated_address import stated_address
from qlop.model.features.discovery import Place, Remark
from qlop.model.guest.added_checks import StatedAddress
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.text import sentence, short
from qlop.model.observed.address_report import AddressReport
from qlop.model.reading import Known, Unknown

Reported = Known[tuple[ReportedAddress, ...]] | Unknown
_REASON_MAX = 200
_START_AGENT = "Start its guest agent, and run qlop discover without --address."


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
            if remark := self._obstacle(one, address, is_given=address == stated):
                remarks.append(remark)
            else:
                places.append(Place(guest=one.identity, card=slot, address=address))
        return places, remarks if wanted else [self._without_address(one)]

    def stated(self, candidate: Candidate, text: str) -> StatedAddress | None:
        """Return the address that a person states, None if the checks go there without it.

        The report of the guest shows its card and its prefix, or else other guests do.

        Raises:
            CommandError: if the text is no address, or PVE gives the guest its address.
        """
        try:
            address = str(ip_interface(text).ip)
        except ValueError:
            raise CommandError(f"{text!r} is not a valid address.", "Write 192.0.2.10") from None
        if "%" in text:
            raise CommandError(f"{text!r} is not a valid address.", "Write it without its zone.")
        reported = self._reported(candidate)
        if (
            candidate.want is not None
            and not candidate.cards
            and candidate.guest.kind is GuestKind.VM
        ):
            if on_cards((), reported, self.of_nodes)[:1] == (address,):
                return None
            raise CommandError(
                f"The manifest of {candidate.identity.label} has no card for the address {address}.",
                f"Its checks use the first address that the VM reports. {_START_AGENT}",
            )
        if not candidate.takes_address:
            message = f"PVE sets the address of {candidate.identity.label}, so --address is not possible."
            raise CommandError(message, f"Run: qlop discover {candidate.guest.vmid}")

        same = [
            other
            for other in placed(candidate.connected, reported)
            if other.reported.address == address
        ]
        if same and same[0].reported.prefix and "/" not in text:
            text += f"/{same[0].reported.prefix}"
        cards = (
            [other.card for other in same if other.card] or candidate.connected or candidate.cards
        )
        return stated_address(text, cards, (other.guest for other in self.guests.values()))

    def may_be_shared(
        self, tried: Collection[Candidate], stated: str, earlier: Mapping[VmId, AddressReport]
    ) -> bool:
        """Return whether another guest may have an address of these, also by an earlier report."""
        vmids = {candidate.guest.vmid for candidate in tried}
        own = {stated.partition("/")[0]}
        of_others: set[str] = set()
        for vmid, candidate in self.guests.items():
            addresses = own if vmid in vmids else of_others
            addresses |= {candidate.fixed, *(card.fixed for card in candidate.cards)}
            places = placed(candidate.cards, self._reported(candidate))
            addresses |= {place.reported.address for place in places}
            if report := earlier.get(vmid):
                addresses |= {entry.address for entry in (*report.addresses, *report.possible)}
        return bool((own & of_others) - {""})

    def _reported(self, one: Candidate) -> tuple[ReportedAddress, ...]:
        reading = self.reported.get(one.guest.vmid)
        return reading.value if isinstance(reading, Known) else ()

    @cached_property
    def _holders(self) -> Holders:
        return Holders(
            (candidate, self._reported(candidate)) for candidate in self.guests.values()
        )

    def _obstacle(self, candidate: Candidate, written: str, *, is_given: bool) -> Remark | None:
        label, reported, address = (
            candidate.identity.label,
            self._reported(candidate),
            str(ip_address(written)),
        )
        if not may_be_probed(address, self.of_nodes):
            reason = f"qlop never probes {address}. It belongs to a node, or to no single machine."
            return Remark(label=label, reason=reason)
        is_stated = is_given or written in candidate.stated
        if _is_disconnected(candidate, address, reported):
            reason = f"The network card with the address {address} is disconnected."
            return Remark(label=label, reason=reason, is_expected=True)
        has = on_cards(candidate.cards, reported)
        is_reported = any(own.address == address for own in reported)
        if candidate.guest.kind is GuestKind.VM and reported and not is_reported:
            reason = f"The VM should have {address}, but reports {(*has, reported[0].address)[0]}."
            remedy = "Correct the address inside the VM."
            if candidate.takes_address:
                remedy = f"Correct the address inside the VM, or run: {_with_address(candidate)}"
            return Remark(label=label, reason=reason, remedy=remedy)
        inner = [own.address for own in reported if own.is_private and not own.is_host]
        if address in inner and address not in has:  # qlop's own machine may have it too.
            reason = f"The address {address} belongs to Docker or a VPN inside the guest."
            return Remark(label=label, reason=reason)
        if is_reported and has and address not in has and not is_stated:
            reason = f"The address {address} is on no network card that PVE gives the guest."
            remedy = f"If users reach it there, run: {_with_address(candidate)}"
            return Remark(
                label=label, reason=reason, remedy=remedy if candidate.takes_address else ""
            )
        return self._holders.conflict(candidate, address, is_stated=is_stated)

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
        elif one.guest.kind is GuestKind.VM and not one.cards:
            remedy = _START_AGENT
        elif one.guest.kind is GuestKind.VM:
            remedy = "Start the guest agent, or write a fixed `address` in `networks`."
        return Remark(
            label=one.identity.label,
            reason=f"No address is known. {reason}",
            remedy=remedy,
            takes_address=one.takes_address,
        )


def _is_disconnected(
    candidate: Candidate, address: str, reported: Collection[ReportedAddress]
) -> bool:
    """Return whether an address uses only cards with *Disconnect*."""
    cut = [card for card in candidate.cards if card not in candidate.connected]
    if has_devices(candidate.guest):  # Any other interface may be this device.
        macs = {card.mac for card in cut}
        return any(entry.address == address and entry.mac in macs for entry in reported)
    cards = {
        entry.card
        for entry in placed(candidate.cards, reported)
        if entry.reported.address == address
    }
    cards = cards or {card for card in candidate.cards if card.fixed == address}
    return bool(cards) and cards <= {*cut}


def _with_address(one: Candidate) -> str:
    return f"qlop discover {one.guest.vmid} --address ADDRESS"
