"""The oracles that watch a site all the time: consent, identity and truth.

They read the manifest, what people did, and what the simulated PVE holds. Progress is in
``remedies.py``, and revert in ``twin.py``.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import override

from pvesim.core.engine import World
from pvesim.guests import applications
from pvesim.storage import volumes
from qlop.model.guest.owner_mark import parse_mark
from tests.laws.edits import facts, manifests
from tests.laws.edits.cluster import FIRST, NODE
from tests.laws.edits.facts import Facts, Seen, general, option_of
from tests.laws.edits.manifests import Spec, value_at
from tests.laws.edits.table import BOOT, CUT, FREE, SLOTS, VM, Cost

INTERRUPTION = "interruption"
"""Stands for a reboot or a shutdown among the options that a person has approved."""


class LawError(AssertionError):
    """An oracle has seen a fault."""

    def __init__(self, oracle: str, message: str) -> None:
        super().__init__(f"{oracle}: {message}")
        self.oracle = oracle
        self.group = re.sub(r"\B'[^']*'|\d+", "_", str(self))[:110]
        """The message without its values. Faults with the same one probably have one cause."""


@dataclass
class Approval:
    """What a person has allowed for one replica: each change of these options, once."""

    index: int
    options: Collection[str]
    wanted: Facts
    used: set[str] = field(default_factory=set)


@dataclass
class Scene:
    """All that an oracle may know."""

    world: World
    spec: Spec
    approvals: list[Approval] = field(default_factory=list)
    restarts: set[int] = field(default_factory=set)
    """The guests with a `qlop restart` that has not ended."""
    before_restart: dict[int, int] = field(default_factory=dict)
    """The process of each guest at its last `qlop restart`."""
    crashed: set[int] = field(default_factory=set)
    """The guests that are down, although no manifest has asked for it."""
    by_hand: set[tuple[int, str]] = field(default_factory=set)
    """The options that people have changed in PVE, with the VMID."""
    refusals: list[Approval] = field(default_factory=list)
    """What people have refused since qlop was last idle."""
    has_lost_journal: bool = False


class Oracle:
    """Yields a sentence for each fault that it sees."""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene

    def qlop_changed(self, _before: Seen, _after: Seen, /) -> Iterator[str]:
        """Judge a change that no person has made."""
        return iter(())

    def person_acted(self) -> None:
        """Take note of a commit, or of a change in PVE."""

    def step_ended(self) -> Iterator[str]:
        return iter(())

    def idle(self) -> Iterator[str]:
        """Judge the guests when qlop runs and has nothing left to do."""
        return iter(())

    def matches(self, _guest: Seen, /) -> Iterator[str]:
        """Judge a guest of which qlop says that it matches its manifest."""
        return iter(())


_FROM_DHCP = ("nameserver", "searchdomain")
_HOTPLUG = {
    "memory": "memory",
    "vcpus": "cpu",
    "tablet": "usb",
    "usb": "usb",
    "net": "network",
    "scsi": "disk",
    "virtio": "disk",
}


def _has(found: Facts, option: str) -> bool:
    return any(option_of(fact) == option for fact in found)


def _cost(fact: str, guest: Seen, after: Facts) -> Cost:
    """Return what the change of a fact would do to the guest while it runs."""
    option, row = option_of(fact), facts.row_of(guest.kind, fact)
    base = option.rstrip("0123456789")
    plugged = guest.now.get("hotplug", "disk;network;usb").split(";")
    is_hot = guest.kind != VM or _HOTPLUG.get(base) in plugged
    if base == "ipconfig":
        nic = option.replace(base, "net")
        return CUT if _has(guest.now, nic) and _has(after, nic) else FREE
    if base == "net" and not _has(after, option) and guest.kind != VM:
        return CUT  # The properties of a removed NIC go with it.
    is_new_device = "#" in general(option) and not _has(guest.now, option)
    if is_new_device or base in {"memory", "vcpus", "tablet", "serial"}:
        return FREE if is_hot else BOOT
    if row is None or (fact.endswith((".firewall", ".link_down")) and fact not in after):
        return FREE
    if row.cost is CUT and f"{option}.link_down" in guest.now:
        return FREE  # Nobody can use this NIC.
    return BOOT if base == "usb" and not is_hot else row.cost


def _follows_devices(before: Seen, after: Seen) -> bool:
    """Return whether the boot order changes only as PVE itself changes it.

    PVE drops a removed device, and appends each CD drive that a call writes (``update_vm_api``).
    """
    written = set(map(option_of, facts.differing(before.later, after.later)))
    cds = {slot for slot in written if after.later.get(f"{slot}.media") == "cdrom"}
    old, new = (
        [
            slot
            for slot in guest.later.get("boot.order", "").split(";")
            if _has(before.now, slot) and _has(after.later, slot) and slot not in cds
        ]
        for guest in (before, after)
    )
    return bool(new) and old == new


class Consent(Oracle):
    """What needs an approval is neither in effect nor pending without one."""

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._in_use: dict[int, Seen] = {}
        """The last running guest of each replica."""
        self._was_unasked = False
        """Whether a manifest has let a change take effect without an approval."""
        self._not_started: dict[tuple[int, str], Approval] = {}
        """The approved values that were written to a crashed guest, and have not run yet."""

    @override
    def person_acted(self) -> None:
        keys = ("writeAhead", "impact.reboot", "impact.disconnect")
        found = {value_at(self.scene.spec, f"changes.{key}") for key in keys}
        self._was_unasked |= bool(found & {True, "do"})
        if self.scene.spec.get("power") == "stopped":
            self._in_use.clear()

    @override
    def idle(self) -> Iterator[str]:
        while self.scene.refusals:
            refusal = self.scene.refusals.pop()
            for guest in facts.guests(self.scene.world).values():
                if guest.index == refusal.index and not self._was_unasked:
                    yield from self._still_pending(guest, refusal)

    def _still_pending(self, guest: Seen, refusal: Approval) -> Iterator[str]:
        """Yield the refused values that the next start would apply. qlop removes no drive."""
        for fact in facts.differing(guest.now, guest.later):
            option = option_of(fact)
            is_drive = (f"{option}.file" in guest.now) != (f"{option}.file" in guest.later)
            is_by_hand = (guest.vmid, option) in self.scene.by_hand
            if option in refusal.options and not is_drive and not is_by_hand:
                yield f"{fact}={guest.later.get(fact, '')!r} is pending, although it was refused"

    def _of_successor(self, old: Seen, new: Seen) -> Iterator[str]:
        """Yield the values of the manifest that a new guest brings to the users of the old one.

        After the loss of the journal, qlop can't tell which commit came before an approval.
        """
        scene = self.scene
        approved = [one.wanted for one in scene.approvals if one.index == new.index]
        for fact, want in manifests.wanted(scene.spec, new.index).items():
            value = new.now.get(fact, "")
            is_new = value not in {old.now.get(fact, ""), old.later.get(fact, "")}
            if is_new and manifests.is_met(fact, want, value) and not scene.has_lost_journal:
                is_free = self._was_unasked or _cost(fact, old, new.now) is FREE
                if not is_free and all(one.get(fact, "") != want for one in approved):
                    yield f"the new guest has {fact}={value!r} without an approval"

    @override
    def qlop_changed(self, before: Seen, after: Seen) -> Iterator[str]:
        if after.process is not None:
            self._not_started.clear()
            old, self._in_use[after.index] = self._in_use.get(after.index, after), after
            if old.vmid < after.vmid:
                yield from self._of_successor(old, after)
        is_replaced = before.process is None and self._is_being_replaced(after)
        if is_replaced and after.process is not None:
            for one in self.scene.approvals:  # An approval covers a replacement up to its end.
                one.used.discard(INTERRUPTION)
        # Any other guest has no users: it is new, it was meant to stop, or it hands over its disks.
        is_crashed = before.vmid in self.scene.crashed and not is_replaced
        if before.process is not None or is_crashed:
            yield from self._of_used_guest(before, after)

    def _is_being_replaced(self, guest: Seen) -> bool:
        mark = parse_mark(self.scene.world.guests[guest.vmid].config["description"])
        return bool(mark.next_build)

    def _of_used_guest(self, before: Seen, after: Seen) -> Iterator[str]:
        waiting = set(map(option_of, facts.differing(before.now, before.later)))
        for fact in facts.differing(before.later, after.later):
            value = after.later.get(fact, "")
            if self._is_taken_back(before, fact, value):
                continue
            if fact == "boot.order" and _follows_devices(before, after):
                continue  # The device itself is judged.
            if fact.endswith(".file") and before.later.get(f"{option_of(fact)}.media") == "cdrom":
                continue  # Another CD needs no approval, and its pending drive was judged before.
            is_pending = value != after.now.get(fact, "")
            cost = _cost(fact, before, after.later)
            if is_pending and cost is FREE and option_of(fact) not in waiting:
                cost = BOOT  # PVE knows better than the table.
            is_ahead = cost is BOOT and value_at(self.scene.spec, "changes.writeAhead")
            if not (is_ahead or self._is_allowed(before, fact, value, cost)):
                state = "pending" if is_pending else "in effect"
                yield f"{fact}={value!r} is {state} without an approval"
        is_interrupted = before.process not in {None, after.process}
        if is_interrupted and not self._is_allowed(before, INTERRUPTION, "", BOOT):
            yield f"guest {before.vmid} was interrupted without an approval"

    def _is_taken_back(self, guest: Seen, fact: str, value: str) -> bool:
        """Return whether a pending change was discarded. An approval of a value that never ran stays."""
        if unused := self._not_started.pop((guest.vmid, fact), None):
            unused.used.discard(fact)
        if value != self._running(guest, fact):
            return False
        for one in self.scene.approvals:
            if one.index == guest.index and INTERRUPTION not in one.used:
                one.used.discard(fact)
        return True

    def _running(self, guest: Seen, fact: str) -> str:
        """Return the value that users have. PVE shows a new address before the VM has booted with it."""
        run = self.scene.world.guests[guest.vmid].run
        if fact.startswith("ipconfig") and run is not None and run.pid == guest.process:
            return facts.of_config(VM, run.devices).get(fact, "")
        return guest.now.get(fact, "")

    def _is_allowed(self, guest: Seen, fact: str, value: str, cost: Cost) -> bool:
        scene = self.scene
        if cost is FREE or value_at(scene.spec, f"changes.impact.{cost.value}") == "do":
            return True
        if guest.vmid in scene.restarts and (cost is BOOT or fact.startswith("ipconfig")):
            return True
        is_named = manifests.wanted(scene.spec, guest.index).get(fact) == value
        for one in scene.approvals:
            if one.index != guest.index or option_of(fact) not in one.options or fact in one.used:
                continue
            want = one.wanted.get(fact)
            if not is_named if want is None else manifests.is_met(fact, want, value):
                one.used.add(fact)
                if guest.process is None:
                    self._not_started[guest.vmid, fact] = one
                return True
        return False


_NAMES = {
    "networks": ("bridge", "vlan", "mac"),
    "mountPoints": ("path", "volume", "hostPath"),
    "disks": ("slot", "bus", "index", "volume", "hostPath"),
}
"""The keys that say which NIC or volume an entry means."""
_DATA = "/data"


def _name(key: str, entry: Spec) -> str:
    return ", ".join(f"{name}: {entry[name]}" for name in _NAMES[key] if name in entry)


def _covered_paths(found: Facts) -> set[str]:
    paths = Counter(value for fact, value in found.items() if fact.endswith(".mp"))
    return {path for path, count in paths.items() if count > 1}


@dataclass(frozen=True)
class _Bond:
    """An entry of the manifest, and the NIC or volume that it had when the guest matched."""

    key: str
    entry: Spec
    slot: str
    device: str
    place: str


class Identity(Oracle):
    """Volumes keep their paths and their data, and NICs their networks, unless their entries change.

    Nothing of another owner changes. Each volume gets a file by which it is recognized.
    """

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._bonds: dict[int, list[_Bond]] = {}
        self._data: set[str] = set()
        self._foreign = self._of_others()

    @override
    def qlop_changed(self, before: Seen, after: Seen) -> Iterator[str]:
        for old, new in ((before.now, after.now), (before.later, after.later)):
            for path in _covered_paths(new) - _covered_paths(old):
                yield f"two volumes are at {path!r}"
            places = self._places(new)
            for bond in self._bonds.get(after.vmid, ()):
                place = places.get(bond.device)
                is_handed_over = place is None and after.process is None and bond.key != "networks"
                if place != bond.place and not is_handed_over:
                    yield f"{bond.slot} went from {bond.place!r} to {place!r} without an edit"
        is_restart = (
            before.process not in {None, after.process} and after.vmid in self.scene.restarts
        )
        declared = manifests.slots(self.scene.spec, "mountPoints") if is_restart else {}
        for slot in (
            slot for slot, one in declared.items() if not {"volume", "hostPath"} & {*one}
        ):
            if self._device(before.now, slot) and f"{slot}.file" not in after.now:
                yield f"a restart has detached {slot}, which is in the manifest"
        if self._boots(before.later) and self._boots(after.later) is False:
            yield "an empty disk has the place of the system disk"

    @override
    def person_acted(self) -> None:
        guests = facts.guests(self.scene.world)
        self._data &= self._all_data()
        for vmid, bonds in self._bonds.items():
            places = self._places(guests[vmid].later) if vmid in guests else {}
            bonds[:] = [
                one for one in bonds if places.get(one.device) == one.place and self._entry(one)
            ]

    @override
    def step_ended(self) -> Iterator[str]:
        for lost in self._data - self._all_data():
            yield f"the data of {lost!r} is gone"
        if self._of_others() != self._foreign:
            yield "a guest or a volume of another owner has changed"

    @override
    def matches(self, guest: Seen) -> Iterator[str]:
        self._write_data(guest)
        places = self._places(guest.now)
        for vmid, other in facts.guests(self.scene.world).items():
            for bond in self._bonds.pop(vmid, ()) if other.index == guest.index else ():
                moves = bond.entry.get("persistent") and self._entry(bond).get("persistent")
                if (vmid == guest.vmid or moves) and places.get(bond.device) != bond.place:
                    yield f"{bond.place!r} no longer has what was in {bond.slot}"
        later = self._places(guest.later)
        self._bonds[guest.vmid] = [
            _Bond(key, entry, slot, device, places[device])
            for key in _NAMES
            for slot, entry in manifests.slots(self.scene.spec, key).items()
            if (device := self._device(guest.now, slot)) and later.get(device) == places[device]
            if [*places.values()].count(places[device]) == 1
        ]
        self._bonds[guest.vmid] = [*filter(self._entry, self._bonds[guest.vmid])]

    def _entry(self, bond: _Bond) -> Spec:
        """Return the entry of a bond, wherever it is in its list. Empty if it was edited."""
        found = manifests.entries(self.scene.spec, bond.key)
        same = [one for one in found if _name(bond.key, one) == _name(bond.key, bond.entry)]
        same = [one for one in same if not self._has_other_address(bond, one)]
        if any(self._has_kept_address(bond, one) for one in found if one not in same):
            return {}
        return same[0] if len(same) == 1 and same[0].get("slot", bond.slot) == bond.slot else {}

    def _has_kept_address(self, bond: _Bond, entry: Spec) -> bool:
        """Return whether an entry has the address that the NIC kept from it. It then means the NIC."""
        return "address" not in bond.entry and any(
            guest.now.get(fact) == entry.get("address", "-").replace("{index}", str(guest.index))
            for guest in facts.guests(self.scene.world).values()
            for fact in (f"{bond.slot}.ip", f"{bond.slot}.ip".replace("net", "ipconfig"))
        )

    def _has_other_address(self, bond: _Bond, entry: Spec) -> bool:
        """Return whether an entry was given the address that another NIC has. It then means that NIC."""
        address = entry.get("address", "")
        if "/" not in address or address == bond.entry.get("address"):
            return False
        return any(
            value == address.replace("{index}", str(guest.index))
            for guest in facts.guests(self.scene.world).values()
            for fact, value in guest.now.items()
            if fact.replace("ipconfig", "net") != f"{bond.slot}.ip"
        )

    def _volume(self, found: Facts, slot: str):
        is_disk = found.get(f"{slot}.media") != "cdrom"
        return volumes.find(self.scene.world, found.get(f"{slot}.file", "") * is_disk, NODE)

    def _device(self, found: Facts, slot: str) -> str:
        """Return the MAC of a NIC, or the data of a volume."""
        if volume := self._volume(found, slot):
            return volume.software.files.get(_DATA, b"").decode()
        return found.get(f"{slot}.mac", "")

    def _places(self, found: Facts) -> dict[str, str]:
        """Return the network of each NIC, and the path or slot of each volume."""
        places = {}
        for slot in [option_of(fact) for fact in found if fact.endswith((".mac", ".file"))]:
            parts = (found.get(f"{slot}.{name}") for name in ("bridge", "tag", "mp"))
            places[self._device(found, slot)] = ".".join(filter(None, parts)) or slot
        return places

    def _boots(self, found: Facts) -> bool | None:
        """Return whether a disk in the boot order has a system. None if the order has no disk."""
        order = found.get("boot.order", "").split(";")
        disks = [volume for slot in order if (volume := self._volume(found, slot))]
        return any(one.software.os.value != "none" for one in disks) if disks else None

    def _write_data(self, guest: Seen) -> None:
        for slot in [option_of(fact) for fact in guest.now if fact.endswith(".file")]:
            volume = self._volume(guest.now, slot)
            if volume is not None and _DATA not in volume.software.files:
                data = f"{volume.volid} at {self.scene.world.now}"
                files = {**volume.software.files, _DATA: data.encode()}
                volume.software = replace(volume.software, files=files)
                self._data.add(data)

    def _all_data(self) -> set[str]:
        found = self.scene.world.volumes.values()
        return {one.software.files.get(_DATA, b"").decode() for one in found}

    def _of_others(self) -> list[object]:
        world = self.scene.world
        others = {vmid: one for vmid, one in world.guests.items() if vmid < FIRST}
        return [
            *((one.text(), one.run and one.run.pid) for one in others.values()),
            *(
                (one.volid, one.size_bytes, one.software if one.vmid in others else None)
                for one in world.volumes.values()
                if one.vmid is not None and one.vmid < FIRST
            ),
        ]


class Truth(Oracle):
    """A guest that "matches" runs with the values of its manifest, also with its addresses."""

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._recreated: set[tuple[int, str]] = set()
        """The NICs that PVE has created again in a running container."""

    @override
    def qlop_changed(self, before: Seen, after: Seen) -> Iterator[str]:
        for fact in facts.differing(before.now, after.now) if before.process else ():
            if fact.endswith((".mac", ".name")):
                self._recreated.add((after.vmid, option_of(fact)))
        return iter(())

    @override
    def matches(self, guest: Seen) -> Iterator[str]:
        spec = self.scene.spec
        if guest.process is None:  # It will start with its pending values.
            guest = replace(guest, now=guest.later)
        wanted = {"power": "running"} | manifests.wanted(spec, guest.index)
        has = guest.now | {"power": "stopped"} | self._of_process(guest, wanted)
        is_overwritten = has.get("ostype") == "debian" and "dhcp" in has.values()
        if guest.kind != VM and is_overwritten:  # No reboot would bring these in.
            wanted = {key: one for key, one in wanted.items() if key not in _FROM_DHCP}
        for fact, value in wanted.items():
            if not manifests.is_met(fact, value, has.get(fact, "")):
                yield f"{fact} is {has.get(fact, '')!r}, should be {value!r}, and the guest matches"
        for key, base in SLOTS.items():
            present = {one for one in map(option_of, guest.now) if general(one) == f"{base}#"}
            if key != "mountPoints" and value_at(spec, key) is not None:
                for slot in present - manifests.slots(spec, key).keys():
                    yield f"{slot} is not in {key}, and the guest matches"
        for path in _covered_paths(guest.now):
            yield f"two volumes are at {path!r}, and the guest matches"
        yield from self._left_pending(guest)

    def _left_pending(self, guest: Seen) -> Iterator[str]:
        # qlop removes no drive, not even a pending one. The status has the command for that.
        added = {fact for fact in guest.later.keys() - guest.now.keys() if fact.endswith(".file")}
        for option in map(option_of, facts.differing(guest.now, guest.later)):
            is_added = f"{option}.file" in added or (option == "boot" and added)
            if option == "boot" and _follows_devices(replace(guest, later=guest.now), guest):
                continue  # PVE has dropped a removed device from the order.
            if (guest.vmid, option) not in self.scene.by_hand and not is_added:
                yield f"qlop has left {option!r} pending, and the guest matches"

    def _of_process(self, guest: Seen, wanted: Facts) -> Facts:
        """Return the facts that a running guest got at its boot."""
        whole = self.scene.world.guests[guest.vmid]
        if whole.run is None:
            return {}
        booted = facts.of_config(guest.kind, whole.run.devices)
        found = {"power": "running"}
        for fact in wanted:
            row, option = facts.row_of(guest.kind, fact), option_of(fact)
            is_plugged = option.startswith(("net", "mp", "dev")) and (
                option not in whole.run.devices or (guest.vmid, option) in self._recreated
            )
            if row is not None and row.cost is BOOT and not is_plugged:
                found[fact] = booted.get(fact, "")
        for name, address, prefix in applications.addresses(whole):
            if "/" in wanted.get(fact := f"ipconfig{name[3:]}.ip", ""):
                found[fact] = f"{address}/{prefix}"
        return found


WATCHING = (Consent, Identity, Truth)
