"""Check the fields in ``changes``, and the maintenance windows of a service."""

from collections.abc import Iterator, Mapping, Sequence

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import maintenance_windows, suggestions
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.change_policy import NON_OPTION_FIELDS
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import base_of, rule_for
from qlop.model.guest.option_rule import Form
from qlop.model.guest.option_table import DISK_BASES, RULES
from qlop.model.messages.finding import Finding

_NAMES_IN_PLANS: Mapping[str, str] = {
    "cpu.cores": "cores",
    "cpu.sockets": "sockets",
    "cpu.type": "cpu",
    "cpu.limit": "cpulimit",
    "cpu.units": "cpuunits",
    "cpu.numa": "numa",
    "bootOrder": "boot",
    "disks": "scsi0",
    "networks": "net0",
    "mountPoints": "mp0",
    "display": "vga",
    "cpu.affinity": "affinity",
    "cdDrives": "ide0",
    "pciDevices": "hostpci0",
    "usbDevices": "usb0",
    "container.devices": "dev0",
    "osType": "ostype",
    "scsiController": "scsihw",
    "cloudInit": "ciuser, sshkeys or ipconfig0",
    "dns": "nameserver or searchdomain",
    "node": "placement",
    "nodes": "placement",
}
"""Manifest keys that people may write, with the names that plans and ``changes`` use."""


def check_changes(
    origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec | None
) -> Iterator[Finding]:
    """Yield the errors in ``changes`` and ``windows``."""
    if spec.changes is not None and spec.changes.fields:
        for name in spec.changes.fields:
            if not _is_field(name):
                message = f"unknown field {name}"
                yield origins.error(
                    ("changes", "fields", name), "unknown-field", message, _hint(name)
                )
    yield from check_windows(origins, spec.windows or (), ("windows",), cluster)
    waiting = _waiting_for_window(spec)
    has_windows = bool(names_of(cluster) if spec.windows is None else spec.windows)
    if waiting and cluster is not None and not has_windows:
        message = f"{waiting} waits for a maintenance window, but none is defined"
        yield origins.warning(("changes",), "no-window", message, "add policy.windows or windows")


def _is_field(name: str) -> bool:
    """Return whether any kind of guest has a field with this name."""
    key, dot, inner = name.partition(".")
    if not dot:
        return key in NON_OPTION_FIELDS or any(_has_option(kind, key) for kind in GuestKind)
    if not inner:
        return False
    return any(_has_property(kind, key, inner) for kind in GuestKind)


def _has_option(kind: GuestKind, key: str) -> bool:
    rule = rule_for(kind, key)
    is_base = rule is not None and rule.numbered and key == base_of(key)
    return rule is not None and not is_base


def _has_property(kind: GuestKind, key: str, inner: str) -> bool:
    rule = rule_for(kind, key)
    if rule is None or rule.form is not Form.PROPERTIES:
        return False
    # `cpu` is an option with properties, but `cores` is an option of its own.
    return f"{key}.{inner}" not in _NAMES_IN_PLANS and (
        inner != "size" or base_of(key) in DISK_BASES[kind]
    )


def _hint(name: str) -> str:
    word = _NAMES_IN_PLANS.get(name) or _NAMES_IN_PLANS.get(name.partition(".")[0])
    if word is not None:
        return f"write it as in plans: {word}"
    names = {*NON_OPTION_FIELDS, *(key for rules in RULES.values() for key in rules)}
    return suggestions.did_you_mean(
        name, names, "write the name as `qlop plan` shows it: memory, net0.rate"
    )


def _waiting_for_window(spec: ServiceSpec) -> str:
    """Return the first impact or field with the mode ``window``, or an empty text."""
    if spec.changes is None:
        return ""
    impact = spec.changes.impact
    modes = {
        **(impact.model_dump(exclude_none=True) if impact is not None else {}),
        **(spec.changes.fields or {}),
    }
    return next((name for name, mode in modes.items() if mode == "window"), "")


# Check the windows that a service uses: its own, and those of the cluster that it names.


def check_windows(
    origins: ValueOrigins,
    parts: Sequence[maintenance_windows.Window],
    path: Path,
    cluster: ClusterSpec | None,
) -> Iterator[Finding]:
    """Yield the errors in ``parts``, which are at ``path`` in the manifest."""
    for position, window in enumerate(parts):
        yield from check_window(origins, window, (*path, position), cluster)


def check_window(
    origins: ValueOrigins,
    window: maintenance_windows.Window,
    path: Path,
    cluster: ClusterSpec | None,
) -> Iterator[Finding]:
    """Yield the errors in one window, which is at ``path`` in the manifest."""
    if maintenance_windows.is_name(window):
        known = names_of(cluster)
        if window.name not in known and cluster is not None:
            otherwise = "policy.windows of the Cluster has the names"
            hint = suggestions.did_you_mean(str(window.name), known, otherwise)
            message = f"the cluster has no maintenance window {window.name}"
            yield origins.error(path, "unknown-window", message, hint)
    elif (problem := maintenance_windows.problem(window)) is not None:
        key, message, hint = problem
        yield origins.error((*path, key), "window", message, hint)


def names_of(cluster: ClusterSpec | None) -> set[str]:
    """Return the names of the windows of the cluster."""
    if cluster is None or cluster.policy is None:
        return set()
    return {str(window.name) for window in cluster.policy.windows or ()}
