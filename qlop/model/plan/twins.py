"""Answer which other guests are, or may be, a copy that a person has restored in PVE.

A twin has a MAC address of the guest in the same network. A restore that still runs has no address
yet, and one with "Unique" has another: only a person can tell what these are.
``render.twin_guard`` looks again when root pastes a block.
"""

import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from enum import Enum
from functools import cached_property
from itertools import chain, combinations, permutations, product
from typing import Final

from qlop.model.addresses import reports
from qlop.model.addresses.guest_addresses import (
    disconnected_addresses,
    known_addresses,
    observed_addresses,
)
from qlop.model.features.protections.report import Protection
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.remedy import Command, Remedy, chained, command
from qlop.model.observed.address_report import SharedAddresses
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.observed.task_words import RESTORES
from qlop.model.observed.users import is_qlop
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import Accept
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.value_class import value_class

_MAC: Final = re.compile(r"(?:[0-9A-F]{2}:){5}[0-9A-F]{2}")
_MARGIN: Final = timedelta(days=1)
"""People also restore a guest before qlop learns of the failure."""
_NOTICED_IN: Final = timedelta(minutes=10)
"""The same margin, if qlop has seen the node fail."""
_LEFT_OFF_BY_HA: Final = frozenset({"stopped", "request_stop", "disabled", "error"})

_Network = tuple[str, str, str]
"""A bridge, a VLAN, and the node if the bridge does not leave it."""
_Use = frozenset[tuple[str, _Network]]
"""A fixed address, or all that a guest reports on a card. Two guests must not have the same."""


class Likeness(Enum):
    """What copies have in common."""

    MAC = "MAC address"
    ADDRESS = "IP address"
    NAME = "name"
    UNKNOWN = "unknown"
    """A guest was restored, and qlop has never read the others."""


@value_class
class Copies:
    """Guests in one network that have the value ``shared``, by VMID."""

    guests: tuple[ObservedGuest, ...]
    likeness: Likeness
    shared: str
    restored: VmId | None = None
    """The guest whose restore is the reason to take them for copies."""

    @property
    def vmids(self) -> frozenset[VmId]:
        """Return the VMIDs of the guests."""
        return frozenset(guest.vmid for guest in self.guests)

    @property
    def are_several(self) -> bool:
        """Return whether a guest and its copy are among them."""
        return len(self.guests) > 1 and self.restored in {None, *self.vmids}


class Twins:
    """The copies of any guest. The journal has the addresses of the guests that can't be read."""

    def __init__(self, inputs: PlanInput) -> None:
        self._inputs = inputs
        self._connected: dict[VmId, set[tuple[str, _Network]]] = {}

    def of(self, guest: ObservedGuest) -> list[ObservedGuest]:
        """Return the twins of a guest, by VMID, on whichever node it would be started."""
        others = {
            other.vmid: other for mac in self._macs(guest) for other in self._by_mac.get(mac, ())
        }
        others.pop(guest.vmid, None)
        return [
            other for _, other in sorted(others.items()) if self._nics(guest) & self._nics(other)
        ]

    def in_use(self, guest: ObservedGuest, own: Container[VmId] = ()) -> list[ObservedGuest]:
        """Return the twins that run, or start at boot. qlop itself looks after its ``own``."""
        twins = filter(_runs_or_will, self.of(guest))
        return [twin for twin in twins if twin.vmid not in own]

    def met_at_start(self, guest: ObservedGuest) -> list[tuple[ObservedGuest, Likeness]]:
        """Return the guests that would disturb one that starts, if they run.

        A guest that is off reports nothing. So its last report counts, and without one its name.
        """
        met: dict[VmId, Likeness] = {}
        for use in self._uses(guest):
            for other in self._by_use.get(use, ()):
                if met.get(other.vmid) is not Likeness.MAC:
                    met[other.vmid] = _likeness_of(use)
        for other in (*self._past_twins(guest), *self._inherited_twins(guest)):
            met.setdefault(other.vmid, Likeness.ADDRESS)
        for other in self._namesakes(guest):
            if self._has_address(guest) and self._has_address(other):
                continue
            if other.kind is guest.kind and self.share_network(guest, other):
                met.setdefault(other.vmid, Likeness.NAME)
        met.pop(guest.vmid, None)
        return [(self._inputs.observed.guests[vmid], met[vmid]) for vmid in sorted(met)]

    def holding_start(self, guest: ObservedGuest) -> list[ObservedGuest]:
        """Return the guests with its address beside which qlop does not start a guest.

        DHCP may give the address of a stopped guest to any other. So both must have had it at the
        same time, or have one name, as after a restore with "Unique".
        """
        running = (other for other in self._namesakes(guest) if other.power is Power.RUNNING)
        copies = [other for other in running if self._uses(guest) & self._uses(other)]
        past = (*self._past_twins(guest), *self._inherited_twins(guest))
        return copies + [other for other in past if not self._is_accepted(guest, other)]

    def awaited_clones(self, guest: ObservedGuest) -> Iterator[ObservedGuest]:
        """Yield the clones that began to boot beside a guest, and have not told their address."""
        observed = self._inputs.observed
        running = observed.usage.guests.keys() & self._inputs.past_twins.get(guest.vmid, {})
        for vmid in sorted(running & observed.guests.keys()):
            if guest.vmid not in self._inputs.past_twins.get(vmid, {}):
                continue  # It was deleted, and a new guest has its VMID.
            clone = observed.guests[vmid]
            is_booting = observed.usage.guests[vmid].uptime_s < agent_limits.BOOT.total_seconds()
            if is_booting and reports.can_report(clone, observed) and not self._has_address(clone):
                yield clone

    def remembered(self) -> dict[VmId, dict[VmId, SharedAddresses]]:
        """Return the next ``past_twins``. A pair stays until both run with different addresses.

        A guest also remembers a deleted twin, because a restore may bring that one back. An accepted
        pair is forgotten, because its acceptance ends when one guest is off.
        """
        guests = self._inputs.observed.guests
        present = {vmid: self._present_uses(guest) for vmid, guest in guests.items()}
        twins: dict[VmId, dict[VmId, SharedAddresses]] = {}
        for vmid, others in self._inputs.past_twins.items():
            for twin in others:
                if not (present.get(vmid) and present.get(twin)):
                    twins.setdefault(vmid, {})[twin] = others[twin]
        for use, together in (*self._with_same_use(present), *self._silent_clones(present)):
            addresses = frozenset(address for address, _ in use)
            for guest, other in permutations(together, 2):
                own = twins.setdefault(guest.vmid, {})
                shared = addresses | own[other.vmid].addresses if other.vmid in own else addresses
                fixed = self._fixed_beside(guest, shared)
                own[other.vmid] = SharedAddresses(addresses=shared, fixed=fixed)
        for order in self._acceptances:
            vmids = [VmId(int(name)) for name in order.other_names if name.isdecimal()]
            for vmid, twin in permutations(vmids, 2):
                twins.get(vmid, {}).pop(twin, None)
        return twins

    def share_network(self, first: ObservedGuest, second: ObservedGuest) -> bool:
        """Return whether two guests have connected NICs in one network."""
        networks = {network for _, network in self._connections(first)}
        return any(network in networks for _, network in self._connections(second))

    def doubt(
        self,
        guest: ObservedGuest,
        since: datetime,
        explained: Container[VmId],
        ask: Callable[[Questions], object],
        *,
        expects_copy: bool = False,
    ) -> str:
        """Return why a copy may exist since a failure, and what to do. Empty if there is no sign.

        If people were told to restore the guest, ``expects_copy`` lets weaker signs count. That
        reads the tasks of all guests, which is too slow for an emergency.
        """
        denial = f"If it is no copy in use, add `--not-replaced {guest.vmid}`."
        for task in self._restores(guest):
            is_alive = self._inputs.observed.is_online(task.node)
            if is_alive and not is_qlop(task.user, self._inputs.caller):
                return (
                    f"{task.user} is restoring guest {task.vmid}, which may be a copy of this one."
                    f" Run this command again when that has ended. {denial}"
                )

        namesakes = self._namesakes(guest)
        suspects = self._inputs.observed.guests.values() if expects_copy else namesakes
        candidates = [
            other.vmid
            for other in suspects
            if other.kind is guest.kind and other.vmid not in explained and _runs_or_will(other)
        ]
        if candidates:
            ask(Questions(deleted=frozenset(candidates)))
        vmids = {vmid for vmid in candidates if self._may_be_restored(vmid, since)}
        if expects_copy:
            vmids.update(other.vmid for other in (*namesakes, *self.of(guest)))
            vmids.update(set(candidates) - self._inputs.observed.guest_tasks.keys())
        vmids.discard(guest.vmid)
        if not vmids:
            return ""
        return (
            f"Guest {' or '.join(map(str, sorted(vmids)))} may have taken its place. If so, let it"
            f" run with {self._address_text(guest)}, and run this command again. {denial}"
        )

    def guard(self, guest: ObservedGuest) -> Command:
        """Return the check for root's block, with the twins and restores that the plan has seen."""
        seen = {twin.vmid for twin in self.of(guest)}
        seen.update(task.vmid for task in self._recent_restores if task.vmid is not None)
        own_user = self._inputs.caller.replace("!", ".")  # An interactive bash expands `!`.
        return command("alone", own_user or "nobody", *sorted(seen))

    def in_one_network(self, suspected: Iterable[Sequence[VmId]] = ()) -> list[Copies]:
        """Return all copies that reach each other from where they are, if they run.

        Groups that were ``suspected`` before need no restore task: PVE lists that only for a while.
        """
        groups: dict[frozenset[VmId], Copies] = {}
        for mac, guests in sorted(item for item in self._by_mac.items() if len(item[1]) > 1):
            by_network: dict[_Network, list[ObservedGuest]] = {}
            for guest in _by_vmid(guests):
                for address, network in self._connections(guest):
                    if address == mac:
                        by_network.setdefault(network, []).append(guest)
            for together in by_network.values():
                copies = Copies(guests=tuple(together), likeness=Likeness.MAC, shared=mac)
                if copies.are_several:
                    groups.setdefault(copies.vmids, copies)
        alike = (*self._restored_copies(), *self._still_alike(suspected), *self._rivals())
        for copies in (*self._same_reports(), *alike):
            if not any(copies.vmids <= vmids for vmids in groups):
                groups[copies.vmids] = copies
        return [*groups.values()]

    def starts_by_itself(self, guest: ObservedGuest) -> bool:
        """Return whether PVE HA or the boot of its node starts a guest, or may start it."""
        if guest.ha_state not in {"", "ignored"}:  # A boot leaves these guests to PVE HA.
            return is_started_by_ha(guest)
        if isinstance(guest.config, Known):
            return guest.config.value.options.get("onboot") == "1"
        known = self._inputs.history.last_known.get(guest.vmid)
        if known is None or known.hardware is None:
            return True
        is_old_record = bool(known.hardware.volumes) and not known.hardware.disks
        return known.hardware.starts_at_boot or is_old_record

    @cached_property
    def never_seen(self) -> list[ObservedGuest]:
        """Return the guests of offline nodes whose addresses qlop does not know."""
        unknown = []
        for guest in self._offline:
            known = self._inputs.history.last_known.get(guest.vmid)
            if known is None or (known.hardware is None and not known.claims):
                unknown.append(guest)
        return unknown

    def _restored_copies(self) -> Iterator[Copies]:
        """Yield what people may have restored with "Unique", or from a guest that is unknown.

        The copy is compared with each guest that has its address. Names are compared only with the
        guests whose node has failed before the restore.
        """
        for task in self._recent_restores:
            copy = self._inputs.observed.guests.get(task.vmid) if task.vmid else None
            if copy is None or is_qlop(task.user, self._inputs.caller):
                continue
            lost = [guest for guest in self._offline if self._has_failed_before(guest, task)]
            for other in (*self._with_address_of(copy), *lost):
                yield from self._alike(copy, other, restored=copy.vmid)
            yield from self._beside_unknown(copy, {guest.vmid for guest in lost})

    def _past_twins(self, guest: ObservedGuest) -> Iterator[ObservedGuest]:
        """Yield the guests that still have the addresses which they have shared with this one."""
        past = self._inputs.past_twins
        for vmid, shared in sorted(past.get(guest.vmid, {}).items()):
            other = self._inputs.observed.guests.get(vmid)
            if other is None or guest.vmid not in past.get(vmid, {}):
                continue  # It was deleted. A new guest may have its VMID.
            if self._fixed_beside(guest, shared.addresses) != shared.fixed:
                continue
            if self._still_has(other, self._uses(guest), shared):
                yield other

    def _inherited_twins(self, guest: ObservedGuest) -> Iterator[ObservedGuest]:
        """Yield the past twins of the guests that a restored one continues. It has no report yet."""
        past = self._inputs.past_twins
        guests = self._inputs.observed.guests
        for earlier, vmid in product(self._continued(guest), sorted(past.keys() & guests.keys())):
            if shared := past[vmid].get(earlier):
                if self._still_has(guests[vmid], self._expected(guest, shared), shared):
                    yield guests[vmid]

    def _continued(self, guest: ObservedGuest) -> set[VmId]:
        """Return the VMIDs of a guest and of those before it, from its restore until it runs."""
        records = self._inputs.history.last_known
        known = records.get(guest.vmid)
        if known is None or not known.unstarted_backup:
            return set()
        mark = _mark_of(guest)
        deleted = {turn.vmid for turn in mark.line} if mark else set()
        return deleted | {vmid for vmid in records if records[vmid].replica == known.replica}

    def _expected(self, guest: ObservedGuest, shared: SharedAddresses) -> set[_Use]:
        """Return the addresses of a restored guest: the shared ones, unless PVE gives it others."""
        fixed = self._fixed_addresses(guest)
        networks = {network for _, network in self._connections(guest)}
        networks -= {network for ip, network in chain.from_iterable(fixed) if ":" not in ip}
        return fixed | {frozenset(product(shared.addresses, [network])) for network in networks}

    def _still_has(self, twin: ObservedGuest, uses: set[_Use], shared: SharedAddresses) -> bool:
        pairs = product(uses, self._present_uses(twin) or self._uses(twin))
        return any(_still_shared(ours, theirs, shared.addresses) for ours, theirs in pairs)

    def _fixed_beside(self, guest: ObservedGuest, addresses: frozenset[str]) -> frozenset[str]:
        """Return the fixed addresses of a guest in the networks in which it has ``addresses``."""
        claims = chain.from_iterable(self._uses(guest))
        networks = {network for address, network in claims if address in addresses}
        fixed = chain.from_iterable(self._fixed_addresses(guest))
        return frozenset(address for address, network in fixed if network in networks)

    def _is_accepted(self, first: ObservedGuest, second: ObservedGuest) -> bool:
        pairs = [{str(vmid), str(second.vmid)} for vmid in (first.vmid, *self._continued(first))]
        accepted = (order.other_names for order in self._acceptances)
        return any(pair.issubset(names) for pair, names in product(pairs, accepted))

    @cached_property
    def _acceptances(self) -> list[Accept]:
        orders = in_force(self._inputs.orders, self._inputs.now).accepted
        return [order for order in orders if order.risk == Protection.NO_TWINS.value]

    def _present_uses(self, guest: ObservedGuest) -> set[_Use]:
        """Return the addresses with which a guest runs now. Empty if they are unknown."""
        observed = self._inputs.observed
        if guest.power is not Power.RUNNING:
            return set()
        if reports.has_reported(guest, observed):
            return set(self._reported(guest))
        # PVE lists a stopped VM as running during its backup.
        if reports.can_report(guest, observed) or guest.lock:
            return set()
        return self._fixed_addresses(guest)

    def _same_reports(self) -> Iterator[Copies]:
        """Yield the running guests that report only the same IPv4 addresses on a card."""
        observed = self._inputs.observed
        uses = {}
        for vmid in observed.usage.addresses.keys() & observed.guests.keys():
            if reports.has_reported(observed.guests[vmid], observed):
                uses[vmid] = self._present_uses(observed.guests[vmid])
        alike = [(min(use)[0], guests) for use, guests in self._with_same_use(uses)]
        for shared, guests in sorted(
            alike, key=lambda found: (-len(found[1]), found[0], found[1][0].vmid)
        ):
            yield Copies(guests=guests, likeness=Likeness.ADDRESS, shared=shared)

    def _silent_clones(
        self, present: Mapping[VmId, set[_Use]]
    ) -> Iterator[tuple[_Use, tuple[ObservedGuest, ...]]]:
        """Yield each address of a guest whose clone runs beside it. Until it reports, it may have it."""
        guests = self._inputs.observed.guests
        for clone in guests.values():
            mark = _mark_of(clone)
            if mark is None or clone.power is not Power.RUNNING or present[clone.vmid]:
                continue
            for use in present.get(mark.vmid, ()):
                if self.share_network(clone, guests[mark.vmid]):
                    yield use, (guests[mark.vmid], clone)

    def _with_same_use(
        self, uses: Mapping[VmId, set[_Use]]
    ) -> Iterator[tuple[_Use, tuple[ObservedGuest, ...]]]:
        """Yield each group of addresses that several guests have, with these guests."""
        groups: dict[_Use, dict[VmId, ObservedGuest]] = {}
        for vmid, own in uses.items():
            for use in own:
                groups.setdefault(use, {})[vmid] = self._inputs.observed.guests[vmid]
        with_claim: dict[tuple[str, _Network], list[_Use]] = {}
        for key in groups:
            for claim in key:
                with_claim.setdefault(claim, []).append(key)
        for key in groups:
            rarest = min((with_claim[claim] for claim in key), key=len)
            wider = (groups[other] for other in rarest if reports.covers(other, key))
            together = {vmid: guest for group in wider for vmid, guest in group.items()}
            if len(together) > 1:
                yield key, _by_vmid(together.values())

    def _reported(self, guest: ObservedGuest) -> Iterator[_Use]:
        """Yield the groups of addresses in the last report of a guest, however old it is."""
        report = self._inputs.observed.usage.addresses.get(guest.vmid)
        addresses = report.addresses if report else self._inputs.last_addresses.get(guest.vmid)
        if addresses:
            for claims in reports.signatures(guest, addresses):
                yield frozenset((ip, self._network(guest, *where)) for ip, *where in claims)

    def _uses(self, guest: ObservedGuest) -> set[_Use]:
        """Return the addresses of a guest in PVE, in its manifest, and in its last report."""
        return {*self._fixed(guest), *self._reported(guest)}

    def _fixed_addresses(self, guest: ObservedGuest) -> set[_Use]:
        return {use for use in self._fixed(guest) if _likeness_of(use) is Likeness.ADDRESS}

    def _fixed(self, guest: ObservedGuest) -> set[_Use]:
        fixed = set(self._connections(guest))
        known = self._inputs.history.last_known.get(guest.vmid)
        if fixed and known is not None and known.replica is not None:
            want = self._inputs.desired.guests.get(GuestName(known.name))
            stated = set(known_addresses(want, guest)) - set(observed_addresses(guest))
            fixed.update((ip, self._network(guest, *where)) for ip, *where in stated)
        return {frozenset({address}) for address in fixed}

    def _has_address(self, guest: ObservedGuest) -> bool:
        return Likeness.ADDRESS in map(_likeness_of, self._uses(guest))

    @cached_property
    def _by_use(self) -> dict[_Use, list[ObservedGuest]]:
        index: dict[_Use, list[ObservedGuest]] = {}
        for guest in self._inputs.observed.guests.values():
            for use in self._uses(guest):
                index.setdefault(use, []).append(guest)
        return index

    def _still_alike(self, suspected: Iterable[Sequence[VmId]]) -> Iterator[Copies]:
        everyone = self._inputs.observed.guests
        for vmids in suspected:
            guests = [everyone[vmid] for vmid in vmids if vmid in everyone]
            for first, second in combinations(guests, 2):
                yield from self._alike(first, second)
            for guest in guests:
                yield from self._beside_unknown(guest, vmids)

    def _rivals(self) -> Iterator[Copies]:
        """Yield the guests whose address another one has taken, with or without a restore."""
        for guest in self._offline:
            for other in self._with_address_of(guest):
                if other.power is Power.RUNNING:
                    yield from self._alike(guest, other)

    def _alike(
        self, first: ObservedGuest, second: ObservedGuest, restored: VmId | None = None
    ) -> Iterator[Copies]:
        """Yield two guests with different MACs, if they share an address or a name."""
        ours, theirs = self._connections(first), self._connections(second)
        addresses = sorted(address for address, _ in ours & theirs)
        if first.vmid == second.vmid or any(map(_MAC.fullmatch, addresses)):
            return
        names = self._names(first) & self._names(second)
        if addresses:
            likeness, shared = Likeness.ADDRESS, addresses[0]
        elif names and first.kind is second.kind and self.share_network(first, second):
            likeness, shared = Likeness.NAME, min(names)
        else:
            return
        guests = _by_vmid((first, second))
        yield Copies(guests=guests, likeness=likeness, shared=shared, restored=restored)

    def _beside_unknown(self, copy: ObservedGuest, lost: Container[VmId]) -> Iterator[Copies]:
        unknown = [old for old in self.never_seen if old.vmid in lost and old.kind is copy.kind]
        if unknown and self._connections(copy):
            yield Copies(
                guests=_by_vmid((copy, *unknown)),
                likeness=Likeness.UNKNOWN,
                shared=str(copy.vmid),
                restored=copy.vmid,
            )

    def _has_failed_before(self, guest: ObservedGuest, task: ObservedTask) -> bool:
        outage = self._inputs.history.offline_nodes.get(guest.node)
        if outage is not None and not outage.is_exact:
            return True
        since = self._inputs.now if outage is None else outage.since
        return task.started_at > since + self._inputs.cluster_ahead - _NOTICED_IN

    def _with_address_of(self, guest: ObservedGuest) -> list[ObservedGuest]:
        others: list[ObservedGuest] = []
        for connection in sorted(self._connections(guest)):
            if not _MAC.fullmatch(connection[0]):
                others += self._by_connection[connection]
        return others

    def _connections(self, guest: ObservedGuest) -> set[tuple[str, _Network]]:
        """Return the MAC and IP addresses of the connected NICs, each with its network."""
        if guest.vmid not in self._connected:
            claims = set() if guest.template else self._claims(guest) - self._disconnected(guest)
            self._connected[guest.vmid] = {
                (address, self._network(guest, bridge, vlan))
                for address, bridge, vlan in claims
                if bridge
            }
        return self._connected[guest.vmid]

    def _disconnected(self, guest: ObservedGuest) -> set[AddressClaim]:
        if isinstance(guest.config, Known):
            return set(disconnected_addresses(guest))
        known = self._inputs.history.last_known.get(guest.vmid)
        return set(known.hardware.disconnected if known and known.hardware else ())

    def _network(self, guest: ObservedGuest, name: str, vlan: str) -> _Network:
        bridge = self._inputs.observed.offers.site.bridges.get(guest.node, {}).get(name)
        is_local = bridge is not None and bridge.lacks_port
        return name, "" if vlan == "1" else vlan, guest.node if is_local else ""

    @cached_property
    def _by_connection(self) -> dict[tuple[str, _Network], list[ObservedGuest]]:
        index: dict[tuple[str, _Network], list[ObservedGuest]] = {}
        for guest in self._inputs.observed.guests.values():
            for connection in self._connections(guest):
                index.setdefault(connection, []).append(guest)
        return index

    @cached_property
    def _offline(self) -> list[ObservedGuest]:
        observed = self._inputs.observed
        guests = (guest for guest in observed.guests.values() if not guest.template)
        return [guest for guest in guests if not observed.is_online(guest.node)]

    def _address_text(self, guest: ObservedGuest) -> str:
        macs = ", ".join(sorted(self._macs(guest))) or "unknown"
        return f"the network and the MAC address of guest {guest.vmid} ({macs})"

    def _restores(self, guest: ObservedGuest) -> list[ObservedTask]:
        verb = "qmrestore" if guest.kind is GuestKind.VM else "vzrestore"
        running = (task for task in self._recent_restores if not task.exit_status)
        return [task for task in running if task.verb == verb and task.vmid != guest.vmid]

    def _may_be_restored(self, vmid: VmId, since: datetime) -> bool:
        inputs = self._inputs
        older = inputs.observed.guest_tasks.get(vmid)
        if isinstance(older, Unknown):
            return True
        earliest = since + inputs.cluster_ahead - _MARGIN
        return any(
            task.vmid == vmid and task.verb in RESTORES and task.started_at > earliest
            for task in (
                *self._recent_restores,
                *(older.value if isinstance(older, Known) else ()),
            )
        )

    def _names(self, guest: ObservedGuest) -> set[str]:
        names = {guest.name}
        if known := self._inputs.history.last_known.get(guest.vmid):
            names.add(known.name)  # PVE forgets the names on an offline node.
        return names - {""}

    def _namesakes(self, guest: ObservedGuest) -> list[ObservedGuest]:
        named = (other for name in self._names(guest) for other in self._by_name.get(name, ()))
        return [other for other in named if other.vmid != guest.vmid]

    def _claims(self, guest: ObservedGuest) -> set[AddressClaim]:
        known = self._inputs.history.last_known.get(guest.vmid)
        if known is not None and not isinstance(guest.config, Known):
            return set(known.claims)
        return set(observed_addresses(guest))

    def _nics(self, guest: ObservedGuest) -> set[AddressClaim]:
        return {claim for claim in self._claims(guest) if _MAC.fullmatch(claim[0])}

    def _macs(self, guest: ObservedGuest) -> set[str]:
        if guest.template:
            return set()
        if isinstance(guest.config, Known) and not guest.config.value.pending:  # This is faster.
            return {nic.mac.upper() for nic in guest.config.value.nics.values() if nic.mac}
        return {mac for mac, _, _ in self._nics(guest)}

    @cached_property
    def _recent_restores(self) -> list[ObservedTask]:
        return [task for task in self._inputs.observed.tasks if task.verb in RESTORES]

    @cached_property
    def _by_mac(self) -> dict[str, list[ObservedGuest]]:
        index: dict[str, list[ObservedGuest]] = {}
        for guest in self._inputs.observed.guests.values():
            for mac in self._macs(guest):
                index.setdefault(mac, []).append(guest)
        return index

    @cached_property
    def _by_name(self) -> dict[str, list[ObservedGuest]]:
        index: dict[str, list[ObservedGuest]] = {}
        for guest in self._inputs.observed.guests.values():
            index.setdefault(guest.name, []).append(guest)
        return index


def choice_text(twin: ObservedGuest, managed_as: str = "") -> str:
    """Return why a guest stays off, and how to go on with either of the two."""
    text = (
        f"Guest {twin.vmid} has its MAC address, so this one stays off. To get this one back"
        f" instead, stop guest {twin.vmid}, turn its Start at boot off, and plan again."
    )
    if not managed_as:
        return text
    return (
        f"{text} To go on with guest {twin.vmid}, paste the block if there is one. Then run"
        f" `qlop release {managed_as}`, and `qlop claim {managed_as} {twin.vmid}`. If its manifest"
        f" has a VMID, write `vmid: {twin.vmid}` there."
    )


def way_to_stop(guest: ObservedGuest, managed_as: str) -> Remedy:
    """Return the sentence with the commands that keep a guest of an online node off."""
    tool, prefix = ("qm", "vm") if guest.kind is GuestKind.VM else ("pct", "ct")
    steps = [command(tool, "set", guest.vmid, "--onboot", 0)]
    if is_started_by_ha(guest):
        resource = f"{prefix}:{guest.vmid}"
        steps.append(command("ha-manager", "set", resource, "--state", "stopped"))
    elif guest.power is not Power.STOPPED:
        steps.append(command(tool, "shutdown", guest.vmid))
    release = Remedy()
    if managed_as:  # Otherwise its manifest would start it again.
        release = Remedy(command("qlop", "release", managed_as), ", and then ")
    start = f" To keep guest {guest.vmid} off, run "
    return Remedy(start, release, f"on {guest.node}: ", chained(steps), ".")


def is_started_by_ha(guest: ObservedGuest) -> bool:
    """Return whether PVE HA keeps a guest running."""
    return guest.ha_state not in {"", "ignored", *_LEFT_OFF_BY_HA}


def _still_shared(ours: _Use, theirs: _Use, shared: frozenset[str]) -> bool:
    """Return whether one card has only shared addresses, and the other one has them too.

    A floating address is left if one guest gets an address of its own.
    """
    smaller, larger = sorted((ours, theirs), key=len)
    return smaller <= larger and all(address in shared for address, _ in smaller)


def _mark_of(guest: ObservedGuest) -> OwnerMark | None:
    """Return the owner mark in the notes. A clone has that of its original."""
    return guest.config.value.mark if isinstance(guest.config, Known) else None


def _likeness_of(use: _Use) -> Likeness:
    address, _ = min(use)
    return Likeness.MAC if _MAC.fullmatch(address) else Likeness.ADDRESS


def _by_vmid(guests: Iterable[ObservedGuest]) -> tuple[ObservedGuest, ...]:
    return tuple(sorted(guests, key=lambda guest: guest.vmid))


def _runs_or_will(guest: ObservedGuest) -> bool:
    if guest.template or not isinstance(guest.config, Known):
        return False
    return guest.power is not Power.STOPPED or guest.config.value.options.get("onboot") == "1"
