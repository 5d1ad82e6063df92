"""Find the lists in which an entry has moved to the slot of another device.

An entry without ``slot`` gets its slot from its position. After an insertion, a removal or a swap,
that slot has the volume or the NIC of another entry. qlop does not choose the slots itself,
because backups, persistent disks and ``changes.fields`` rely on those of the manifest.
"""

from collections.abc import Collection, Iterator, Mapping
from itertools import count

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import GuestConfig
from qlop.model.verdict import Held, Hold
from qlop.rules.config import list_entries
from qlop.rules.config.list_entries import LISTS, Entry


def hold(want: DesiredGuest, have: GuestConfig, base: str) -> Held | None:
    """Return the hold of a shifted list with the lines to write, None if each entry fits."""
    entries, devices = list_entries.declared(want, base), list_entries.present(have, base)
    found = _match(entries, devices, want.by_position, base)
    reasons = [
        f"{entries[slot].label} is in {found[slot]}, but its position in the manifest means {slot}"
        for slot in entries
        if found.get(slot, slot) != slot
    ]
    if not reasons and base == "net":
        found, reasons = {slot: slot for slot in entries}, [*_shifted_names(want, have)]
    if not reasons:
        return None
    message = f"{LISTS[base]} not changed: {'; '.join(reasons)}."
    return _held(message, _remedy(want, have, base, found))


def of_guest(want: DesiredGuest, have: GuestConfig) -> set[str]:
    """Return the shifted lists, by the name of their options."""
    return {
        base for base in {*map(list_entries.list_of, want.by_position)} if hold(want, have, base)
    }


def of_clone(want: DesiredGuest, template: GuestConfig) -> Iterator[Held]:
    """Yield the holds of lists in which an entry would get something of another device.

    A clone has new MACs and no users. So only a volume, or a setting that stays, can do harm.
    """
    entries, devices = list_entries.declared(want, "mp"), list_entries.present(template, "mp")
    found = _match(entries, devices, want.by_position, "mp")
    reasons = [
        f"{entry.label} would get the template's volume for {devices[slot].label} ({slot})"
        for slot, entry in entries.items()
        if slot in want.by_position and slot in devices and devices[slot].label != entry.label
    ]
    if reasons:
        yield _held(f"{'; '.join(reasons)}.", _remedy(want, template, "mp", found))
    elif held := hold(want, template, "mp"):
        yield held
    entries, devices = list_entries.declared(want, "net"), list_entries.present(template, "net")
    found = _match(entries, devices, want.by_position, "net")
    inherits = any(
        devices[nic.slot].details.keys() - {*entries[nic.slot].details, *nic.properties}
        for nic in want.nics
        if nic.slot in devices and found.get(nic.slot) != nic.slot
    )
    if inherits and (held := hold(want, template, "net")):
        yield held


def free_slot(base: str, taken: Collection[str]) -> str:
    """Return the name with the lowest number that is not taken."""
    return next(slot for number in count() if (slot := f"{base}{number}") not in taken)


def _match(
    entries: Mapping[str, Entry], devices: Mapping[str, Entry], movable: Collection[str], base: str
) -> dict[str, str]:
    """Return the present slot of each entry that the guest has, by the slot in the manifest.

    The most similar pairs are taken first, and among equal ones an entry keeps its slot. So an
    edited entry can't take the device of an unchanged one. Of two volumes at one path, the first
    is taken, because the second has probably covered it.
    """
    pairs = []
    for slot, entry in entries.items():
        for other, device in devices.items():
            values = zip(entry.identity, device.identity, strict=True)
            unlike = [not one or one != two for one, two in values]
            if not all(unlike) and (other == slot or slot in movable):
                differences = len(dict(entry.details.items() ^ device.details.items()))
                pairs.append(((unlike, differences, base != "mp" and other != slot), slot, other))
    found: dict[str, str] = {}
    for _, slot, other in sorted(pairs, key=lambda pair: pair[0]):
        if slot not in found and other not in found.values():
            found[slot] = other
    return found


def _shifted_names(want: DesiredGuest, have: GuestConfig) -> Iterator[str]:
    """Yield the NICs of a container that keep their slot, but get a name from a new position."""
    names = _names(have)
    for nic in want.nics:
        old, new = names.get(nic.slot, ""), nic.properties.get("name", "")
        if f"{nic.slot}.name" not in want.by_position or old == new:
            continue
        has_moved = new != nic.slot.replace("net", "eth") or new in names.values()
        if has_moved and old.startswith("eth"):
            yield f"{nic.slot} has the name {old}, but its position in the manifest means {new}"


def _names(have: GuestConfig) -> dict[str, str]:
    nics = {**have.nics, **have.running_nics}
    return {slot: nic.properties.get("name", "") for slot, nic in nics.items()}


def _remedy(want: DesiredGuest, have: GuestConfig, base: str, found: Mapping[str, str]) -> str:
    """Return the keys with which each entry keeps its device, and new entries get free slots."""
    entries, devices = list_entries.declared(want, base), list_entries.present(have, base)
    written = entries.keys() - want.by_position - {*found.values()}
    slots = {**{slot: slot for slot in written}, **found}
    for slot in entries:
        slots.setdefault(slot, free_slot(base, {*devices, *slots.values()}))
    if base == "serial":
        return _serial_remedy(entries, found)
    keys = {slot: f"slot: {slots[slot]}" for slot in entries}
    if base == "net" and want.kind is GuestKind.CONTAINER:
        names = _names(have)
        unnamed = {slot for slot in entries if f"{slot}.name" in want.by_position}
        kept = {names.get(slots[slot]) for slot in unnamed}
        names |= {
            slots[nic.slot]: name
            for nic in want.nics
            if nic.slot not in unnamed and (name := nic.properties.get("name", "")) not in kept
        }
        for slot in entries:
            name = names.setdefault(slots[slot], free_slot("eth", names.values()))
            keys[slot] += f", name: {name}"
    lines = (
        f"{{{keys[slot]}}} in entry {number} ({entry.label})"
        for number, (slot, entry) in enumerate(entries.items(), start=1)
    )
    return f"In {LISTS[base]}, write {', '.join(lines)}."


def _serial_remedy(entries: Mapping[str, Entry], found: Mapping[str, str]) -> str:
    """Return the order in which each port keeps its number. These entries can't have a slot."""
    ports = {other: entries[slot].label for slot, other in found.items()}
    for slot, entry in entries.items():
        if slot not in found:
            ports[free_slot("serial", ports)] = entry.label
    last = int(max(ports).removeprefix("serial"))
    order = ", ".join(ports.get(f"serial{number}", "socket") for number in range(last + 1))
    return f"Write serialPorts: [{order}]. Or change the ports in PVE, as root."


def _held(message: str, remedy: str) -> Held:
    return Held(reason=Hold.UNSUPPORTED_CHANGE, message=message, remedy=remedy)
