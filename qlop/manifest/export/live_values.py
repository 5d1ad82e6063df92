"""Find the edits that give a service the values which its guest has for some fields.

Fields have the names of ``changes.fields``: ``memory``, ``net0.tag``, ``scsi1.size``. The name of a
slot alone means that the device was added or removed.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from itertools import takewhile

from qlop.manifest.convert import option_map
from qlop.manifest.export import inherit
from qlop.manifest.export.edit import Edit, Verb
from qlop.manifest.export.spec import export_spec
from qlop.manifest.export.text import block_lines, flow_text
from qlop.manifest.inherit import merge, networks
from qlop.manifest.inherit.merge import Base
from qlop.manifest.schema.base import NONE
from qlop.manifest.schema.guest import hardware
from qlop.manifest.schema.values import placeholder
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Path, Yaml, path_text
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import manifest_keys
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.manifest_keys import TEXT, Row, Table
from qlop.model.guest.option import base_of, property_default, rule_for
from qlop.model.guest.owner_mark import strip_mark
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.secrets.secret import PASSWORD_OPTION

_VOLUME: Table = {
    "storage": ("storage", TEXT),
    "size": ("size", TEXT),
    "volume": ("volume", TEXT),
    "hostPath": ("hostPath", TEXT),
}
_OF_EACH_REPLICA = ("address", "address6", "mac")
"""The keys that may have a list with one value for each replica."""
_REMOVABLE = hardware.Network.removable | hardware.Disk.removable | hardware.RootFs.removable
_SINGLE: Mapping[str, tuple[str, Table]] = {
    "rootfs": ("rootfs", manifest_keys.ROOTFS),
    "efidisk0": ("efiDisk", manifest_keys.EFI_DISK),
    "tpmstate0": ("tpm", manifest_keys.TPM),
}


class LiveValues:
    """Collects ``edits`` below ``spec``, and a few words about each one for people.

    ``own`` is what the service's document has, and ``inherited`` what it gets from others.
    ``replicas`` are all guests of the service, with ``want`` among them.
    """

    def __init__(
        self,
        own: Mapping[str, Yaml],
        inherited: Base,
        want: DesiredGuest,
        replicas: Collection[DesiredGuest],
        live: tuple[ObservedGuest, GuestConfig],
    ) -> None:
        self.edits: list[Edit] = []
        self.words: list[str] = []
        self.inheritance: list[str] = []
        """A sentence for each list that is no longer inherited, and each key that is again."""
        self._first: Yaml = dict(own)
        self._own: Yaml = dict(own)
        self._inherited, self._want, self._replicas = inherited, want, replicas
        guest, self._have = live
        self._live = export_spec(guest, replace(self._have, pending=frozenset())).spec

    def take(self, names: Collection[str]) -> None:
        """Add the edits for these fields."""
        kind = self._want.kind
        rows = {**option_map.OWN[kind], **manifest_keys.SHARED[kind], **manifest_keys.DNS}
        rows |= {"pool": ("pool", TEXT), "power": ("power", TEXT)}
        if PASSWORD_OPTION not in self._have.options:
            rows[PASSWORD_OPTION] = ("cloudInit.password", TEXT)
        for name, row in rows.items():
            if name in names:
                self._take_value((), self._live, name, row)
        for name in sorted(filter(self._has_no_spelling, names)):
            self._leave_to_people(name)
        if any(base_of(name) == "serial" for name in names):
            self._set(("serialPorts",), self._live.get("serialPorts", NONE), "serialPorts")
        self._take_cloud_init_drive(names)
        for slot, (key, table) in _SINGLE.items():
            self._take_single(slot, key, {**_VOLUME, **table}, names)
        nic = {**manifest_keys.NIC[kind], **manifest_keys.ADDRESSES, "mac": ("mac", TEXT)}
        self._take_list(("networks",), "net", nic, names)
        self._take_list(("disks",), "", {**_VOLUME, **manifest_keys.DISK}, names)
        self._take_list(("cdDrives",), "", {"iso": ("iso", TEXT)}, names)
        self._take_list(("mountPoints",), "mp", {**_VOLUME, **manifest_keys.MOUNT_POINT}, names)
        for base, (path, table) in manifest_keys.DEVICES.items():
            self._take_list(path, base, table, names)

    def stay_off_at_boot(self) -> None:
        """Add the edit after which PVE does not start the guest with its node."""
        self._set(("onBoot",), value=False, label="onBoot")

    def remove_needless_overrides(self) -> None:
        """Remove each edited key that has the inherited value. Call this after all other edits.

        Otherwise a vendor's SSH key that was added and removed again would leave a copy of the
        team's list, and a later edit of that list would miss this guest.
        """
        for path in dict.fromkeys(_above_lists(edit.path) for edit in self.edits):
            own, key = value_at(self._own, path), path_text(path)
            inherited = value_at({**self._inherited.spec}, path)
            if own is None or inherited is None:
                continue
            label = self._inherited.labels.get(path, "its profiles or the defaults")
            if inherit.means_same(path, own, inherited):
                self._edit(Edit(Verb.REMOVE, self._with_empty_parents(path)))
                self.inheritance.append(f"{key} is inherited again, from {label}.")
            elif isinstance(inherited, list) and value_at(self._first, path) is None:
                self.inheritance.append(
                    f"{key} is no longer inherited from {label}. Later changes of that list do"
                    " not reach this service."
                )

    def _with_empty_parents(self, path: Path) -> Path:
        """Return the largest part of the service that has nothing but this key."""
        while path[:-1] and len(_mapping(value_at(self._own, path[:-1]))) == 1:
            path = path[:-1]
        return path

    def _has_no_spelling(self, name: str) -> bool:
        """Return whether a field has a value that the GUI offers, and that no manifest can say.

        These are notes with ``{name}``, no name for a VM that qlop has made, and the node's CD drive.
        """
        key, _, part = name.partition(".")
        if name == "description":
            return not placeholder.is_plain(strip_mark(str(self._have.options.get(name, ""))))
        if name == "name":
            return name not in self._have.options and self._now(("source", "existing")) is None
        return (
            part == "iso" and key in self._have.disks and self._have.disks[key].volume == "cdrom"
        )

    def _leave_to_people(self, name: str) -> None:
        is_short = isinstance(value_at(self._own, ("changes",)), str)
        if not is_short and len(self._replicas) == 1:
            path = ("changes", "fields", name)
            self._set(path, "ignore", path_text(path))

    def lines(self) -> tuple[str, ...]:
        """Return the edited keys as a person would write them."""
        own = _mapping(self._own)
        keys = dict.fromkeys(str(one.path[0]) for one in self.edits)
        found = (
            block_lines({key: own[key]}) if key in own else [f"# remove {key}"] for key in keys
        )
        return tuple(line for lines in found for line in lines)

    def _now(self, path: Path) -> Yaml:
        """Return the value that the service has after the edits so far."""
        own = merge.with_long_forms(_mapping(self._own))
        return value_at(merge.overlay(self._inherited.spec, own), path)

    def _take_value(self, above: Path, live: Yaml, name: str, row: Row) -> None:
        """Write one value of the service, or of the entry at ``above``."""
        keys: Path = tuple(row[0].split("."))
        value, label = value_at(live, keys), row[0]
        if above:
            label = f"{name.partition('.')[0].replace('ipconfig', 'net')} {label}"
        if value is None and self._is_set(name):
            return  # A manifest can't have this value.
        if value is None and self._now((*above, *keys)) is not None:
            keys, value = self._absent(above, keys, name, row)
            label = label if above else path_text(keys)
        if keys[-1] in _OF_EACH_REPLICA and above and len(self._replicas) > 1:
            value = self._for_each_replica(name, value)
        if keys[0] in {"dns", "address", "address6"} and self._want.kind is GuestKind.VM:
            self._need_cloud_init()
        self._set((*above, *keys), value, label)

    def _is_set(self, name: str) -> bool:
        key, _, part = name.partition(".")
        value = self._have.options.get(key, "")
        if key in {"description", "tags"}:  # They also have qlop's own mark.
            return key == "description" and bool(strip_mark(str(value)))
        return bool(value if isinstance(value, str) else value.get(part))

    def _absent(self, above: Path, keys: Path, name: str, row: Row) -> tuple[Path, Yaml]:
        """Return where and how a manifest says that a value is not set. None removes the key."""
        removable = keys if keys[-1] in _REMOVABLE or keys[0] in {"limits", "iso"} else ()
        removable = removable if above else inherit.removable_part(keys, self._live)
        if removable:
            return removable, NONE
        key, _, part = name.partition(".")
        kind, rule = self._want.kind, rule_for(self._want.kind, key)
        whole = rule.default if rule is not None and isinstance(rule.default, str) else ""
        default = property_default(kind, key, part) if part else whole
        if above:
            is_device = base_of(key) in manifest_keys.DEVICES
            return keys, row[1].read(default) if default and not is_device else None
        usual = inherit.defaults_of(self._live).get(path_text(keys))
        return keys, row[1].read(default) if usual is None and default else usual

    def _for_each_replica(self, name: str, value: Yaml) -> Yaml:
        """Return a list in which the other replicas keep their values, if they all have one."""
        key, _, part = name.partition(".")
        found: list[Yaml] = []
        for one in self._replicas:
            nic = next((nic for nic in one.nics if nic.slot == key), None)
            option = one.options.get(key, {}) if nic is None else {**nic.properties}
            old = nic.mac if nic and part == "mac" else _mapping(option).get(part)
            found.append(value if one.index == self._want.index else old)
        return found if all(found) and NONE not in found and len({*map(str, found)}) > 1 else value

    def _need_cloud_init(self) -> None:
        if self._now(("cloudInit",)) is None:
            self._edit(Edit(Verb.PUT, ("cloudInit",), {}))

    def _take_cloud_init_drive(self, names: Collection[str]) -> None:
        """Follow a cloud-init drive that was moved or removed."""
        drive = next((one for one in self._want.disks if one.volume == CLOUD_INIT_VOLUME), None)
        is_changed = drive is not None and {drive.slot, f"{drive.slot}.storage"} & {*names}
        if not is_changed:
            return
        for key in ("storage", "slot"):
            if self._now(("cloudInit", key)) is not None:
                value = value_at(self._live, ("cloudInit", key))
                self._set(("cloudInit", key), value, f"cloudInit.{key}")

    def _take_single(self, slot: str, key: str, table: Table, names: Collection[str]) -> None:
        live = self._live.get(key)
        if slot not in names or (live is not None and self._now((key,)) is not None):
            self._take_entry((key,), slot, live, table, names)
        elif self._edit(Edit(Verb.REMOVE if live is None else Verb.PUT, (key,), live)):
            text = f"without the disk {slot}" if live is None else f"the disk {slot}"
            self.words.append(text)

    def _take_list(self, path: Path, base: str, table: Table, names: Collection[str]) -> None:
        noun = {
            "networks": "NIC",
            "disks": "disk",
            "cdDrives": "CD drive",
            "mountPoints": "volume",
        }
        live = _by_slot(value_at(self._live, path), base)
        is_whole = path[0] not in {"disks", "cdDrives", "mountPoints"}
        if self._now(path) is None:
            # qlop removes the devices that are not in such a list.
            new = [slot for slot in live if slot in names]
            if new:
                listed = live if is_whole else new
                entries = [self._new_entry(live[slot]) for slot in listed]
                self._edit(Edit(Verb.PUT, path, entries))
                self.words += [f"the {noun.get(str(path[0]), 'device')} {slot}" for slot in new]
            return
        for slot in {**_by_slot(self._now(path), base), **live}:
            slots = [*_by_slot(self._now(path), base)]
            text = f"the {noun.get(str(path[0]), 'device')} {slot}"
            if slot in slots and slot in live:
                self._take_entry((*path, slots.index(slot)), slot, live[slot], table, names)
            elif slot in names and slot in live:
                self._edit(Edit(Verb.INSERT, (*path, len(slots)), self._new_entry(live[slot])))
                self.words.append(text)
            elif slot in names and (slot not in self._have.disks or self._is_elsewhere(slot)):
                self._remove_entry(path, slots, slot)
                self.words.append(f"without {text}")

    def _is_elsewhere(self, slot: str) -> bool:
        """Return whether a slot has another kind of drive now."""
        return self._have.disks[slot].is_cdrom is not any(
            one.slot == slot and one.is_cd_drive for one in self._want.disks
        )

    def _remove_entry(self, path: Path, slots: list[str], slot: str) -> None:
        """Remove an entry. Those behind it get the slot and the name that their position gave."""
        position = slots.index(slot)
        has_names = path == ("networks",) and self._want.kind is GuestKind.CONTAINER
        for later in range(position + 1, len(slots)):
            entry = _mapping(self._now((*path, later)))
            if not entry.keys() & {"slot", "bus"}:
                self._edit(Edit(Verb.PUT, (*path, later, "slot"), slots[later]))
            if has_names and "name" not in entry:
                self._edit(Edit(Verb.PUT, (*path, later, "name"), f"eth{later}"))
        self._edit(Edit(Verb.REMOVE, (*path, position)))

    def _new_entry(self, live: Yaml) -> Yaml:
        """Return the entry of a new device. A guest that qlop creates gets its MAC from PVE."""
        entry = {key: value for key, value in _mapping(live).items() if key != "format"}
        if entry.get("model") == "virtio":
            del entry["model"]
        if len(self._replicas) > 1 or self._now(("source", "existing")) is None:
            entry.pop("mac", None)
        if self._want.kind is GuestKind.VM and entry.keys() & {"address", "address6"}:
            self._need_cloud_init()
        return entry

    def _take_entry(
        self, path: Path, slot: str, live: Yaml, table: Table, names: Collection[str]
    ) -> None:
        is_new = slot in names  # Another volume or device is in the slot.
        rows = table.items() if live is not None else ()
        before = _mapping(self._now(path))
        for part, row in rows:
            is_of_cloud_init = part in manifest_keys.ADDRESSES and self._want.kind is GuestKind.VM
            name = f"{slot.replace('net', 'ipconfig') if is_of_cloud_init else slot}.{part}"
            # A fixed address in place of DHCP brings the inherited gateway back.
            has_appeared = row[0] in _mapping(self._now(path)).keys() - before.keys()
            if name in names or is_new or has_appeared:
                if self._now(path) is None:
                    self._edit(Edit(Verb.PUT, path, {}))
                self._take_value(path, live, name, row)
        if is_new and self._now((*path, "persistent")) and value_at(live, ("size",)) is None:
            self._edit(Edit(Verb.REMOVE, (*path, "persistent")))
        if (is_new or f"{slot}.storage" in names) and self._now((*path, "format")):
            self._set((*path, "format"), value_at(live, ("format",)), f"{slot} format")

    def _set(self, path: Path, value: Yaml, label: str) -> None:
        if value is None:
            is_edited = self._edit(Edit(Verb.REMOVE, path))
        else:
            is_edited = not inherit.is_same(value, self._now(path))
            is_edited = is_edited and self._edit(Edit(Verb.PUT, path, value))
        if is_edited:
            text = flow_text(value)
            text = f"the new {label}" if len(text) > 40 else f"{label}: {text}"
            self.words.append(f"without {label}" if value is None else text)

    def _edit(self, edit: Edit) -> bool:
        """Add an edit, unless it would remove a value that only a profile has."""
        path = edit.path
        depth = next((at for at, step in enumerate(path) if isinstance(step, int)), 0)
        if edit.verb is Verb.REMOVE and self._now(path) is None:
            return False
        if self._ends_inheritance(edit):
            self._complete_entry(path[:2])
        if depth and value_at(self._own, path[:depth]) is None:  # A list is replaced as a whole.
            whole = Edit(edit.verb, path[depth:], edit.value).applied(self._now(path[:depth]))
            edit = Edit(Verb.PUT, path[:depth], whole)
        elif edit.verb is Verb.REMOVE and value_at(self._own, path) is None:
            return False
        elif path[0] == "agent" and isinstance(short := value_at(self._own, ("agent",)), bool):
            long = {"enabled": short, str(path[-1]): edit.value}
            edit = Edit(Verb.PUT, ("agent",), edit.value if len(long) == 1 else long)
        self.edits.append(edit)
        self._own = edit.applied(self._own)
        return True

    def _ends_inheritance(self, edit: Edit) -> bool:
        """Return whether an edit needs a complete entry of ``networks``, and finds a partial one."""
        above = edit.path[:2]
        is_partial = networks.is_partial(value_at(self._own, above))
        if above[0] != networks.KEY or not is_partial or above == edit.path:
            return False
        if edit.verb is Verb.REMOVE:
            without = merge.overlay(self._inherited.spec, _mapping(edit.applied(self._own)))
            return value_at(without, edit.path) is not None
        return edit.path[-1] == "bridge"

    def _complete_entry(self, path: Path) -> None:
        """Write the inherited keys into an entry of ``networks``."""
        own = _mapping(value_at(self._own, path))
        for key, value in _mapping(self._now(path)).items():
            if key not in own:
                self.edits.append(Edit(Verb.PUT, (*path, key), value))
                self._own = self.edits[-1].applied(self._own)
        self.inheritance.append(
            f"{own['slot']} no longer inherits its settings. Later changes of the inherited entry"
            " do not reach this service."
        )


def _above_lists(path: Path) -> Path:
    """Return a path up to its first list, which a service overrides as a whole."""
    return tuple(takewhile(lambda step: isinstance(step, str), path))


def _mapping(value: object) -> dict[str, Yaml]:
    return dict(value) if isinstance(value, Mapping) else {}


def _by_slot(entries: Yaml, base: str) -> dict[str, Yaml]:
    if not isinstance(entries, list):
        return {}
    found: dict[str, Yaml] = {}
    for position, entry in enumerate(entries):
        keys = _mapping(entry)
        found[str(keys.get("slot") or f"{keys.get('bus', base)}{keys.get('index', position)}")] = (
            keys
        )
    return found
