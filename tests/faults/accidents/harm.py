"""Detect changes that harm guests, such as downtime or duplicate addresses."""

from collections.abc import Callable, Collection, Iterator
from typing import override

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import drives
from pvesim.guests.applications import serves
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.desired.state import Desired
from qlop.model.history.records import JournalRecord
from qlop.ports import Method, PveCall
from tests.scenarios.invariants import Invariants, mark_of

_INTERRUPTING = (
    "/status/shutdown",
    "/status/stop",
    "/status/reboot",
    "/status/reset",
    "/agent/exec",
    "/rollback",
)


class HarmDetector(Invariants):
    """Reports guests that are created twice, stopped without a reason, or share an address."""

    may_interrupt: frozenset[str] = frozenset()
    """Services that a manifest or a person wants stopped, migrated or replaced."""

    def __init__(
        self,
        world: World,
        records: list[JournalRecord],
        adopted: Callable[[], Collection[int]] = frozenset,
        refused: Collection[int] = (),
    ) -> None:
        """Watch ``world``."""
        super().__init__(world, records, adopted, refused)
        self.counts: dict[str, int] = {}
        self._have_run: set[tuple[str, str]] = set()

    @override
    def check(self, call: PveCall, desired: Desired | None) -> None:
        """Report the harm that a change would do now."""
        self._note_running()
        super().check(call, desired)
        what = f"{call.method.value} {call.path}"
        self.counts[call.route] = self.counts.get(call.route, 0) + 1
        created = mark_of(str(call.params.get("description", "")))
        if call.route.endswith(("/clone", "/qemu", "/lxc")) and created is not None:
            replica = created[2], created[3]
            if replica in self._have_run and not (created["nth"] or created["until"]):
                self.broken.append(
                    f"{what} creates {'/'.join(replica)} again, although it has run"
                )
        guest = self._world.guests.get(int(call.at.get("vmid", 0)))
        mark = mark_of(guest.config.get("description", "")) if guest is not None else None
        if guest is None or mark is None or mark["until"]:
            return  # A copy (``until``) has no users, and no connection to other guests.
        if call.route.endswith(("/status/start", "/status/resume")):
            self._check_addresses(guest.vmid, what)
        if call.route.endswith(_INTERRUPTING) or call.method is Method.DELETE:
            self._check_interruption(guest, mark[2], what)

    @override
    def record_cycle(self, result: CycleResult) -> None:
        """Remember which guests run."""
        self._note_running()

    def _note_running(self) -> None:
        for guest in self._world.guests.values():
            mark = mark_of(guest.config.get("description", ""))
            if mark is not None and guest.is_running and int(mark[4]) == guest.vmid:
                self._have_run.add((mark[2], mark[3]))

    def _check_interruption(self, guest: Guest, service: str, what: str) -> None:
        has_users = guest.is_running and answers(self._world, guest)
        if has_users and service not in self.may_interrupt:
            self.broken.append(f"{what} interrupts {service} without a reason")

    def _check_addresses(self, vmid: int, what: str) -> None:
        mine = set(_addresses(self._world.guests[vmid]))
        for guest in self._world.guests.values():
            twice = mine & set(_addresses(guest))
            if guest.vmid != vmid and guest.is_running and twice:
                self.broken.append(f"{what} uses {min(twice)}, the address of {guest.vmid}")


def answers(world: World, guest: Guest) -> bool:
    """Return whether the first service in a guest answers its users."""
    served = serves(world, guest) if world.nodes[guest.node].up else None
    return served is not None and served.status == 200 and served.delay_s == 0


def _addresses(guest: Guest) -> Iterator[str]:
    for key, value in guest.config.items():
        if not key.startswith(("net", "ipconfig")):
            continue
        options = drives.parse(value)
        address = options.get("ip", "").partition("/")[0]
        if address and address not in {"dhcp", "manual", "auto"}:
            yield address
        mac = next(
            (options[name] for name in ("virtio", "e1000", "hwaddr") if name in options), ""
        )
        if mac:
            yield mac.upper()
