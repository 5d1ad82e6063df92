"""Convert the options of a guest to manifest keys, and collect those that manifests can't have."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from qlop.manifest.convert import option_map
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest.guest import OptionValue, Properties
from qlop.model.guest.manifest_keys import Row, Table
from qlop.model.guest.option import property_default
from qlop.model.observed.state import ObservedGuest


@dataclass(slots=True)
class OptionReader:
    """The manifest ``spec`` of a guest, while its options are converted.

    ``left`` has the options that are not converted yet. ``unsupported`` has properties of
    converted options that manifests can't have (``scsi0: wwn``).
    """

    guest: ObservedGuest
    left: dict[str, OptionValue]
    spec: dict[str, Yaml]
    unsupported: list[str] = field(default_factory=list)

    def take(self, table: Table) -> None:
        """Convert all options in ``table``."""
        options: dict[str, dict[str, Row]] = {}
        for name, row in table.items():
            option, _, key = name.partition(".")
            options.setdefault(option, {})[key] = row
        for option, rows in options.items():
            self.take_option(option, rows, self.spec)

    def take_option(self, option: str, table: Table, spec: dict[str, Yaml]) -> None:
        """Convert one option, and add it to ``spec``."""
        value = self.left.get(option, {})
        properties = {"": value} if isinstance(value, str) else value
        rest = option_map.from_options(properties, table, spec)
        if len(rest) < len(properties):
            del self.left[option]
            self.note(option, properties, rest)

    def note(self, option: str, properties: Properties, names: Iterable[str]) -> None:
        """Remember the properties that manifests can't have, unless they have PVE's default."""
        listed = ", ".join(
            name
            for name in sorted(names)
            if properties[name] != property_default(self.guest.kind, option, name)
        )
        if listed:
            self.unsupported.append(f"{option}: {listed}")
