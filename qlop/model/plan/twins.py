"""Answer which other guests are, or may be, a copy that a person has restored in PVE.

A twin has a MAC address of the guest in the same network. A restore that still runs has no address
yet, and one with "Unique" has another: only a person can tell what these are.
``render.twin_guard`` looks again when root pastes a block.
"""

import re
from collections.abc import Callable, Container, Iterable
from datetime import datetime, timedelta
from functools import cached_property
from typing import Final

from qlop.model.addresses.guest_addresses import observed_addresses
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.observed.task_words import RESTORES
from qlop.model.observed.users import is_qlop
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown

_MAC: Final = re.compile(r"(?:[0-9A-F]{2}:){5}[0-9A-F]{2}")
_MARGIN: Final = timedelta(days=1)
"""People also restore a guest before qlop learns of the failure."""


class Twins:
    """The copies of any guest. The journal has the addresses of the guests that can't be read."""

    def __init__(self, source: PlanInput) -> None:
        self._source = source

    def of(self, guest: ObservedGuest) -> list[ObservedGuest]:
        """Return the twins of a guest, by VMID."""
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
            is_alive = self._source.observed.is_online(task.node)
            if is_alive and not is_qlop(task.user, self._source.caller):
                return (
                    f"{task.user} is restoring guest {task.vmid}, which may be a copy of this one."
                    f" Run this command again when that has ended. {denial}"
                )

        namesakes = self._namesakes(guest)
        everyone = self._source.observed.guests.values()
        candidates = [
            other.vmid
            for other in (everyone if expects_copy else namesakes)
            if other.kind is guest.kind and other.vmid not in explained and _runs_or_will(other)
        ]
        if candidates:
            ask(Questions(deleted=frozenset(candidates)))
        vmids = {vmid for vmid in candidates if self._may_be_restored(vmid, since)}
        if expects_copy:
            vmids.update(other.vmid for other in (*namesakes, *self.of(guest)))
            vmids.update(set(candidates) - self._source.observed.guest_tasks.keys())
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
        own_user = self._source.caller.replace("!", ".")  # An interactive bash expands `!`.
        return command("alone", own_user or "nobody", *sorted(seen))

    def _address_text(self, guest: ObservedGuest) -> str:
        macs = ", ".join(sorted(self._macs(guest))) or "unknown"
        return f"the network and the MAC address of guest {guest.vmid} ({macs})"

    def _restores(self, guest: ObservedGuest) -> list[ObservedTask]:
        verb = "qmrestore" if guest.kind is GuestKind.VM else "vzrestore"
        running = (task for task in self._recent_restores if not task.exit_status)
        return [task for task in running if task.verb == verb and task.vmid != guest.vmid]

    def _may_be_restored(self, vmid: VmId, since: datetime) -> bool:
        source = self._source
        older = source.observed.guest_tasks.get(vmid)
        if isinstance(older, Unknown):
            return True
        earliest = since + source.cluster_ahead - _MARGIN
        return any(
            task.vmid == vmid and task.verb in RESTORES and task.started_at > earliest
            for task in (
                *self._recent_restores,
                *(older.value if isinstance(older, Known) else ()),
            )
        )

    def _namesakes(self, guest: ObservedGuest) -> list[ObservedGuest]:
        names = {guest.name}
        if known := self._source.history.last_known.get(guest.vmid):
            names.add(known.name)  # PVE forgets the names on an offline node.
        named = (other for name in names if name for other in self._by_name.get(name, ()))
        return [other for other in named if other.vmid != guest.vmid]

    def _nics(self, guest: ObservedGuest) -> set[AddressClaim]:
        claims: Iterable[AddressClaim] = observed_addresses(guest)
        known = self._source.history.last_known.get(guest.vmid)
        if known is not None and not isinstance(guest.config, Known):
            claims = known.claims
        return {claim for claim in claims if _MAC.fullmatch(claim[0])}

    def _macs(self, guest: ObservedGuest) -> set[str]:
        if guest.template:
            return set()
        if isinstance(guest.config, Known) and not guest.config.value.pending:  # This is faster.
            return {nic.mac.upper() for nic in guest.config.value.nics.values() if nic.mac}
        return {mac for mac, _, _ in self._nics(guest)}

    @cached_property
    def _recent_restores(self) -> list[ObservedTask]:
        return [task for task in self._source.observed.tasks if task.verb in RESTORES]

    @cached_property
    def _by_mac(self) -> dict[str, list[ObservedGuest]]:
        index: dict[str, list[ObservedGuest]] = {}
        for guest in self._source.observed.guests.values():
            for mac in self._macs(guest):
                index.setdefault(mac, []).append(guest)
        return index

    @cached_property
    def _by_name(self) -> dict[str, list[ObservedGuest]]:
        index: dict[str, list[ObservedGuest]] = {}
        for guest in self._source.observed.guests.values():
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


def _runs_or_will(guest: ObservedGuest) -> bool:
    if guest.template or not isinstance(guest.config, Known):
        return False
    return guest.power is not Power.STOPPED or guest.config.value.options.get("onboot") == "1"
