"""List what the manifests say about a guest, field by field, and name the key of each field."""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.desired.change_policy import PLACEMENT, POWER
from qlop.model.desired.state import CloneSource, DesiredGuest, DesiredService, ImageSource
from qlop.model.guest import manifest_keys, wording
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.outcomes.changed_key import GROW_KEY, SNAPSHOTS
from qlop.model.secrets.secret import PASSWORD_OPTION, ROOT_PASSWORD
from qlop.model.status.key_progress import SOURCE
from qlop.rules.reverts import fields

SSH_KEYS, PASSWORD = "container.sshKeys", "container.password"
USER_DATA, DRIVE, VMID_RANGE = "cloudInit.userData", "cloudInit.storage", "vmidRange"
DRIVE_SLOT = "cloudInit.slot"
STATED = "stated"
"""``stated0.ip`` is the address of ``net0`` that only describes a VM."""

_AT_CREATION = {"ssh-public-keys": SSH_KEYS, ROOT_PASSWORD: PASSWORD}
_SINGLE_DISKS = {"rootfs": "rootfs", "efidisk0": "efiDisk", "tpmstate0": "tpm"}


def in_pve(want: DesiredGuest) -> dict[str, str]:
    """Return the fields that qlop writes to PVE. The slot of a disk or NIC is a field too."""
    disks = tuple(disk for disk in want.disks if disk.volume != CLOUD_INIT_VOLUME)
    want = replace(want, disks=disks)
    found = fields.declared(want) | fields.of_volumes(want)
    if PASSWORD_OPTION in want.options:
        found[PASSWORD_OPTION] = fields.text_of(want.options[PASSWORD_OPTION])
    for nic in want.nics:
        found[nic.slot] = nic.slot
    for disk in disks:
        found[disk.slot] = disk.slot if disk.is_cd_drive else disk.volume or disk.slot
        if disk.format:
            found[f"{disk.slot}.format"] = disk.format
    return found


def others(want: DesiredGuest, service: DesiredService) -> Mapping[str, object]:
    """Return the values that are no options of an existing guest."""
    source, user_data = want.source, ""
    if isinstance(source, CloneSource | ImageSource):
        source, user_data = replace(source, user_data=""), source.meaning
    drives = [disk for disk in want.disks if disk.volume == CLOUD_INIT_VOLUME]
    found: dict[str, object] = {
        "type": want.kind,
        SOURCE: source,
        USER_DATA: user_data,
        DRIVE: [disk.storage for disk in drives],
        DRIVE_SLOT: [disk.slot for disk in drives if not disk.any_slot],
        "vmid": want.vmid,
        VMID_RANGE: want.vmid_range,
        POWER: want.power,
        PLACEMENT: want.placement,
        SNAPSHOTS: want.snapshots,
        "shutdown": (want.shutdown_timeout, want.may_stop),
        "changes": want.change_policy,
        "windows": want.windows,
        "whenMissing": want.when_missing,
        "exporters": want.exporters,
        "update": service.update,
        "allowFrom": service.access,
        "health": (service.all_checks, service.healing),
        "loadTest": service.load_test,
        "rollback": service.rollback,
        "dependsOn": service.depends_on,
        "publish": service.balancer,
        "backup": service.backup,
        "survive": service.survive,
        "files": service.files,
        "provision": service.provision,
        "osUpdates": service.os_updates,
        GROW_KEY: service.grows_file_systems,
    }
    for name, value in want.create_options.items():
        found[_AT_CREATION.get(name, name)] = value
    for nic in want.nics:
        found |= fields.below(nic.slot.replace("net", STATED), nic.stated)
    for disk in want.disks:
        if disk.persistent:
            found[f"{disk.slot}.persistent"] = True
    return found


def key_of(want: DesiredGuest, field: str) -> str:
    """Return the path of a field in a manifest: ``networks.net0.vlan`` for ``net0.tag``."""
    kind = want.kind
    slot, dot, part = field.replace(STATED, "ipconfig").partition(".")
    base = base_of(slot)
    if base in manifest_keys.DEVICE_LISTS:
        return f"{manifest_keys.DEVICE_LISTS[base]}.{slot}"

    if slot in _SINGLE_DISKS:
        entry = _SINGLE_DISKS[slot]
    elif base in {"net", "ipconfig"}:
        entry = f"networks.{slot.replace('ipconfig', 'net')}"
    elif base not in DISK_BASES[kind]:
        return wording.key_text(kind, field)
    elif kind is GuestKind.CONTAINER:
        entry = f"mountPoints.{slot}"
    elif any(disk.slot == slot and disk.is_cd_drive for disk in want.disks):
        entry = f"cdDrives.{slot}"
    else:
        entry = f"disks.{slot}"
    return f"{entry}.{wording.key_in_entry(kind, f'{slot}.{part}')}" if dot else entry
