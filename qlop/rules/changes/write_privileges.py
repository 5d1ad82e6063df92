"""Warn of a missing privilege while a write waits. Otherwise it would fail later, perhaps at night.

The table is from ``check_vm_modify_config_perm`` (PVE/API2/Qemu.pm) and
``check_ct_modify_config_perm`` (PVE/LXC.pm). It has only options that can need a reboot.
"""

from collections.abc import Iterator, Sequence

from qlop.model.guest.option import base_of
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder import missing_privilege
from qlop.rules.builder.plan_builder import PlanBuilder

_OPTIONS = {
    "VM.Allocate": "features",
    "VM.Config.CPU": "cores cpu numa sockets vcpus",
    "VM.Config.Disk": "boot efidisk mp rootfs tpmstate virtio",
    "VM.Config.HWType": "acpi audio hostpci hotplug kvm machine rng scsihw serial tablet usb vga"
    " watchdog",
    "VM.Config.Memory": "balloon memory",
    "VM.Config.Network": "nameserver net searchdomain",
    "VM.Config.Options": "agent bios cmode console entrypoint env keyboard localtime ostype"
    " timezone tty",
}
_PRIVILEGES = {key: name for name, keys in _OPTIONS.items() for key in keys.split()}


def warnings(
    builder: PlanBuilder, guest: ObservedGuest, writes: Sequence[ProposedAction]
) -> Iterator[str]:
    """Yield a text for each privilege that the token lacks for these writes."""
    rights, path = builder.capacity.token_rights() if writes else None, f"/vms/{guest.vmid}"
    if rights is None or rights.lacks("VM.PowerMgmt", path):
        return  # Such a token only reads, or has its privileges from a pool.
    needed = {}
    for change in (one for write in writes for one in write.changes):
        name = _PRIVILEGES.get(base_of(change.field))
        if base_of(change.field) in {"ide", "sata", "scsi"}:
            name = "VM.Config.CDROM" if "media=cdrom" in change.new else "VM.Config.Disk"
        if name and rights.lacks(name, path) and not rights.only_in(guest.pool, name):
            needed[name] = change.field
    for name, key in sorted(needed.items()):
        grant = missing_privilege.grant(path, name, builder.source.caller)
        yield f"PVE will refuse the change of {key}. {grant}"
