"""Hold options that are invalid together with other options of the guest.

The other option may be from the template, so the check of the manifest can't find these errors.
PVE refuses such a write as a whole, or accepts it and can't start the guest any more.
"""

import re
from collections.abc import Iterator, Mapping

from qlop.model.guest import hotplug, start_needs
from qlop.model.guest.device import boot_order
from qlop.model.guest.guest import GuestKind, OptionValue
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import base_of, canonical, is_windows
from qlop.model.guest.option_table import CPU_FLAGS
from qlop.model.observed.state import GuestConfig
from qlop.model.units import MIB, format_size
from qlop.model.verdict import Held, Hold
from qlop.rules.config import drives
from qlop.rules.config.config_diff import ConfigDiff

Conflict = tuple[set[str], str, str]
"""The options that do not fit together, the reason, and the remedy."""

_32_BIT = re.compile(r"486|pentium[23]?|coreduo|athlon|kvm32|qemu32")


def hold_back(diff: ConfigDiff, kind: GuestKind, have: GuestConfig) -> None:
    """Hold the writes that do not fit the rest of the guest, and keep the others."""
    if not diff.set and not diff.delete:
        return
    conflicts = _vm_conflicts if kind is GuestKind.VM else _container_conflicts
    for options, why, remedy in conflicts(diff, have):
        if keys := options & {*diff.set, *diff.delete}:
            message = f"{', '.join(sorted(keys))} not changed: {why}."
            held = Held(reason=Hold.UNSUPPORTED_CHANGE, message=message, remedy=remedy)
            diff.hold_back(keys, held)
    diff.leave_out(set(_for_next_write(diff, kind, have)))


def against_start(have: GuestConfig) -> Iterator[str]:
    """Yield why PVE can't start a VM with its stored options. Other conflicts only stop a write."""
    for options, why, _ in _vm_conflicts(ConfigDiff(), have):
        is_paged = "hotplug" in options and have.options.get("hugepages")  # See ``can_start``.
        if not is_paged and options not in ({"balloon", "memory"}, {"cpu"}, {"boot"}):
            yield why


def options_after(diff: ConfigDiff, have: GuestConfig) -> Mapping[str, OptionValue]:
    """Return the options of a VM after the writes."""
    kept = {key: value for key, value in have.options.items() if key not in diff.delete}
    return kept | {key: canonical(GuestKind.VM, key, value) for key, value in diff.set.items()}


def _vm_conflicts(diff: ConfigDiff, have: GuestConfig) -> Iterator[Conflict]:
    """Yield the conflicts from ``update_vm_api`` and ``config_to_command`` (qemu-server)."""
    yield from _memory_hotplug(options_after(diff, have))
    after = options_after(diff, have)
    if (balloon := _balloon_mib(after)) > (memory := hotplug.number(after, "memory")):
        yield (
            {"balloon", "memory"},
            f"balloon {format_size(balloon * MIB)} is more than memory {format_size(memory * MIB)}",
            "Write a lower balloon in the manifest, or balloon: none.",
        )
    if (vcpus := hotplug.number(after, "vcpus")) > (cores := hotplug.cores_of(after)):
        yield (
            {"vcpus", "cores", "sockets"},
            f"PVE can't start a VM with {vcpus} vcpus and only {cores} cores",
            "Write a lower cpu.vcpus in the manifest, or cpu.vcpus: none.",
        )
    cpu = after.get("cpu", "")
    flags = "" if isinstance(cpu, str) else cpu.get("flags", "")
    if refused := [one for one in flags.split(";") if one and one[1:] not in CPU_FLAGS]:
        why = f"PVE does not allow the flag {', '.join(refused)}"
        yield {"cpu"}, why, "Remove it from cpu.flags, and choose a cpu.type that has it."
    if after.get("kvm") == "0" and isinstance(cpu, Mapping) and cpu.get("cputype") == "host":
        why = "the processor type host requires hardware virtualization"
        yield {"cpu", "kvm"}, why, "Write kvm: true in the manifest, or another cpu.type."
    for key, value in sorted(after.items()):
        yield from _low_bursts(key, value)
        is_express = isinstance(value, Mapping) and value.get("pcie") == "1"
        if is_express and not drives.is_q35(after.get("machine")):
            why = f"{key} is a PCI Express device, which requires q35"
            yield {"machine", key}, why, "Write machine: q35 in the manifest."
    if after.get("hugepages") and after.get("numa") != "1":
        why = "PVE can't start a VM with hugepages and without NUMA"
        yield (
            {"numa", "hugepages"},
            why,
            "Write cpu.numa: true in the manifest, or hugepages: none.",
        )
    if size := start_needs.missed_page_mib(after):
        why = "PVE can't start a VM unless each socket has whole huge pages"
        remedy = f"Write a memory that is a multiple of {format_size(size * MIB)}."
        yield {"memory", "sockets", "hugepages", "hotplug"}, why, remedy
    yield from _numa_memory(after)
    yield from _old_hardware(after)
    devices = {*after, *have.disks, *have.nics} - {*diff.delete}
    if lacking := [name for name in boot_order(after) if name not in devices]:
        yield (
            {"boot"},
            f"the guest has no {', '.join(lacking)} to boot from",
            "Add the device, or remove it from bootOrder.",
        )


def _numa_memory(after: Mapping[str, OptionValue]) -> Iterator[Conflict]:
    """Yield a conflict unless the NUMA nodes add up to the memory (PVE/QemuServer/Memory.pm)."""
    if after.get("numa") != "1":
        return
    nodes = ",".join(str(value) for key, value in after.items() if re.fullmatch(r"numa\d", key))
    total = sum(map(float, re.findall(r"memory=(\d+(?:\.\d+)?)", nodes)))
    memory, sockets = hotplug.number(after, "memory"), hotplug.number(after, "sockets") or 1
    if total and total != memory:
        why = f"PVE can't start a VM with {memory} MiB of memory and {total:.0f} MiB in its NUMA nodes"
        remedy = "Change memory, numa0 and the other NUMA nodes together with qm set, as root."
        yield {"memory", "numa"}, why, remedy
    static = hotplug.FIXED_MIB if "memory" in hotplug.features(after) else memory
    if not nodes and not after.get("hugepages") and static * MIB % sockets:
        why = f"NUMA can't divide {static} MiB of initial memory among {sockets} sockets"
        yield {"memory", "numa", "sockets", "hotplug"}, why, "Write 1, 2 or 4 cpu.sockets."


def _old_hardware(after: Mapping[str, OptionValue]) -> Iterator[Conflict]:
    cpu = after.get("cpu", "")
    model = "" if isinstance(cpu, str) else cpu.get("cputype", "")
    if after.get("bios") == "ovmf" and _32_BIT.fullmatch(model):
        why = f"PVE can't start OVMF with the 32-bit processor type {model}"
        yield {"bios", "cpu"}, why, "Write a 64-bit cpu.type in the manifest."
    for key in sorted(after):
        if re.fullmatch(r"usb([5-9]|1\d)", key) and not hotplug.has_new_usb(after):
            why = f"{key} requires machine version 7.1 or later, and osType l26, win8 or later"
            remedy = "Use only usb0 to usb4, or change osType or machine."
            yield {key, "ostype", "machine"}, why, remedy


def _low_bursts(slot: str, disk: OptionValue) -> Iterator[Conflict]:
    """Yield the limits of a disk that PVE accepts, and QEMU does not (``throttle_is_valid``)."""
    values = {} if isinstance(disk, str) else disk
    for name, limit in sorted(values.items()):
        if (burst := values.get(f"{name}_max")) and 0 < float(burst) < float(limit):
            why = f"the VM can't start with {name} {limit} above {name}_max {burst}"
            yield {slot}, why, "Raise the burst under Hardware > Hard Disk > Bandwidth in PVE."


def _memory_hotplug(after: Mapping[str, OptionValue]) -> Iterator[Conflict]:
    if "memory" not in hotplug.features(after):
        return
    keys, why = {"hotplug", "memory", "numa"}, "PVE can't start a VM with memory hotplug and"
    if conflict := hotplug.memory_conflict(after):
        keys |= {key for key in after if base_of(key) == "virtiofs"}
        yield keys, f"{why} {conflict}", "Remove memory from hotplug in the manifest."
    elif missing := " and ".join(hotplug.memory_requirements(after)):
        yield keys, f"{why} these values", f"Write {missing} in the manifest."


def _container_conflicts(diff: ConfigDiff, have: GuestConfig) -> Iterator[Conflict]:
    """Yield the conflicts from ``update_pct_config`` (pve-container)."""
    unprotects = diff.set.get("protection") == "0" or "protection" in diff.delete
    if have.options.get("protection") == "1" and not unprotects:
        yield (
            _volumes(diff),
            "PVE refuses changes of the volumes of a protected container",
            "Write protection: false in the manifest until the change is made.",
        )


def _for_next_write(diff: ConfigDiff, kind: GuestKind, have: GuestConfig) -> Iterator[str]:
    """Yield the options that must wait until the other options are written."""
    if kind is GuestKind.CONTAINER:
        yield from _volumes(diff) if have.options.get("protection") == "1" else ()
        return
    # PVE compares the new memory with the old balloon, even if that is removed.
    after = options_after(diff, have)
    if "balloon" in diff.delete and _balloon_mib(have.options) > hotplug.number(after, "memory"):
        yield from ("memory", "hotplug") if "memory" in diff.set else ()
    # In one write, PVE may switch hotplug off before it plugs a device in.
    impacts = {change.field: change.impact for change in diff.changes}
    if diff.is_running and impacts.get("hotplug") is Impact.NONE:
        live = (key for key, one in impacts.items() if one in {Impact.HOT, Impact.DISCONNECT})
        if any(hotplug.feature_for(key) or key == "tablet" for key in live):
            yield "hotplug"
    # PVE pins the machine for Windows only if the same write does not contain it.
    machine = diff.set.get("machine", "").partition(",")[0]
    if machine in {"pc", "q35"} and is_windows(diff.set.get("ostype")):
        yield "ostype"


def _balloon_mib(options: Mapping[str, OptionValue]) -> int:
    value = str(options.get("balloon", ""))
    return int(value) if value.isdecimal() else 0


def _volumes(diff: ConfigDiff) -> set[str]:
    return {key for key in diff.set if base_of(key) in {"rootfs", "mp"}}
