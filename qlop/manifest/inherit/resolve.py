"""Resolve a service: add everything that it inherits, and remember the place of each value."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from qlop.manifest.inherit import merge, networks, vm_or_container
from qlop.manifest.inherit.merge import Base, Layer
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.validate import Entry, error
from qlop.manifest.yaml.document import Document
from qlop.manifest.yaml.positions import Path, Yaml, path_text
from qlop.model.messages.finding import Finding, Origin, Severity


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class ValueOrigins:
    """Knows the place of each value of a service, for findings.

    ``complete``: the cluster and all profiles of the service are valid. If not, a missing value
    may be in one of them.
    """

    entry: Entry
    inherited: Mapping[str, str]
    layers: Mapping[str, Layer]
    complete: bool
    overridden: Mapping[str, str] = field(default_factory=dict)
    card_places: Mapping[Path, tuple[str, int]] = field(default_factory=dict)
    """For each key in ``networks``: the label of its document, and the position of its entry there."""
    not_inherited: Mapping[str, str] = field(default_factory=dict)
    merged: Mapping[str, Yaml] = field(default_factory=dict)
    """The own and the inherited values, as they are written."""

    def origin(self, path: Path) -> Origin:
        """Return the place of the value at ``path`` below ``spec``."""
        document, place = self._place(path)
        return document.value_origin(place)

    def error(self, path: Path, code: str, message: str, hint: str = "") -> Finding:
        """Return an error about the value at ``path`` below ``spec``."""
        document, place = self._place(path)
        return replace(error(document, place, code, message, hint), service=self.entry.name)

    def warning(self, path: Path, code: str, message: str, hint: str = "") -> Finding:
        """Return a warning about the value at ``path`` below ``spec``."""
        return replace(self.error(path, code, message, hint), severity=Severity.WARNING)

    def _place(self, path: Path) -> tuple[Document, Path]:
        label, position = self.card_places.get(path[:3], ("", 0))
        if source := self.layers.get(label):
            return source.document, (*source.above, networks.KEY, position, *path[2:])
        for length in range(len(path), 0, -1):
            layer = self.layers.get(self.inherited.get(path_text(path[:length]), ""))
            if layer is not None:
                return layer.document, (*layer.above, *path)
        return self.entry.document, (*self.entry.spec_path, *path)


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Resolved:
    """A service with everything that it inherits."""

    origins: ValueOrigins
    spec: ServiceSpec
    findings: tuple[Finding, ...]


class Resolver:
    """Resolves services. Settings that several services inherit are merged only once.

    ``cluster`` is None if the Cluster document is not valid. ``profiles`` also has invalid ones.
    """

    def __init__(self, cluster: Entry | None, profiles: Mapping[str, Entry]) -> None:
        self._cluster = cluster
        self._profiles = profiles
        self._bases: dict[tuple[tuple[str, ...], str], Base] = {}

    def resolve(self, entry: Entry) -> Resolved:
        """Return the service ``entry``, which must be valid, with everything that it inherits."""
        names = _profile_names(entry)
        layers = self._layers(names)
        own = merge.with_long_forms(entry.spec)
        guest_type = _type_of(own, layers)
        base = self.base(names, guest_type)
        inherited = {
            path_text(path): label
            for path, label in base.labels.items()
            if not merge.overrides(own, path)
        }
        fitting = vm_or_container.fitting(own, guest_type)
        merged = merge.overlay(base.spec, fitting, guest_type)
        cards = networks.traced(
            [
                *((layer.label, layer.spec.get(networks.KEY)) for layer in layers),
                ("", own.get(networks.KEY)),
            ]
        )
        places = dict(_card_places(merged.get(networks.KEY), cards))
        for path, (label, _) in places.items():
            if label not in {"", inherited.get(networks.KEY)}:
                inherited[path_text(path)] = label
        origins = ValueOrigins(
            entry=entry,
            merged=merged,
            inherited=inherited,
            card_places=places,
            not_inherited={
                slot: " and ".join(card.dropped.values())
                for slot, card in cards.items()
                if card.dropped
            },
            overridden=merge.overridden(base, own),
            layers={layer.label: layer for layer in layers},
            complete=self._cluster is not None and len(layers) == len(names) + 1,
        )
        findings = [
            *self._unknown_profiles(origins, names),
            *_misplaced(origins, own, guest_type),
            *_ignored(origins, layers, guest_type),
            *_missing_bridges(origins, merged.get(networks.KEY)),
        ]
        spec = ServiceSpec.model_validate(merged)
        return Resolved(origins=origins, spec=spec, findings=tuple(findings))

    def inputs(self, entry: Entry) -> tuple[object, ...]:
        """Return the documents on which the result for ``entry`` depends, to detect changes."""
        profiles = [self._profiles.get(name) for name in _profile_names(entry)]
        return (
            entry.document,
            self._cluster.document if self._cluster is not None else None,
            *(profile.document if profile is not None else None for profile in profiles),
        )

    def base(self, profiles: tuple[str, ...], guest_type: str) -> Base:
        """Return everything that a service with these profiles inherits."""
        key = (profiles, guest_type)
        if key not in self._bases:
            layers = (
                replace(layer, spec=vm_or_container.fitting(layer.spec, guest_type))
                for layer in self._layers(profiles)
            )
            self._bases[key] = merge.merge_layers(layers, guest_type)
        return self._bases[key]

    def _layers(self, names: tuple[str, ...]) -> list[Layer]:
        """Return the cluster's defaults and the valid profiles."""
        found = []
        if self._cluster is not None:
            spec, document = self._cluster.spec.get("defaults"), self._cluster.document
            defaults = spec if isinstance(spec, dict) else {}
            above: Path = ("spec", "defaults")
            found.append(Layer(merge.DEFAULTS_LABEL, defaults, document, above))
        for name in names:
            profile = self._profiles.get(name)
            if profile is not None and profile.valid:
                found.append(Layer(name, profile.spec, profile.document, ("spec",)))
        return found

    def _unknown_profiles(self, origins: ValueOrigins, names: tuple[str, ...]) -> list[Finding]:
        return [
            origins.error(
                ("profiles", position),
                "unknown-profile",
                f"Profile {name} not found",
                suggestions.did_you_mean(name, self._profiles),
            )
            for position, name in enumerate(names)
            if name not in self._profiles
        ]


def _profile_names(entry: Entry) -> tuple[str, ...]:
    names = entry.spec.get("profiles")
    return tuple(str(name) for name in names) if isinstance(names, list) else ()


def _type_of(own: Mapping[str, Yaml], layers: list[Layer]) -> str:
    """Return ``vm`` or ``container``, or an empty text if no document has the type."""
    types = [own.get("type"), *(layer.spec.get("type") for layer in reversed(layers))]
    return next((str(value) for value in types if value is not None), "")


def _card_places(
    merged: Yaml, cards: Mapping[str, networks.Card]
) -> Iterator[tuple[Path, tuple[str, int]]]:
    for position, slot, entry in networks.entries(merged):
        for key, place in cards[slot].places.items():
            if key in entry:
                yield (networks.KEY, position, key), place


def _missing_bridges(origins: ValueOrigins, merged: Yaml) -> Iterator[Finding]:
    """Yield an error for each entry of ``networks`` that has found no bridge to inherit."""
    for position, slot, entry in networks.entries(merged):
        if origins.complete and "bridge" not in entry:
            yield origins.error(
                (networks.KEY, position, "bridge"),
                "missing",
                "bridge is missing",
                f"write it, as in bridge: vmbr0. The service inherits no entry for {slot} with a"
                " bridge",
            )


def _misplaced(origins: ValueOrigins, own: Mapping[str, Yaml], guest_type: str) -> list[Finding]:
    return [
        origins.error(
            wrong.path,
            "wrong-kind",
            f"a {guest_type} can't have {path_text(wrong.path)}",
            wrong.instead,
        )
        for wrong in vm_or_container.misplaced(own, guest_type)
    ]


def _ignored(origins: ValueOrigins, layers: list[Layer], guest_type: str) -> list[Finding]:
    """Return a warning for each profile with settings that this type of guest can't have."""
    found = []
    for layer in layers:
        wrong = vm_or_container.misplaced(layer.spec, guest_type)
        if wrong and layer.label != merge.DEFAULTS_LABEL:
            keys = ", ".join(path_text(item.path) for item in wrong)
            message = f"profile {layer.label} has {keys}, which a {guest_type} can't have"
            hint = "it is ignored; use another profile, or split this one"
            found.append(origins.warning(("profiles",), "left-out", message, hint))
    return found
