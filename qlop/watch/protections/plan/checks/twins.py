"""Find the guests that run twice, or will after the next boot of a node.

``model.plan.twins`` says which guests are copies. This module judges whether they meet.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import combinations
from typing import Final

from qlop.model.addresses import reports
from qlop.model.features.protections.report import FoundFault, Protection, ProtectionResult
from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.text import names_text
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.relocation import relocation_of
from qlop.model.plan.twins import Copies, Likeness, Twins
from qlop.model.reading import Known
from qlop.watch.protections.plan.check_context import CheckContext
from qlop.watch.protections.plan.twin_faults import TwinFaults

_LIST_LAGS: Final = timedelta(seconds=45)
"""PVE's list shows the end of a lock at once, and the end of a process some seconds later."""
_WORK_TAKES: Final = timedelta(minutes=5)
"""A person who restores a test copy disconnects it within this time."""
_REBOOT_TAKES: Final = timedelta(minutes=10)
_STAYS_OFF_AFTER: Final = timedelta(minutes=2)
"""qlop, PVE HA or a person starts a guest again within this time."""


class TwinCheck:
    """The check that finds guests which run twice, or will after the boot of a node.

    It remembers which guests were busy. PVE lists a stopped VM as running during its backup.
    """

    def __init__(self) -> None:
        self._busy_at: dict[VmId, datetime] = {}
        self._off_since: dict[VmId, datetime] = {}

    def __call__(self, context: CheckContext) -> Iterator[ProtectionResult]:
        """Yield the result of the cluster, and one for each offline node with unknown guests."""
        inputs = context.inputs
        busy_at = {vmid: at for vmid, at in self._busy_at.items() if inputs.now - at < _LIST_LAGS}
        for guest in inputs.observed.guests.values():
            if guest.lock in {"backup", "create", "migrate", "rollback"}:
                busy_at[guest.vmid] = inputs.now
        self._busy_at = busy_at
        self._off_since = {
            vmid: self._off_since.get(vmid, inputs.now)
            for vmid, guest in inputs.observed.guests.items()
            if guest.power is Power.STOPPED
        }
        left_off = {
            vmid for vmid, at in self._off_since.items() if inputs.now - at >= _STAYS_OFF_AFTER
        }
        twins = Twins(inputs)
        yield _Judge(context, twins, set(busy_at), left_off).result()
        yield from _unknown_guests(twins)


def _unknown_guests(twins: Twins) -> Iterator[ProtectionResult]:
    by_node: dict[NodeName, list[str]] = {}
    for guest in twins.never_seen:
        by_node.setdefault(guest.node, []).append(str(guest.vmid))
    for node, vmids in by_node.items():
        reason = (
            f"The node is offline, and qlop has never read these guests: {names_text(vmids)}."
            " If one of them was restored on another node, both may run after the boot."
        )
        yield ProtectionResult(
            protection=Protection.NO_TWINS, node=node, is_hidden=True, unread=reason
        )


class _Judge:
    def __init__(
        self, context: CheckContext, twins: Twins, busy: set[VmId], left_off: set[VmId]
    ) -> None:
        self._inputs = context.inputs
        self._observed = context.inputs.observed
        self._twins = twins
        self._busy = busy
        self._left_off = left_off
        self._faults = TwinFaults(context)
        self._earlier = context.before.faults_of(Protection.NO_TWINS)
        self._told: set[VmId] = set()
        for active in context.before.broken.values():
            if active.protection is Protection.NO_TWINS:
                self._told.update(active.fault.guests)

    def result(self) -> ProtectionResult:
        guests = self._observed.guests
        undecided: set[VmId] = set()
        unproven: set[VmId] = set()
        for fault in self._earlier:
            present = [guests[vmid] for vmid in fault.guests if vmid in guests]
            if fault.is_outage and any(map(self._is_offline, present)):
                unproven.update(fault.guests)  # A node that is only cut off still runs its guests.
            elif len(present) > 1 and any(map(self._is_unclear, present)):
                undecided.update(self._told.intersection(fault.guests))

        # A guest that has got its own MAC address is no copy just because it has kept its name.
        suspected = [
            fault.guests
            for fault in self._earlier
            if fault.cause != Likeness.MAC.name.lower() and self._told.issuperset(fault.guests)
        ]
        faults = []
        for copies in self._twins.in_one_network(suspected):
            in_use = replace(copies, guests=tuple(filter(self._is_in_use, copies.guests)))
            if in_use.are_several and not in_use.vmids <= undecided:
                faults.append(self._fault(in_use))
        for fault in filter(self._may_share_address, self._earlier):
            undecided.update(self._told.intersection(fault.guests))
        # The deletion of a copy mends the fault too.
        working = (guests.keys() | self._told) - undecided - unproven
        return ProtectionResult(
            protection=Protection.NO_TWINS,
            faults=tuple(faults),
            working=frozenset(map(str, working)),
            undecided=frozenset(map(str, undecided)),
        )

    def _may_share_address(self, fault: FoundFault) -> bool:
        """Return whether guests with one IP address may be missing only for lack of a report."""
        if fault.cause != Likeness.ADDRESS.name.lower():
            return False
        present = (self._observed.guests.get(vmid) for vmid in fault.guests)
        in_use = [guest for guest in present if guest and guest.vmid not in self._left_off]
        return any(
            self._twins.share_network(*pair) and any(map(self._owes_report, pair))
            for pair in combinations(in_use, 2)
        )

    def _owes_report(self, guest: ObservedGuest) -> bool:
        """Return whether a guest has just stopped, or has not told its address since a start."""
        if guest.power is Power.STOPPED:
            return True
        report = reports.current(guest, self._observed)
        is_fresh = report is not None and not report.is_outdated
        return not is_fresh and bool(reports.open_cards(guest, self._observed))

    def _fault(self, copies: Copies) -> FoundFault:
        running = [guest for guest in copies.guests if self._runs(guest)]
        if len(running) > 1 and copies.likeness in {Likeness.MAC, Likeness.ADDRESS}:
            return self._faults.outage(replace(copies, guests=tuple(running)))
        return replace(self._faults.danger(copies), patience=self._delay(copies))

    def _delay(self, copies: Copies) -> timedelta:
        if copies.vmids <= self._told:
            return timedelta()
        if not any(map(self._is_offline, copies.guests)):
            return _WORK_TAKES
        is_copy = copies.likeness is Likeness.MAC or copies.restored is not None
        return timedelta() if is_copy else _REBOOT_TAKES

    def _is_offline(self, guest: ObservedGuest) -> bool:
        return not self._observed.is_online(guest.node)

    def _is_unclear(self, guest: ObservedGuest) -> bool:
        if self._is_offline(guest):
            return False  # Its record says what the boot will do.
        if guest.vmid in self._busy or not isinstance(guest.config, Known):
            return True
        return guest.power not in {Power.RUNNING, Power.STOPPED}

    def _runs(self, guest: ObservedGuest) -> bool:
        return guest.power is Power.RUNNING and guest.vmid not in self._busy

    def _is_in_use(self, guest: ObservedGuest) -> bool:
        if guest.lock == "create" or self._lacks_disks(guest):
            return False
        return self._runs(guest) or self._twins.starts_by_itself(guest)

    def _lacks_disks(self, guest: ObservedGuest) -> bool:
        """Return whether `qlop restore --node` has moved only the configuration of a guest."""
        moved = relocation_of(self._inputs, guest.vmid)
        if moved is None or not moved.is_moved or moved.has_run:
            return False
        return moved.order.means is Means.BACKUP and bool(moved.local_volumes)
