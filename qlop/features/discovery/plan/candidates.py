"""Choose the guests that ``qlop discover`` looks at, before any of them is asked."""

from collections.abc import Collection, Iterable, Mapping

from qlop.model.addresses import copies
from qlop.model.addresses.cards import Card, cards_of, first_fixed, has_devices
from qlop.model.addresses.guest_addresses import present_address
from qlop.model.addresses.reports import has_reported
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.discovery import Identity
from qlop.model.guest.checks_file import CHECKS_FILE, ChecksEntry
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.purpose import purpose_of
from qlop.model.ids import VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.listed_checks import guests_of
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.status.guest_names import AmbiguousNameError, resolve
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership import ownership

NEIGHBOURS_MAX = 100
"""So many other guests are asked for their addresses, to find one that two guests have."""


@value_class
class Candidate:
    """A guest, with all that decides where its checks go."""

    guest: ObservedGuest
    want: DesiredGuest | None
    """None for an unmanaged guest."""
    entry: ChecksEntry | None
    is_temporary: bool
    is_replaced: bool
    """It has qlop's owner mark, but is not the guest in use of a manifest."""

    @property
    def identity(self) -> Identity:
        """Return how the file of checks names the guest."""
        config = self.guest.config
        hardware_id = config.value.hardware_id if isinstance(config, Known) else ""
        return Identity(vmid=self.guest.vmid, name=self.guest.name, hardware_id=hardware_id)

    @property
    def cards(self) -> tuple[Card, ...]:
        """Return all its network cards."""
        return cards_of(self.guest, self.want)

    @property
    def connected(self) -> tuple[Card, ...]:
        """Return the cards without *Disconnect*."""
        config = self.guest.config
        if not isinstance(config, Known):
            return ()
        nics = {**config.value.nics, **config.value.running_nics}
        cut = {slot for slot, nic in nics.items() if nic.properties.get("link_down") == "1"}
        return tuple(card for card in self.cards if card.slot not in cut)

    @property
    def fixed(self) -> str:
        """Return the address that the monitor uses without asking the guest. It may be empty."""
        if self.want is not None:
            return present_address(self.want, self.guest)
        return (self.entry.address if self.entry else "") or first_fixed(self.cards)

    @property
    def stated(self) -> set[str]:
        """Return the addresses that a person has stated, in a manifest or in the file of checks."""
        slots = {nic.slot for nic in self.want.nics if nic.stated} if self.want else ()
        written = {card.fixed for card in self.cards if card.slot in slots}
        return {*written, self.entry.address if self.entry else ""} - {""}

    @property
    def original(self) -> VmId | None:
        """Return the guest that its manifest copies."""
        return copies.vmid_in(copies.backup_of(self.want))

    @property
    def has_link(self) -> bool:
        """Return whether the guest has a connected card, or a device that may be one."""
        return bool(self.connected) or has_devices(self.guest)

    @property
    def takes_address(self) -> bool:
        """Return whether an address can be stated. A manifest needs a card without cloud-init."""
        if self.want is not None and not self.cards:
            return False
        options = self.want.options if self.want is not None else ()
        is_set = any(key.startswith("ipconfig") for key in options)
        return self.guest.kind is GuestKind.VM and not is_set

    @property
    def is_on_network(self) -> bool:
        """Return whether the guest may use an address in the networks of the site now."""
        is_off = self.guest.power is Power.STOPPED or self.guest.template
        return not (is_off or self.is_temporary) and self.has_link

    @property
    def can_report(self) -> bool:
        """Return whether PVE may know addresses that the configuration lacks."""
        config = self.guest.config
        if self.guest.power is not Power.RUNNING or not isinstance(config, Known):
            return False
        if self.guest.kind is GuestKind.VM:
            return config.value.runs_with_agent
        return not all(card.fixed for card in self.cards)

    @property
    def why_not_tried(self) -> str:
        """Return why the guest is not probed, whatever address it has. Empty if it may be."""
        reasons = (
            (self.guest.template, "is a template"),
            (self.is_temporary, "is a temporary copy of qlop"),
            (self.is_replaced, "is replaced, or has no manifest any more"),
            (self.entry and self.entry.is_left_out, f"has `discover: false` in {CHECKS_FILE}"),
            (self.guest.power is Power.UNKNOWN, "is on a node that does not report its state"),
            (self.guest.power is not Power.RUNNING, f"is {self.guest.power.value}"),
            (self.want and self.want.power is not Power.RUNNING, "is stopped in its manifest"),
            (not isinstance(self.guest.config, Known), "has an unreadable configuration"),
            (not self.has_link, "has no connected network card"),
        )
        return next((f"The guest {text}." for applies, text in reasons if applies), "")


def all_of(inputs: PlanInput, entries: tuple[ChecksEntry, ...]) -> dict[VmId, Candidate]:
    """Return each guest of the cluster."""
    owners = PlanBuilder(inputs).ownership
    wanted = {want.replica: want for want in inputs.desired.guests.values()}
    in_use = {guest.vmid: wanted.get(replica) for replica, guest in owners.owned.items()}
    marked = {*ownership.replicas(owners), *(one.vmid for one in owners.mismatched.values())}
    marked.update(vmid for vmids in owners.duplicates.values() for vmid in vmids)
    listed = guests_of(entries, inputs.observed.guests)
    return {
        vmid: Candidate(
            guest=guest,
            want=in_use.get(vmid),
            entry=listed.get(vmid),
            is_temporary=_is_temporary(guest),
            is_replaced=vmid in marked and in_use.get(vmid) is None,
        )
        for vmid, guest in sorted(inputs.observed.guests.items())
    }


def _is_temporary(guest: ObservedGuest) -> bool:
    mark = guest.config.value.mark if isinstance(guest.config, Known) else None
    return mark is not None and purpose_of(mark.service) is not None


def named(
    names: Iterable[str], guests: Mapping[VmId, Candidate], inputs: PlanInput, plan: Plan | None
) -> set[VmId]:
    """Return the guests with these names or VMIDs. The name of a service means all its guests.

    Raises:
        CommandError: if a name means no guest, or several.
    """
    found = set[VmId]()
    for text in names:
        try:
            meant = resolve(text, inputs, plan)
        except AmbiguousNameError as error:
            raise CommandError(str(error)) from None
        vmids = {vmid for vmid in (meant.vmid, meant.unmanaged_vmid) if vmid in guests}
        of_service = (one for one in guests.values() if one.want and one.want.service == text)
        vmids.update(one.guest.vmid for one in of_service)
        if not vmids:
            raise CommandError(f"Guest {text} was not found.", "`qlop status --all` lists all.")
        found.update(filter(None, vmids))
    return found


def groups(chosen: Collection[VmId], guests: Mapping[VmId, Candidate]) -> list[list[Candidate]]:
    """Return each chosen guest with its other replicas, because they have one manifest."""
    found: dict[object, list[Candidate]] = {}
    for vmid, one in guests.items():
        found.setdefault((one.want.service,) if one.want else vmid, []).append(one)
    return [group for group in found.values() if any(one.guest.vmid in chosen for one in group)]


def to_ask(tried: Collection[Candidate], guests: Mapping[VmId, Candidate]) -> list[ObservedGuest]:
    """Return the guests whose addresses are read: the tried ones, and others in their networks.

    A copy in another network has the address of its original, so that guest is asked too.
    """
    vmids = {candidate.guest.vmid for candidate in tried}
    originals = {candidate.original for candidate in tried}
    networks = {card.network for candidate in tried for card in candidate.connected}
    able = [
        candidate
        for candidate in guests.values()
        if candidate.is_on_network and candidate.can_report
    ]
    own = [
        candidate
        for candidate in able
        if candidate.guest.vmid in vmids or candidate.guest.vmid in originals
    ]
    others = [
        candidate
        for candidate in able
        if candidate.guest.vmid not in vmids and candidate.guest.vmid not in originals
    ]
    near = [candidate for candidate in others if _reaches(candidate, networks)]
    return [candidate.guest for candidate in (*own, *near[:NEIGHBOURS_MAX])]


def known_neighbours(
    asked: Collection[ObservedGuest], tried: Collection[Candidate], observed: Observed
) -> list[ObservedGuest]:
    """Return those of ``to_ask`` that are not tried, and have lately reported their addresses."""
    own = {candidate.guest.vmid for candidate in tried}
    return [guest for guest in asked if guest.vmid not in own and has_reported(guest, observed)]


def _reaches(candidate: Candidate, networks: Collection[tuple[str, str]]) -> bool:
    """Return whether a guest may have an address in one of these networks."""
    return any(
        (bridge, vlan) in {card.network, card.network_with(vlan)}
        for card in candidate.connected
        for bridge, vlan in networks
    )
