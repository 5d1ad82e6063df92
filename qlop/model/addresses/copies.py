"""Say what a guest with ``source.backup`` keeps of the guest in its backup."""

import re

from qlop.model.addresses.planned_cards import PlannedCard
from qlop.model.desired.state import BackupSource, DesiredGuest, Identity
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import GuestConfig

_VMID = re.compile(r"(?:vzdump-(?:qemu|lxc)-|backup/(?:vm|ct)/)(\d+)[-/]")


def backup_of(want: DesiredGuest | None) -> str:
    """Return the backup that a manifest copies, empty for other sources."""
    source = want.source if want is not None else None
    is_copy = isinstance(source, BackupSource) and source.identity is Identity.NEW
    return source.volume if isinstance(source, BackupSource) and is_copy else ""


def is_unstarted(want: DesiredGuest, known: KnownGuest | None) -> bool:
    """Return whether a guest is a copy that has never run, so that it has data but no users."""
    backup = backup_of(want)
    return bool(backup) and known is not None and known.unstarted_backup == backup


def vmid_in(backup: str) -> VmId | None:
    """Return the VMID in the name of a backup."""
    found = _VMID.search(backup)
    return VmId(int(found[1])) if found else None


def keeps_address(kind: GuestKind, saved: GuestConfig | None, card: PlannedCard) -> bool:
    """Return whether a card of a copy may get the address that is set inside its backup.

    ``saved`` is the configuration in the backup, None if it is unknown. A drive that only the copy
    has proves nothing, because a system that was installed by hand has no cloud-init.
    """
    is_given = any(card.addresses.get(key, "manual") != "manual" for key in ("ip", "ip6"))
    if saved is None or not is_given:
        return True
    if kind is GuestKind.CONTAINER:
        return saved.options.get("ostype") == "unmanaged"  # PVE writes no file in it.
    snippets = saved.options.get("cicustom", {})
    if "network" in snippets or "meta" in snippets:
        return True  # They replace PVE's addresses, or the id that makes cloud-init read them.
    return not any(map(is_cloud_init_drive, saved.disks.values()))
