"""Convert a guest to a complete manifest, without inheritance.

The manifest builds the same guest, except for what the result names. So everything that the guest
has is converted, or named, or has PVE's default.
"""

from collections.abc import Mapping
from dataclasses import replace

from qlop.manifest.convert import option_map
from qlop.manifest.export import devices
from qlop.manifest.export.option_reader import OptionReader
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest import manifest_keys, variables
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.option import base_of
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.value_class import value_class

DEFAULT_MEMORY = "512MiB"
"""PVE's default for a guest without ``memory`` in its configuration."""

_IF_ABSENT: Mapping[GuestKind, Mapping[str, OptionValue]] = {
    GuestKind.VM: {},
    GuestKind.CONTAINER: {"unprivileged": "0"},
}
"""The meaning of absent options for which a new guest gets another value from PVE."""

_INTERNAL = frozenset({"digest", "lock", "meta", "parent", "snaptime", "template"})
"""Options that PVE itself writes."""

_FIRST = ("profiles", "type", "source", "vmid", "guestName")
_KEYS = (*_FIRST, *(str(field.alias) for field in ServiceSpec.model_fields.values()))
"""All keys in the order of the manifest: first those that identify the guest."""


@value_class
class ExportedSpec:
    """The manifest of a guest.

    ``pending`` are options with a new value that waits for a restart. They are not in ``spec``, so
    that qlop does not restart the guest. ``unsupported`` are options that manifests can't have.
    ``related`` is what else PVE keeps for the guest.
    """

    spec: dict[str, Yaml]
    pending: tuple[str, ...]
    unsupported: tuple[str, ...]
    related: tuple[str, ...]


def export_spec(guest: ObservedGuest, config: GuestConfig) -> ExportedSpec:
    """Return the manifest of ``guest``."""
    pending = config.pending - {"memory"}
    if pending & config.nics.keys():  # qlop removes NICs that are not in ``networks``.
        pending |= config.nics.keys()
    lists = manifest_keys.DEVICES.keys() & map(base_of, pending)  # The same for lists of devices.
    pending |= {key for key in config.options if base_of(key) in lists}
    spec: dict[str, Yaml] = {
        "type": "vm" if guest.kind is GuestKind.VM else "container",
        "source": {"existing": True},
        "vmid": int(guest.vmid),
        "power": "running" if guest.power in {Power.RUNNING, Power.PAUSED} else "stopped",
        **({} if guest.pool is None else {"pool": guest.pool}),
    }
    related = {"snapshots": "parent" in config.options, "HA resource": bool(guest.ha_state)}
    related["env: a variable may be a secret"] = variables.OPTION in config.options
    config = _without(config, pending | {variables.OPTION})
    options = {**_IF_ABSENT[guest.kind], **config.options}
    reader = OptionReader(
        guest=guest,
        left={key: value for key, value in options.items() if key not in _INTERNAL},
        spec=spec,
    )
    reader.take({**option_map.OWN[guest.kind], **manifest_keys.SHARED[guest.kind]})
    reader.take(manifest_keys.DNS)
    spec.setdefault("memory", DEFAULT_MEMORY)
    if isinstance(agent := spec.get("agent"), dict):
        agent.setdefault("enabled", False)  # In manifests it is enabled by default.
    if guest.kind is GuestKind.VM:
        _take_serial_ports(reader)
        devices.export_vm_disks(reader, config)
    else:
        devices.export_container_volumes(reader, config)
    devices.export_devices(reader)
    has_cloud_init = guest.kind is GuestKind.VM and _take_cloud_init(reader, config)
    devices.export_networks(reader, config, has_cloud_init=has_cloud_init)
    left = {key for key, value in reader.left.items() if not _is_default(key, value)}
    return ExportedSpec(
        spec=ordered(spec),
        pending=tuple(sorted(pending)),
        unsupported=tuple(sorted([*reader.unsupported, *left, *config.unused])),
        related=tuple(name for name, exists in related.items() if exists),
    )


def _without(config: GuestConfig, keys: frozenset[str]) -> GuestConfig:
    """Return a configuration without these options and devices."""
    return replace(
        config,
        options={key: value for key, value in config.options.items() if key not in keys},
        disks={slot: disk for slot, disk in config.disks.items() if slot not in keys},
        nics={slot: nic for slot, nic in config.nics.items() if slot not in keys},
    )


def ordered(spec: Mapping[str, Yaml]) -> dict[str, Yaml]:
    """Return ``spec`` with its keys in the order of ``_KEYS``."""
    return {key: spec[key] for key in dict.fromkeys(_KEYS) if key in spec}


def _is_default(option: str, value: OptionValue) -> bool:
    """Return whether PVE sets this option for every guest, so that it is not worth a comment."""
    match option:
        case "vmgenid":
            return True
        case "smbios1":
            return not isinstance(value, str) and value.keys() <= {"uuid"}
        case "boot":
            return not value if isinstance(value, str) else not any(value.values())
        case _:
            return False


def _take_cloud_init(reader: OptionReader, config: GuestConfig) -> bool:
    """Add the cloud-init drive of a VM. Return whether the VM uses cloud-init."""
    drive, settings = devices.cloud_init_drive(reader, config), reader.spec.get("cloudInit", {})
    assert isinstance(settings, dict), "cloudInit is a mapping"
    addresses = {slot.replace("net", "ipconfig") for slot in config.nics} & reader.left.keys()
    if not (drive or settings or addresses or "dns" in reader.spec):
        return False
    reader.spec["cloudInit"] = drive | settings
    return True


def _take_serial_ports(reader: OptionReader) -> None:
    """Add the serial ports. Manifests can't have ports after an unused number."""
    ports: list[Yaml] = []
    while isinstance(port := reader.left.pop(f"serial{len(ports)}", None), str):
        ports.append(port)
    if ports:
        reader.spec["serialPorts"] = ports
