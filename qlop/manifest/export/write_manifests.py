"""Write manifests for existing guests, so that adopting them changes nothing.

Settings that a manifest can't have are left out and named in a comment, so that they stay
unchanged. The new manifests are checked like all others. Values that the checks refuse are left
out too, until there are no errors.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from qlop.manifest.export import inherit, names
from qlop.manifest.export.remove_refused import label_of, parse_path, part_to_remove
from qlop.manifest.export.shorten import shorten
from qlop.manifest.export.spec import ExportedSpec, export_spec, ordered
from qlop.manifest.export.text import document_text
from qlop.manifest.inherit.merge import Base
from qlop.manifest.inherit.resolve import Resolver
from qlop.manifest.load import Loaded, load
from qlop.manifest.schema.validate import Entry
from qlop.manifest.yaml.paths import value_at, without
from qlop.manifest.yaml.positions import Path, Yaml, path_text
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.finding import Finding, Severity
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.source_file import DEFAULT_STORAGE
from qlop.model.ids import ClusterName, GuestName, VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known

ROUNDS_MAX = 40
"""Each round removes something from a manifest, so a few rounds are always enough."""

_FOLDER = "qlop-import/"
"""The folder of the new manifests while they are checked."""

_REQUIRED = frozenset({"type", "source", "vmid", "memory", "profiles"})
"""If one of these keys is refused, no manifest is possible."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    """The manifest of one guest."""

    service: GuestName
    guest: ObservedGuest
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Skipped:
    """A guest without a new manifest. ``is_needless``: it already has one."""

    guest: ObservedGuest
    why: str
    is_needless: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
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
    not_overridden: set[Path] = field(default_factory=set)
    left_out: list[str] = field(default_factory=list)
    _text: str = ""

    def own(self) -> dict[str, Yaml]:
        """Return the settings that are not inherited."""
        own = inherit.minimal(self.full, self.base, self.guest.node)
        own = shorten(without(own, self.not_overridden), self.guest.kind)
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
    guests: Iterable[ObservedGuest], tree: SourceTree, *, profiles: Sequence[str] = ()
) -> Exported:
    """Return manifests for ``guests``, to be added to ``tree``.

    ``tree`` must have no errors. The manifests inherit from the cluster's defaults and from
    ``profiles``, and have only the settings that differ. The names are those of the guests,
    changed if they are not valid in DNS or not unique.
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
        name, kind = names.name_for(guest, taken), str(exported.spec["type"])
        taken |= {name}
        drafts[name] = _Draft(
            name=name,
            guest=guest,
            exported=exported,
            profiles=fitting[kind],
            base=resolver.base(fitting[kind], kind),
            full=exported.spec,
        )
    loaded = _remove_errors(drafts, tree, loaded, skipped)
    return Exported(
        manifests=tuple(
            Manifest(service=GuestName(draft.name), guest=draft.guest, text=draft.text())
            for draft in drafts.values()
        ),
        skipped=tuple(skipped),
        loaded=loaded,
    )


def fixed_vmids(loaded: Loaded) -> Mapping[VmId, GuestName]:
    """Return the VMIDs in manifests, with the names of their guests."""
    guests = loaded.desired.guests.values() if loaded.desired is not None else ()
    return {guest.vmid: guest.name for guest in guests if guest.vmid is not None}


def cluster_name(loaded: Loaded) -> str:
    """Return the name in the Cluster document, or an empty text if there is none."""
    return next((entry.name for entry in entries_of(loaded) if entry.kind == "Cluster"), "")


def cluster_text(name: ClusterName, observed: Observed) -> str:
    """Return a new Cluster document for an existing cluster."""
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
    return document_text("Cluster", name, spec, [comment])


def profile_names(loaded: Loaded) -> tuple[str, ...]:
    """Return the names of all profiles."""
    return tuple(sorted(entry.name for entry in entries_of(loaded) if entry.kind == "Profile"))


def entries_of(loaded: Loaded) -> list[Entry]:
    """Return all documents, also those with errors."""
    return [entry for file in loaded.memory.files.values() for entry in file.entries]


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
