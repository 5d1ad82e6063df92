"""Show what the manifests declare for a guest, with their own keys."""

from qlop.model.desired.change_policy import REPLACE
from qlop.model.desired.source_name import has_version, source_name, source_text, without_version
from qlop.model.desired.state import (
    CloneSource,
    DesiredDisk,
    DesiredGuest,
    DesiredService,
    Placement,
    Snapshots,
)
from qlop.model.features.healing import HealingRule
from qlop.model.guest import manifest_keys, variables
from qlop.model.guest.build_mark import template_of
from qlop.model.guest.guest import GuestKind, Properties
from qlop.model.guest.option import base_of, render_properties
from qlop.model.guest.owner_mark import OwnerMark, is_ours
from qlop.model.messages.text import short
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.text.json_value import MASK, SECRET_KEYS
from qlop.model.units import format_size, format_span
from qlop.reporting.render.change_policy import change_policy_text, mode_word, window_text
from qlop.reporting.render.guest_checks import declared_text

VALUE_LENGTH_MAX = 200


def manifest_fields(want: DesiredGuest, service: DesiredService | None) -> dict[str, str]:
    """Return each setting of a guest as text, empty if it is not set."""
    return {
        "origin": str(want.origin),
        "service": f"{want.service}, guest {want.index}",
        "VMID": _vmid_text(want),
        "power": want.power.value,
        "memory": format_size(want.memory_bytes),
        "pool": "none" if want.leaves_pool else want.pool or "",
        **{disk.slot: disk_text(disk) for disk in want.disks},
        **{nic.slot: nic_text({**nic.properties, **nic.stated}, want.kind) for nic in want.nics},
        **_option_fields(want),
        **_device_fields(want),
        **rule_fields(want, service),
    }


def rule_fields(want: DesiredGuest, service: DesiredService | None) -> dict[str, str]:
    """Return the settings that tell qlop how to treat a guest. PVE has no values for them."""
    return {
        "snapshots": _snapshots_text(want.snapshots),
        "backup": "not needed" if service and not service.needs_backup else "",
        "shutdown": _shutdown_text(want),
        "file systems": "grow with disks" if service and service.grows_file_systems else "",
        "changes": change_policy_text(want.change_policy),
        "follows": follow_text(want),
        "windows": ", ".join(map(window_text, want.windows)),
        "placement": _placement_text(want.placement),
        "depends on": ", ".join(sorted(service.depends_on)) if service else "",
        "checks": declared_text(service) if service else "",
        "healing": "; ".join(map(_healing_text, service.healing)) if service else "",
    }


def _snapshots_text(snapshots: Snapshots) -> str:
    parts = [f"keep {', '.join(snapshots.keep)}"] if snapshots.keep else []
    if snapshots.schedule is not None:
        parts.append(f"{snapshots.schedule.text}, retain {snapshots.retain.text()}")
    return "; ".join(parts)


def _healing_text(rule: HealingRule) -> str:
    """Return a rule as ``http :80/: restart, reset (report)``."""
    steps = ", ".join(step.text() for step in rule.steps)
    return f"{rule.check}: {steps} ({mode_word(rule.mode)})"


def _vmid_text(want: DesiredGuest) -> str:
    low, high = want.vmid_range
    return str(want.vmid) if want.vmid is not None else f"the lowest free of {low} to {high}"


def _device_fields(want: DesiredGuest) -> dict[str, str]:
    """Return the devices without the properties that they lack, and each raw line in full."""
    found = {
        key: render_properties({} if isinstance(value, str) else value)
        for key, value in want.options.items()
        if base_of(key) in want.declared_devices
    }
    empty = want.declared_devices - {*map(base_of, found)}
    lines = str(want.options.get("lxc", "")).splitlines()
    return (
        found | dict.fromkeys(sorted(empty), "none") | ({"lxc": "; ".join(lines)} if lines else {})
    )


def disk_text(disk: DesiredDisk) -> str:
    """Return a disk as ``32GiB on nas``."""
    parts = [
        format_size(disk.size_bytes) if disk.size_bytes else "",
        "no limit" if disk.size_bytes == 0 else "",
        f"on {disk.storage}" if disk.storage else "",
        disk.volume or "",
        disk.format or "",
        f"at {disk.path}" if disk.path else "",
        render_properties(disk.properties),
    ]
    return " ".join(filter(None, parts))


def _option_fields(want: DesiredGuest) -> dict[str, str]:
    """Return the options with the keys and values of a manifest, as far as it has such keys."""
    known = {**manifest_keys.SHARED[want.kind], **manifest_keys.DNS}
    found: dict[str, str] = {}
    for key, value in want.options.items():
        if key == "lxc" or base_of(key) in want.declared_devices:
            continue
        if key in SECRET_KEYS and value:
            found[key] = MASK
        elif key == variables.OPTION:
            entries = variables.entries_of(value)
            found |= {f"container.env.{name}": entry for name, entry in entries.items()}
        elif isinstance(value, str):
            found.update([as_declared(key, value, known)])
        elif any(f"{key}.{name}" in known for name in value):
            found.update(as_declared(f"{key}.{name}", text, known) for name, text in value.items())
        else:
            found[key] = nic_text(value, want.kind)
    return dict(sorted(found.items()))


def nic_text(properties: Properties, kind: GuestKind) -> str:
    """Return the properties of a NIC with the keys of a manifest."""
    known = {**manifest_keys.NIC[kind], **manifest_keys.ADDRESSES}
    pairs = (as_declared(name, text, known) for name, text in properties.items())
    return ", ".join(f"{key}: {text}" for key, text in pairs)


def as_declared(name: str, raw: str, known: manifest_keys.Table) -> tuple[str, str]:
    """Return an option of PVE as a manifest has it: ``onboot 1`` is ``onBoot true``."""
    key, value_format = known.get(name, (name, manifest_keys.TEXT))
    value = value_format.read(raw) if raw else None
    if isinstance(value, bool):
        return key, str(value).lower()
    if isinstance(value, list):
        return key, short(", ".join(map(str, value)), VALUE_LENGTH_MAX) or "none"
    return key, short(raw if value is None else str(value), VALUE_LENGTH_MAX) or "none"


def _shutdown_text(want: DesiredGuest) -> str:
    force = "then by force" if want.may_stop else "never by force"
    return f"within {format_span(want.shutdown_timeout)}, {force}"


def _placement_text(placement: Placement) -> str:
    parts = []
    if placement.allowed is not None:
        parts.append(f"only on {', '.join(sorted(placement.allowed))}")
    if placement.preferred:
        parts.append(f"preferably on {', '.join(placement.preferred)}")
    if placement.apart_from:
        parts.append(f"apart from {', '.join(sorted(placement.apart_from))}")
    if placement.together_with:
        parts.append(f"together with {', '.join(sorted(placement.together_with))}")
    if placement.spread:
        parts.append("replicas spread over nodes")
    return "; ".join(parts) or "on any node"


# Show from which version of a template a guest was built, and whether it follows the template.


def built_from_text(inputs: PlanInput, have: ObservedGuest | None) -> str:
    """Return the version of a guest, and the current one if it differs. Empty without a version."""
    mark = _mark(have) if have is not None else None
    if mark is None or not has_version(mark.build):
        return ""
    tested = {}
    for guest in inputs.observed.guests.values():
        own = _mark(guest) if guest.template else None
        found = template_of(own) if is_ours(own, inputs.desired.cluster.name, guest.vmid) else None
        if found is not None and found[1].has_passed:
            name, build = found
            source = CloneSource(template=name, version=f"{build.version}-{build.digest}")
            if without_version(source_name(source)) == without_version(mark.build):
                tested[build.version] = source_name(source)
    current = tested[max(tested)] if tested else mark.build
    newer = "" if current == mark.build else f"; new guests get {source_text(current)}"
    return f"{source_text(mark.build)}{newer}"


def follow_text(want: DesiredGuest) -> str:
    """Return the mode for new versions, empty if the guest does not follow its template."""
    if not isinstance(want.source, CloneSource) or not want.source.follows:
        return ""
    mode = want.change_policy.for_new_version().fields[REPLACE]
    return f"{source_text(source_name(want.source))} (changes: {mode_word(mode)})"


def _mark(guest: ObservedGuest) -> OwnerMark | None:
    return guest.config.value.mark if isinstance(guest.config, Known) else None
