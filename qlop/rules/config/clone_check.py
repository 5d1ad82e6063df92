"""Check before a clone whether the new guest can match its manifest.

Without this check, qlop would create a guest that it can't complete.
"""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.desired.state import CloneSource, DesiredDisk, DesiredGuest, DesiredNic
from qlop.model.guest.device import CLOUD_INIT_VOLUME, boot_order, is_cloud_init_drive
from qlop.model.guest.guest import Disk, GuestKind, Nic
from qlop.model.guest.option import merged, render
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import Capacity
from qlop.rules.builder.volume_chains import NEW_MACHINE, Chains, is_attached_by_version, why_text
from qlop.rules.config import (
    combinations,
    config_diff,
    drives,
    mount_backups,
    mount_paths,
    shifted_lists,
)
from qlop.rules.data.snapshot_support import needs_qcow2

_FOR_CLOUD_INIT = {"ciuser", "cipassword", "sshkeys", "cicustom", "nameserver", "searchdomain"}


def why_no_match(
    want: DesiredGuest, source: CloneSource, template: ObservedGuest, capacity: Capacity
) -> Held | None:
    """Return why a clone of ``template`` can't match the manifest, None if it can."""
    if not isinstance(template.config, Known):
        return None
    have = _without_removed_nics(want, cloned(template.config.value, source))
    diff = clone_diff(want, have)
    combinations.hold_back(diff, want.kind, _with_nics(want, have))
    # A disk that is too large (``Hold.DATA_LOSS``) does not matter: its size is a minimum.
    holds = [held for held in diff.holds if held.reason is Hold.UNSUPPORTED_CHANGE]
    # The other differences of a shifted list compare the wrong devices.
    holds = [*shifted_lists.of_clone(want, have)] or [*holds, *mount_paths.of_clone(want, have)]
    holds += _empty_boot_disk(want, have)
    holds += _too_old(want, source, _chains(want, template, have, capacity), have)
    if source.full and len(formats := _new_formats(want, have)) > 1:
        message = (
            f"PVE gives all disks of a clone one format, not {' and '.join(sorted(formats))}."
        )
        remedy = "Write the same format for all disks of the template."
        holds.append(Held(reason=Hold.UNSUPPORTED_CHANGE, message=message, remedy=remedy))
    if want.create_options:
        holds.append(
            Held(
                reason=Hold.UNSUPPORTED_CHANGE,
                message="PVE writes container.sshKeys only into a container from an archive.",
                remedy="Put the keys into the template, and write container: {sshKeys: []}.",
            )
        )
    if _lacks_cloud_init_drive(want, have):
        holds.append(
            Held(
                reason=Hold.UNSUPPORTED_CHANGE,
                message=f"Template {template.name} has no cloud-init drive, and"
                " cloudInit.storage is missing in the manifest.",
                remedy="Add cloudInit: {storage: …} to the manifest.",
            )
        )
    if not holds:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Not created: a clone of template {template.name} could not match the"
        f" manifest. {' '.join(held.message for held in holds)}",
        remedy=" ".join(dict.fromkeys(held.remedy for held in holds)),
    )


def disk_format(
    want: DesiredGuest, source: CloneSource, template: ObservedGuest, capacity: Capacity
) -> str | None:
    """Return the format for the disks of a clone. With None, they keep that of the template.

    Only a full clone of a VM takes one (``clone_vm``, PVE/API2/Qemu.pm).
    """
    if not (source.full and want.kind is GuestKind.VM and isinstance(template.config, Known)):
        return None
    have = cloned(template.config.value, source)
    chains = _chains(want, template, have, capacity)
    if any(chains.refuses_qcow2(disk.storage) for disk in _copied(have)):
        return "raw"
    if any(disk.format and disk.slot in have.disks for disk in want.disks):
        return min(_new_formats(want, have), default=None)
    folders = {
        storage.storage
        for storage in capacity.observed.storages.values()
        if storage.holds_files and needs_qcow2(storage)
    }
    lacks_snapshots = any(
        disk.storage in folders and not disk.is_cdrom and _format(disk) != "qcow2"
        for disk in have.disks.values()
    )
    return (
        "qcow2" if lacks_snapshots and (want.snapshots.keep or want.snapshots.schedule) else None
    )


def _chains(
    want: DesiredGuest, template: ObservedGuest, have: GuestConfig, capacity: Capacity
) -> Chains:
    """Return the storages for a clone, with the machine version that it has at its first start."""
    is_vm = want.kind is GuestKind.VM
    options = combinations.options_after(clone_diff(want, have), have) if is_vm else {}
    return Chains(capacity, template.node, options)


def _copied(have: GuestConfig) -> Iterator[Disk]:
    """Yield the drives that PVE makes for a clone, and whose format the machine version limits."""
    for slot, disk in sorted(have.disks.items()):
        if is_attached_by_version(slot) and (not disk.is_cdrom or is_cloud_init_drive(disk)):
            yield disk


def _too_old(
    want: DesiredGuest, source: CloneSource, chains: Chains, have: GuestConfig
) -> Iterator[Held]:
    """Yield the hold of a clone that would not start with its qcow2. Each linked file is qcow2."""
    declared = {disk.slot for disk in want.disks if disk.format == "qcow2"}
    for disk in _copied(have):
        is_linked = not disk.is_cdrom or _format(disk) == "qcow2"
        is_qcow2 = disk.slot in declared if source.full else is_linked
        if is_qcow2 and chains.refuses_qcow2(disk.storage):
            other = f"format: raw for {disk.slot}" if source.full else "full: true in source.clone"
            yield Held(
                reason=Hold.UNSUPPORTED_CHANGE,
                message=f"{why_text(disk.slot, disk.storage, 'would be')}.",
                remedy=f"{NEW_MACHINE}, or {other}.",
            )
            return


def _new_formats(want: DesiredGuest, have: GuestConfig) -> set[str]:
    """Return the declared formats of a template's disks, none if the disks have them already."""
    declared = {
        one.slot: one.format for one in want.disks if one.format and one.slot in have.disks
    }
    differs = any(_format(have.disks[slot]) != wanted for slot, wanted in declared.items())
    return {*declared.values()} if differs else set()


def _format(disk: Disk) -> str:
    return disk.volume.rpartition(".")[2] if disk.volume.endswith((".qcow2", ".vmdk")) else "raw"


def clone_diff(want: DesiredGuest, have: GuestConfig) -> config_diff.ConfigDiff:
    """Return the differences between a new clone and its manifest, without NICs."""
    diff = config_diff.ConfigDiff(sets_hardware_id=True, is_template=True)
    want = mount_backups.of_new_clone(want, have)
    config_diff.compare(diff, want, have, {"name", "hostname", "description"})
    return diff


def as_cloned(want: DesiredGuest, template: ObservedGuest) -> DesiredGuest:
    """Return the guest with the options, NICs and CDs of its template, and only its new disks."""
    if not isinstance(template.config, Known):
        return want
    have = template.config.value
    nics = _with_nics(want, have).nics
    snippets = [
        found if not isinstance(found := options.get("cicustom", {}), str) else {}
        for options in (want.options, have.options)
    ]
    cds = {
        slot: DesiredDisk(
            slot=slot, size_bytes=None, volume=one.volume, properties={"media": "cdrom"}
        )
        for slot, one in have.disks.items()
        if ":iso/" in one.volume and all(disk.slot != slot for disk in want.disks)
    }
    new = (
        disk
        for disk in want.disks
        if disk.slot not in have.disks or (disk.is_cd_drive and ":iso/" in (disk.volume or ""))
    )
    return replace(
        want,
        disks=(*new, *cds.values()),
        options={
            **have.options,
            **want.options,
            "cicustom": merged(want.kind, "cicustom", *snippets),
        },
        nics=tuple(
            DesiredNic(slot=slot, mac=None, properties=nic.properties)
            for slot, nic in nics.items()
        ),
    )


def _with_nics(want: DesiredGuest, have: GuestConfig) -> GuestConfig:
    """Return the configuration of a clone after its NICs are written."""
    nics = {} if want.networks_declared else dict(have.nics)
    for nic in want.nics:
        old = have.nics[nic.slot].properties if nic.slot in have.nics else {}
        properties = merged(want.kind, nic.slot, nic.properties, old)
        nics[nic.slot] = Nic(slot=nic.slot, mac="", properties=properties)
    return replace(have, nics=nics)


def _without_removed_nics(want: DesiredGuest, have: GuestConfig) -> GuestConfig:
    """Return the configuration with the boot order that PVE leaves when NICs are removed."""
    removed = have.nics.keys() - _with_nics(want, have).nics.keys()
    order = boot_order(have.options)
    if removed.isdisjoint(order):
        return have
    boot = {"order": ";".join(name for name in order if name not in removed)}
    return replace(have, options={**have.options, "boot": boot})


def _empty_boot_disk(want: DesiredGuest, have: GuestConfig) -> Iterator[Held]:
    """Yield the hold of a VM that would boot only from new, empty disks."""
    order = boot_order(want.options)
    new = {
        disk.slot for disk in want.disks if not (disk.persistent or disk.volume)
    } - have.disks.keys()
    filled = drives.data_disks(have)
    if order and filled and new.issuperset(order):
        yield Held(
            reason=Hold.UNSUPPORTED_CHANGE,
            message=f"bootOrder has only new, empty disks: {', '.join(order)}. The template has"
            f" its data on {drives.sizes_text(filled)}.",
            remedy=f"Write {filled[0].slot} in disks and in bootOrder.",
        )


def cloned(have: GuestConfig, source: CloneSource) -> GuestConfig:
    """Return the configuration of a new clone of a template."""
    disks = dict(have.disks)
    if source.full and source.storage is not None:
        disks = {
            slot: disk
            if disk.is_cdrom and not is_cloud_init_drive(disk)
            else replace(disk, storage=source.storage)
            for slot, disk in disks.items()
        }
    return replace(have, disks=disks, unused={}, pending=frozenset())


def _lacks_cloud_init_drive(want: DesiredGuest, have: GuestConfig) -> bool:
    """Return whether a VM has cloud-init options but no drive that passes them to the guest."""
    is_needed = want.kind is GuestKind.VM and any(
        (key.startswith("ipconfig") or key in _FOR_CLOUD_INIT) and render(want.kind, key, value)
        for key, value in want.options.items()
    )
    is_added = any(disk.volume == CLOUD_INIT_VOLUME for disk in want.disks)
    return is_needed and not is_added and not drives.cloud_init_slot(have)
