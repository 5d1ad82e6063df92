"""Write manifests for existing guests, so that adopting them changes nothing.

Settings that a manifest can't have are left out and named in a comment, so that they stay
unchanged. The new manifests are checked like all others. Values that the checks refuse are left
out too, until there are no errors.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from qlop.manifest.export import inherit
from qlop.manifest.export.health_items import on_one_line
from qlop.manifest.export.spec import ExportedSpec, export_spec, ordered
from qlop.manifest.export.text import OneLine, document_text
from qlop.manifest.inherit import networks
from qlop.manifest.inherit.merge import Base
from qlop.manifest.inherit.resolve import Resolver
from qlop.manifest.load import Loaded, load
from qlop.manifest.schema.validate import Entry
from qlop.manifest.schema.values.pve_limits import LABEL_LENGTH_MAX, LABEL_PATTERN
from qlop.manifest.yaml.paths import put, value_at, without
from qlop.manifest.yaml.positions import Path, Yaml, path_text
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.guest import manifest_keys
from qlop.model.guest.added_checks import AddedChecks
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.source_file import DEFAULT_STORAGE
from qlop.model.ids import ClusterName, GuestName, VmId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.change_text import PRIVATE
from qlop.model.reading import Known
from qlop.model.times import zones
from qlop.model.value_class import value_class

ROUNDS_MAX = 40
"""Each round removes something from a manifest, so a few rounds are always enough."""

_FOLDER = "qlop-import/"
"""The folder of the new manifests while they are checked."""

_NOTES = "description"

_REQUIRED = frozenset({"type", "source", "vmid", "memory", "profiles"})
"""If one of these keys is refused, no manifest is possible."""


@value_class
class Manifest:
    """The manifest of one guest."""

    service: GuestName
    guest: ObservedGuest
    text: str
    lacks_notes: bool = False
    """The guest has notes, and the manifest leaves them out."""

    @property
    def may_be_down(self) -> bool:
        """Return whether a stopped guest starts with its node. It may have crashed."""
        config = self.guest.config
        starts_at_boot = isinstance(config, Known) and config.value.options.get("onboot") == "1"
        return starts_at_boot and self.guest.power is Power.STOPPED


@value_class
class Skipped:
    """A guest without a new manifest. ``is_needless``: it already has one."""

    guest: ObservedGuest
    why: str
    is_needless: bool = False


@value_class
class Exported:
    """The new manifests. ``loaded`` is the result of loading them with the existing ones."""

    manifests: tuple[Manifest, ...]
    skipped: tuple[Skipped, ...]
    loaded: Loaded


@dataclass(slots=True, kw_only=True)
class _Draft:
    """A manifest that is not checked yet.

    ``full`` has all settings of the guest, without inheritance. ``not_overridden`` are inherited
    values that the guest does not have, but that the manifest can't override.
    """

    name: str
    guest: ObservedGuest
    exported: ExportedSpec
    profiles: tuple[str, ...]
    base: Base
    full: dict[str, Yaml]
    asks_by_hand: bool
    lacks_notes: bool = False
    ignored: list[str] = field(default_factory=list)
    not_overridden: set[Path] = field(default_factory=set)
    left_out: list[str] = field(default_factory=list)
    _text: str = ""

    def own(self) -> dict[str, Yaml]:
        """Return the settings that are not inherited."""
        own = inherit.minimal(self.full, self.base, self.guest.node)
        own = shorten(without(own, self.not_overridden), self.guest.kind)
        changes: dict[str, Yaml] = {}
        if self.asks_by_hand and value_at({**self.base.spec}, ("changes", "byHand")) is None:
            changes["byHand"] = "ask"
        if self.ignored:  # Otherwise the inherited values would overwrite them.
            changes["fields"] = dict.fromkeys(self.ignored, "ignore")
        if changes:
            own["changes"] = changes
        if isinstance(health := own.get("health"), list):
            own["health"] = [OneLine(one) if isinstance(one, dict) else one for one in health]
        if self.profiles:
            own["profiles"] = [*self.profiles]
        return ordered(own)

    def leave_out(self, path: Path, why: str) -> bool:
        """Remove the value at ``path``. Return whether this changes the manifest."""
        self._text = ""
        if value_at(self.full, path) is not None:
            self.left_out.append(f"{label_of(self.full, path)}: {why}")
            # Even without keys, cloudInit is needed for dns and for addresses.
            kept: dict[str, Yaml] = {"cloudInit": {}} if path[:-1] == ("cloudInit",) else {}
            self.full = kept | without(self.full, {path})
            return True
        is_new = path not in self.not_overridden and value_at(self.own(), path) is not None
        self.not_overridden.add(path)
        return is_new

    def add(self, added: AddedChecks) -> None:
        """Take the checks and the address that the guest has in the file of checks."""
        if added.items:
            inherited = self.base.spec.get("health")  # An own list would replace this one.
            before = inherited if isinstance(inherited, list) else []
            self.full["health"] = [*before, *on_one_line(added.items)]
        stated = added.stated
        cards = self.full.get("networks")
        if stated is None or not isinstance(cards, list):
            return
        if "cloudInit" in self.full or "cloudInit" in self.base.spec:
            self.left_out.append(f"the address {stated.address}, which cloud-init would set")
            return
        self.full["networks"] = [
            {**card, stated.key: stated.with_prefix}
            if isinstance(card, dict) and card.get("slot") == stated.slot
            else card
            for card in cards
        ]

    def leave_out_cards_without_bridge(self) -> None:
        """Remove ``networks`` if a card has no bridge. Its entry would inherit one."""
        cards = networks.entries(self.full.get(networks.KEY))
        if any(networks.is_partial(card) for _, _, card in cards):
            self.leave_out((networks.KEY,), "bridge is missing")

    def leave_out_notes(self) -> None:
        """Leave the notes to PVE. They often contain passwords, which git would keep for ever."""
        self.lacks_notes = self._leave_to_pve(_NOTES, (_NOTES,), "notes often contain passwords")

    def leave_out_private(self) -> None:
        """Leave the options to PVE whose values no plan shows."""
        for option, (key, _) in manifest_keys.SHARED[self.guest.kind].items():
            if option in PRIVATE:
                self._leave_to_pve(option, tuple(key.split(".")), "it may contain a secret")

    def _leave_to_pve(self, option: str, path: Path, why: str) -> bool:
        """Remove a value that is not the inherited one. Return whether the guest has such a value."""
        value = value_at(self.full, path)
        inherited = value_at({**self.base.spec}, path)
        if not value or value == inherited:
            return False
        self.leave_out(path, why)
        if inherited is not None:
            put(self.full, path, inherited)
            self.ignored.append(option)
        return True

    def text(self) -> str:
        if not self._text:
            own = self.own()
            self._text = document_text("Service", self.name, own, self._comments(own))
        return self._text

    def _comments(self, own: dict[str, Yaml]) -> Iterable[str]:
        kind = "VM" if self.guest.kind is GuestKind.VM else "Container"
        guest_name = self.exported.spec.get("guestName")
        shown = f" ({guest_name})" if guest_name else ""
        yield (
            f"{kind} {self.guest.vmid}{shown}, as it was found on {self.guest.node}."
            f" To adopt it, which changes nothing else of it: qlop adopt {self.name}"
        )
        if self.exported.unsupported:
            yield (
                "Not supported in manifests, so qlop leaves it unchanged: "
                + "; ".join(self.exported.unsupported)
            )
        for setting in (*self.exported.related, *self.left_out):
            yield f"Left out, so qlop leaves it unchanged: {setting}"
        if self.exported.pending:
            yield (
                "Left out, because the new value takes effect after a restart"
                " only: " + ", ".join(self.exported.pending)
            )
        cloud_init = self.full.get("cloudInit")
        if isinstance(cloud_init, dict) and "storage" not in cloud_init:
            yield "The guest has no cloud-init drive. A guest built from this manifest gets one."
        different = [
            f"{path} (from {label})" for path, label in inherit.unwanted(self.full, own, self.base)
        ]
        if different:
            yield (
                "DIFFERENT FROM THE GUEST, inherited and not possible to override"
                " here. The guest can't be adopted: " + ", ".join(different)
            )


def export(
    guests: Iterable[ObservedGuest],
    tree: SourceTree,
    *,
    profiles: Sequence[str] = (),
    asks_by_hand: bool = False,
    checks: Mapping[VmId, AddedChecks] | None = None,
    with_notes: bool = False,
    hidden_variables: Collection[VmId] = (),
) -> Exported:
    """Return manifests for ``guests``, to be added to ``tree``.

    ``tree`` must have no errors. The manifests inherit from the cluster's defaults and from
    ``profiles``, and have only the settings that differ. The names are those of the guests,
    changed if they are not valid in DNS or not unique. With ``asks_by_hand`` they get
    ``changes.byHand: ask``, unless they inherit a value for it. ``checks`` go into ``health``.
    """
    loaded = load(tree)
    entries = entries_of(loaded)
    taken = frozenset(entry.name for entry in entries if entry.kind == "Service")
    if loaded.desired is not None:
        taken |= {*loaded.desired.guests, *loaded.desired.services}
    drafts: dict[str, _Draft] = {}
    skipped: list[Skipped] = []
    known = {entry.name: entry for entry in entries if entry.kind == "Profile"}
    cluster = next((entry for entry in entries if entry.kind == "Cluster"), None)
    resolver = Resolver(cluster, known)
    fitting = {
        kind: tuple(name for name in profiles if known[name].spec.get("type", kind) == kind)
        for kind in ("vm", "container")
    }
    for guest in sorted(guests, key=lambda guest: guest.vmid):
        if not isinstance(guest.config, Known):
            skipped.append(Skipped(guest=guest, why="its configuration could not be read"))
            continue
        exported = export_spec(guest, guest.config.value)
        if guest.vmid in hidden_variables:
            unknown = "env: the API token can't read variables, so the guest may have some"
            exported = replace(exported, related=(*exported.related, unknown))
        name, kind = name_for(guest, taken), str(exported.spec["type"])
        taken |= {name}
        drafts[name] = _Draft(
            name=name,
            guest=guest,
            exported=exported,
            profiles=fitting[kind],
            base=resolver.base(fitting[kind], kind),
            full=_without_media(exported.spec),
            asks_by_hand=asks_by_hand,
        )
        if not with_notes:
            drafts[name].leave_out_notes()
        drafts[name].leave_out_private()
        drafts[name].leave_out_cards_without_bridge()
        if checks and guest.vmid in checks:
            drafts[name].add(checks[guest.vmid])
    loaded = _remove_errors(drafts, tree, loaded, skipped)
    return Exported(
        manifests=tuple(
            Manifest(
                service=GuestName(draft.name),
                guest=draft.guest,
                text=draft.text(),
                lacks_notes=draft.lacks_notes,
            )
            for draft in drafts.values()
        ),
        skipped=tuple(skipped),
        loaded=loaded,
    )


def cluster_name(loaded: Loaded) -> str:
    """Return the name in the Cluster document, or an empty text if there is none."""
    return next((entry.name for entry in entries_of(loaded) if entry.kind == "Cluster"), "")


def cluster_text(name: ClusterName, observed: Observed, *, may_write: bool = False) -> str:
    """Return a new Cluster document for an existing cluster. ``may_write`` is ``keep.write``."""
    comment = (
        "The cluster as it was found. Its name becomes part of the owner mark of"
        " every managed guest, so choose it now."
    )
    spec: dict[str, Yaml] = {"nodes": [*sorted(observed.nodes)]}
    for_files = {
        one.storage for one in observed.storages.values() if one.active and "iso" in one.content
    }
    if for_files and DEFAULT_STORAGE not in for_files:  # The installer disables it with Btrfs.
        spec["imageStorage"] = min(for_files)
    configs = (guest.config for guest in observed.guests.values())
    marks = (config.value.mark for config in configs if isinstance(config, Known))
    if not any(mark and mark.cluster == name for mark in marks):  # The site is new.
        by_hand = "keep" if may_write else "ask"
        spec["defaults"] = {"changes": {"byHand": by_hand}}
    if zone := zones.of_nodes(observed.node_zones, observed.taken_at):
        spec["policy"] = {"timezone": zone}
    return document_text("Cluster", name, spec, [comment])


def profile_names(loaded: Loaded) -> tuple[str, ...]:
    """Return the names of all profiles."""
    return tuple(sorted(entry.name for entry in entries_of(loaded) if entry.kind == "Profile"))


def entries_of(loaded: Loaded) -> list[Entry]:
    """Return all documents, also those with errors."""
    return [entry for file in loaded.memory.files.values() for entry in file.entries]


def _without_media(spec: dict[str, Yaml]) -> dict[str, Yaml]:
    """Return a manifest that leaves the medium of each CD drive to people."""
    drives = spec.get("cdDrives")
    if not isinstance(drives, list):
        return spec
    return {**spec, "cdDrives": [{"slot": value_at(one, ("slot",))} for one in drives]}


def _remove_errors(
    drafts: dict[str, _Draft], tree: SourceTree, loaded: Loaded, skipped: list[Skipped]
) -> Loaded:
    """Remove everything from the drafts that the checks refuse, until there are no errors."""
    for _ in range(ROUNDS_MAX):
        texts = {f"{_FOLDER}{name}.yaml": draft.text() for name, draft in drafts.items()}
        loaded = load(tree.with_files(texts), loaded)
        errors = [found for found in loaded.findings if found.severity is Severity.ERROR]
        if not errors:
            break
        changed: dict[str, bool] = {}
        for error in errors:
            _remove_error(error, drafts, skipped, changed)
    return loaded


def _remove_error(
    error: Finding,
    drafts: dict[str, _Draft],
    skipped: list[Skipped],
    changed: dict[str, bool],
) -> None:
    """Remove the refused value from its draft, or the whole draft if this is not possible.

    ``changed`` has the drafts that have changed in this round. The value is True if a list item
    was removed. Then the paths in other findings are no longer right, and the next round has new
    ones.
    """
    file = error.origin.file if error.origin is not None else ""
    is_own = file.startswith(_FOLDER)
    name = file.removeprefix(_FOLDER).removesuffix(".yaml") if is_own else error.service
    if name not in drafts or changed.get(name):
        return
    draft = drafts[name]
    path = parse_path(error.field)
    inside = path[1:] if path[:1] == ("spec",) and is_own else ()
    if inside and inside[0] not in _REQUIRED:
        removed = part_to_remove(inside)
        if draft.leave_out(removed, error.message):
            changed[name] = isinstance(removed[-1], int)
        if name in changed:
            return
    del drafts[name]
    at = f" ({path_text(path)})" if path else ""
    skipped.append(Skipped(guest=draft.guest, why=f"{error.message}{at}"))


# Choose names for new services: valid in DNS, and unique.


def name_for(guest: ObservedGuest, taken: frozenset[str]) -> str:
    """Return the name of the service for ``guest``, based on the name of the guest.

    If this name is already taken, the VMID is added.
    """
    kind = "vm" if guest.kind is GuestKind.VM else "ct"
    wanted = _label(guest.name) or f"{kind}-{guest.vmid}"
    if wanted not in taken:
        return wanted
    tail = f"-{guest.vmid}"
    name = f"{wanted[: LABEL_LENGTH_MAX - len(tail)].rstrip('-')}{tail}"
    while name in taken:
        name = f"{name[: LABEL_LENGTH_MAX - 2].rstrip('-')}-x"
    return name


def _label(name: str) -> str:
    found = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")[:LABEL_LENGTH_MAX].rstrip("-")
    return found if re.fullmatch(LABEL_PATTERN, found) else ""


# Shorten a manifest: remove defaults. Slots and names stay, so that lists can be edited.


def shorten(spec: Mapping[str, Yaml], kind: GuestKind) -> dict[str, Yaml]:
    """Return a shorter ``spec`` with the same meaning."""
    found = dict(spec)
    networks, agent = found.get("networks"), found.get("agent")
    if isinstance(networks, list) and kind is GuestKind.VM:
        found["networks"] = [_without(item, {"model": "virtio"}) for item in networks]
    if isinstance(agent, dict) and agent.keys() == {"enabled"}:
        found["agent"] = agent["enabled"]
    return found


def _without(item: Yaml, defaults: Mapping[str, Yaml]) -> Yaml:
    if not isinstance(item, dict):
        return item
    return {key: value for key, value in item.items() if defaults.get(key) != value}


# Find the smallest part of a manifest to remove if the checks refuse a value.

_STEP = re.compile(r"([^.\[\]]+)|\[(\d+)\]")

_NEEDED: Mapping[tuple[str, str], Path] = {
    ("networks", "bridge"): ("networks",),
    ("rng", "source"): ("rng",),
    ("audio", "device"): ("audio",),
}
"""Required keys, with the part to remove instead. qlop removes NICs that are not in ``networks``,
so the whole list must be removed."""

_INDEPENDENT_ITEMS = frozenset({"disks", "mountPoints", "cdDrives"})
"""Lists from which single items can be removed. Devices that are not in them stay unchanged."""


def parse_path(text: str) -> Path:
    """Return the path of a text like ``spec.disks[0].size``."""
    return tuple(int(index) if index else key for key, index in _STEP.findall(text))


def part_to_remove(path: Path) -> Path:
    """Return the path of the smallest part with ``path`` that can be removed."""
    head, last = str(path[0]), str(path[-1])
    needed = _NEEDED.get((head, last))
    if needed is not None:
        return needed
    if head in _INDEPENDENT_ITEMS and len(path) >= 2:
        is_required = last in {"hostPath", "path", "slot", "volume"} or len(path) == 2
        return path[:2] if is_required else _without_items(path, start=2)
    if head == "networks" and len(path) > 2:
        return _without_items(path, start=2)
    return _without_items(path, start=0)


def label_of(spec: Mapping[str, Yaml], path: Path) -> str:
    """Return ``path`` for people. Items have their slot instead of their position."""
    items, position = spec.get(str(path[0])), path[1] if len(path) > 1 else None
    item = items[position] if isinstance(items, list) and isinstance(position, int) else None
    if isinstance(item, dict) and "slot" in item:
        return path_text((str(item["slot"]), *path[2:]))
    return path_text(path)


def _without_items(path: Path, *, start: int) -> Path:
    """Return ``path`` up to its first list, because lists can only be removed as a whole."""
    for depth, step in enumerate(path):
        if isinstance(step, int) and depth >= start:
            return path[:depth]
    return path
