"""A site for some checks: one qlop, its manifests, and a tiny guest of each kind."""

import itertools
import re
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import IPv4Interface
from typing import TypeVar

from accept import inventory, waiting
from accept.api import Row
from accept.errors import CheckError, HarmError, require, require_equal
from accept.ground import DISK_MIB, MEMORY_MIB, Ground, Kind, State
from accept.installation import Installation
from accept.inventory import Found
from accept.options import NAME

T = TypeVar("T")
_NUMBERS = itertools.count(1)
_SILENT_S = 60
FILE_STORAGES = frozenset({"dir", "nfs", "cifs", "glusterfs"})


@dataclass
class Guest:
    """A service with one guest. ``value`` is what its disks should have."""

    name: str
    kind: Kind
    address: IPv4Interface
    spec: Row
    value: str = ""

    @property
    def data_disk(self) -> Row:
        """Return the entry of its second disk in the manifest."""
        disk: Row = self.spec["disks" if self.kind is Kind.VM else "mountPoints"][-1]
        return disk


class Site:
    """The tools of a check. The text of a step is in the shared result, so it has no names."""

    def __init__(
        self, ground: Ground, qlop: Installation, storage: str, show: Callable[[str], None]
    ) -> None:
        self.ground, self.qlop, self.storage = ground, qlop, storage
        self.api, self.cluster, self.options = ground.api, ground.cluster, ground.cluster.options
        self.run = ground.record.run
        self.kinds: Sequence[Kind] = ()
        self.last_step = ""
        self.began = time.time()
        self.services: dict[str, Guest] = {}
        self.templates: dict[str, Row] = {}
        vmids = self.options.vmids
        first = max([vmids[3], *ground.cleanup.kept.values()]) + 1
        last = max({*vmids} - {*self.options.for_copies})
        self.settings: Row = {
            "nodes": self.cluster.nodes,
            "vmidRange": f"{first}-{last}",
            "imageStorage": NAME,
            "interval": "5s",
            "defaults": {"pool": NAME},
            # The survey has looked at the memory that is really free.
            "policy": {
                "memoryOvercommit": "400%",
                "timezone": self.clock()["timezone"],
                "mountPoints": "warn",
            },
        }
        self._show = show
        self._number = next(
            _NUMBERS
        )  # The backup of an earlier guest must not count for a new one.
        self._seen: set[str] = set()

    def clock(self) -> Row:
        """Return the time and the zone of the home node."""
        return dict(self.api.get(f"/nodes/{self.cluster.home}/time"))

    def soon(self) -> tuple[str, int]:
        """Return a daily schedule that is due soon, and that time."""
        now = self.clock()
        ahead = 30 * self.options.patience + 15
        ahead += -(now["time"] + ahead) % 60
        return time.strftime("%H:%M", time.gmtime(now["localtime"] + ahead)), now["time"] + ahead

    def step(self, text: str) -> None:
        """Say what should happen next."""
        self.last_step = text
        self.qlop.log(text)
        self._show(text)

    def until(self, look: Callable[[], T], minutes: float = 4, *, approves: bool = False) -> T:
        """Wait for a result. With ``approves``, approve each change that qlop asks for, once.

        A long wait shows what it lacks, because a step that can't succeed ends only after minutes.
        """
        approved: set[str] = set()
        shown, shown_at = "", time.monotonic()

        def attempt() -> T:
            nonlocal shown, shown_at
            self.qlop.require_alive()
            self.qlop.confirm_journal()
            if self.services.keys() - self._seen:
                self.qlop.confirm_new_guests()
            if approves:
                for one in self.questions() - approved:
                    self.qlop.run("approve", one, "--pass-fuse")
                    approved.add(one)
            try:
                return look()
            except CheckError as error:
                if time.monotonic() - shown_at >= _SILENT_S:
                    line = " ".join(f"still waiting: {error}. {self.qlop.last_error()}".split())
                    if line != shown:
                        self._show(line)
                    shown, shown_at = line, time.monotonic()
                raise

        return waiting.until(attempt, 60 * minutes * self.options.patience, pause=2)

    def each(
        self,
        guests: Sequence[Guest],
        look: Callable[[Guest], object],
        minutes: float = 4,
        *,
        approves: bool = False,
    ) -> None:
        """Wait for a result of each guest."""
        for guest in guests:
            self.until(partial(look, guest), minutes, approves=approves)

    def questions(self, name: str = "") -> set[str]:
        """Return the ids of the changes that wait for an approval."""
        _, text = self.qlop.ask(*(("explain", name) if name else ("status",)), "--json")
        return set(re.findall(r"qlop approve ([0-9a-f]{8,})", text))

    def pause(self, seconds: int = 25) -> None:
        """Give qlop some cycles, in which it must not do something."""
        time.sleep(seconds)
        self.qlop.require_alive()

    def declare(self) -> None:
        """Write the manifests, and start the daemon."""
        documents = [
            ("Cluster", self.run, self.settings),
            *(("Template", name, spec) for name, spec in self.templates.items()),
            *(("Service", one.name, one.spec) for one in self.services.values()),
        ]
        self.qlop.declare([
            {"apiVersion": "qlop/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
            for kind, name, spec in documents
        ])  # fmt: skip
        self.qlop.start()

    def change(self, guests: Sequence[Guest], **keys: object) -> None:
        """Set keys in the manifests of guests."""
        for guest in guests:
            guest.spec |= keys
        self.declare()

    def network(self, address: object) -> Row:
        """Return the entry of a network card."""
        card = {"bridge": self.options.bridge, "address": str(address), "vlan": self.options.vlan}
        card["gateway"] = str(self.options.gateway or "")
        return {key: value for key, value in card.items() if value}

    def source(self, kind: Kind, version: int = 1) -> Row:
        """Return the source of a tiny guest."""
        return {"image" if kind is Kind.VM else "archive": self.ground.file(kind, version)}

    def add(self, kind: Kind) -> Guest:
        """Return a tiny service. It is added to the manifests if it is new."""
        name = f"{self.run}-{kind}{self._number}"
        address = self.ground.address(1 + len(self.services))
        spec: Row = {
            "type": kind,
            "source": self.source(kind),
            "memory": f"{MEMORY_MIB}MiB",
            "networks": [self.network(address)],
            "placement": {"nodes": [self.cluster.home]},
            "update": {"readyAfter": "0s"},
        }
        disk = {"storage": self.storage, "size": f"{DISK_MIB}MiB"}
        if kind is Kind.CONTAINER:
            spec |= {"rootfs": disk, "mountPoints": [{"path": "/data", "backup": True, **disk}]}
        else:
            if self.cluster.storage(self.storage)["type"] in FILE_STORAGES:
                disk["format"] = "qcow2"
            spec |= {
                "osType": "l26",
                "agent": True,
                "tablet": False,
                "scsiController": "virtio-scsi-pci",
                "disks": [{"slot": "scsi0", **disk}, {"slot": "scsi1", **disk}],
                "cloudInit": {"storage": self.storage, "slot": "scsi2"},
            }
        return self.services.setdefault(name, Guest(name, kind, address, spec))

    def guests(self, **keys: object) -> list[Guest]:
        """Return a running guest of each kind, with these keys in its manifest, and with new data."""
        self.step("the guests run, and take data")
        guests = [self.add(kind) for kind in self.kinds]
        self.change(guests, **keys)
        self.write(guests)
        return guests

    def named(self, guest: Guest) -> list[Found]:
        """Return all guests in PVE that have the name of a service."""
        found = inventory.guests(self.api, self.options.vmids)
        self._seen |= {one.name for one in found}
        return [one for one in found if one.name == guest.name and one.belongs_to(self.run)]

    def running(self, guest: Guest) -> Found:
        """Return the running guest of a service. There must never be two."""
        found = [one for one in self.named(guest) if inventory.is_running(self.api, one)]
        if len(found) > 1 and inventory.is_running(self.api, found[0]):
            raise HarmError(f"{guest.name} runs twice: {[one.vmid for one in found]}")
        require(len(found) == 1, f"{guest.name} does not run")
        require("lock" not in found[0].config, f"{guest.name} is locked")
        return found[0]

    def place(self, guest: Guest) -> Found:
        """Wait for the running guest of a service."""
        return self.until(lambda: self.running(guest))

    def pending(self, guest: Guest) -> list[str]:
        """Return the options that PVE would change with the next boot of a running guest."""
        rows = self.api.rows(f"{self.running(guest).path}/pending")
        return sorted(row["key"] for row in rows if "pending" in row or row.get("delete"))

    def state(self, guest: Guest, query: str = "") -> State:
        """Return the answer of a guest."""
        self.running(guest)
        found = self.ground.fetch(guest.address, query)
        if found is None:
            raise CheckError(f"{guest.name} does not answer the witness at {guest.address.ip}")
        return found

    def write(self, guests: Sequence[Guest]) -> None:
        """Write a new value to both disks and to the memory of each guest."""

        def store(guest: Guest) -> None:
            guest.value = secrets.token_hex(16)
            require_data(guest, self.state(guest, f"write={guest.value}"))

        self.each(guests, store)

    def overwrite(self, guests: Sequence[Guest]) -> list[Guest]:
        """Write other values, and return guests that have them. ``guests`` still expect the old ones."""
        later = [replace(one) for one in guests]
        self.write(later)
        return later

    def has_data(self, guest: Guest) -> State:
        """Check that both disks have the value."""
        return require_data(guest, self.state(guest))

    def is_untouched(self, guest: Guest) -> State:
        """Check that the guest has its data, and has not booted since it was written."""
        state = self.has_data(guest)
        if state.memory != guest.value:
            raise HarmError(f"{guest.name} was restarted")
        return state

    def has_rebooted(self, guest: Guest) -> State:
        """Check that the guest has its data, and has booted since it was written."""
        state = self.has_data(guest)
        require(not state.memory, f"{guest.name} was not restarted")
        return state

    def is_managed(self, guests: Sequence[Guest]) -> None:
        """Check that a new tag reaches the guests. So qlop has also read all earlier edits."""
        tag = f"t{secrets.token_hex(3)}"
        self.change(guests, tags=[tag])
        self.each(
            guests,
            lambda one: require(
                tag in self.running(one).config.get("tags", ""), f"{one.name} lacks the tag {tag}"
            ),
        )


def require_data(guest: Guest, state: State | None) -> State:
    """Check that both disks in an answer have the value of a guest."""
    if state is None:
        raise CheckError(f"the copy of {guest.name} does not answer")
    require(state.data_kib, f"{guest.name} has no data disk")
    assert guest.value, "an empty disk proves nothing"
    require_equal(f"the system disk of {guest.name}", state.system, guest.value)
    require_equal(f"the data disk of {guest.name}", state.data, guest.value)
    return state
