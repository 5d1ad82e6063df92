"""Read the guest that ``--copy-of`` names, with its newest good backup."""

from dataclasses import replace
from datetime import timedelta

from qlop.adapters.settings.settings import Settings
from qlop.cli import arguments
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing.terminal import CommandError
from qlop.manifest.export.spec import export_spec
from qlop.manifest.export.write_manifests import shorten
from qlop.manifest.yaml.positions import Yaml
from qlop.model.features.backups import GuestBackups, ListedBackup
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.value_class import value_class


@value_class
class Original:
    """A guest to copy. ``spec`` is the manifest that ``qlop import`` would write for it."""

    name: str
    spec: dict[str, Yaml]
    backup: ListedBackup
    age: timedelta
    left_out: tuple[str, ...]
    """The slots of the disks whose data is not in the backup."""
    unread: tuple[str, ...]
    """The storages that may have a newer backup."""
    vmids: frozenset[VmId]
    """Its VMID, and those of the guests with backups that it has replaced."""
    is_managed: bool
    is_new: bool = False
    """This command has made the backup."""


def back_up(settings: Settings, name: str, before: Original, given: OrderOptions) -> Original:
    """Back up a managed guest to the storage of its newest good backup, and return the guest.

    Raises:
        CommandError: if that gives no new good backup.
    """
    from qlop.cli.recovery import follow_order, save_guests

    if not before.is_managed:
        raise CommandError(
            f"qlop does not manage {name}, so it can't back it up. Nothing was written.",
            "Back it up in PVE, with Backup > Backup now. Then leave out --backup-first.",
        )
    orders = save_guests.orders_for(name, before.backup.volume.partition(":")[0], given)
    follow_order.give(orders, given, wait=True, as_json=False)
    after = read(settings, name)
    if after.backup.taken_at <= before.backup.taken_at:
        raise CommandError(
            f"{name} has no new good backup, so nothing was written.", f"See: qlop backups {name}"
        )
    return replace(after, is_new=True)


def read(settings: Settings, name: str) -> Original:
    """Return a managed or unmanaged guest.

    Raises:
        CommandError: if the name is not that of one existing guest with a good backup.
    """
    from qlop.cli.recovery import read_list

    seen, lists = read_list.read(settings, name)
    assert seen.inputs is not None, "read_list has checked that the cluster was read"
    observed, vmid = seen.inputs.observed, arguments.found_in(seen, name).unmanaged_vmid
    managed = None if vmid else seen.status.guest_named(arguments.guest_in(seen, name))
    vmid = managed.vmid if managed is not None else vmid
    guest = observed.guests.get(vmid) if vmid else None
    if guest is None or not isinstance(guest.config, Known):
        raise CommandError(
            f"{name} does not exist or can't be read, so nothing was written.",
            f"See: qlop explain {name}",
        )
    backup = _newest(lists[0], name, _backing_up(guest, name, is_managed=bool(managed)))
    content = observed.backup_contents.get(backup.volume)
    config = replace(guest.config.value, pending=frozenset())  # Else cards may be left out.
    return Original(
        name=guest.name or name,
        spec=shorten(export_spec(guest, config).spec, guest.kind),
        backup=backup,
        age=seen.inputs.cluster_now - backup.taken_at,
        left_out=content.value.left_out if isinstance(content, Known) else (),
        unread=lists[0].unread,
        vmids=frozenset({guest.vmid, *(one.vmid for one in lists[0].backups)}),
        is_managed=bool(managed),
    )


def _newest(listed: GuestBackups, name: str, backing_up: str) -> ListedBackup:
    good = [one for one in listed.backups if one.counts]
    if good:
        return max(good, key=lambda one: (one.is_default, not one.is_in_doubt, one.taken_at))
    if listed.hidden or listed.unread or listed.unreadable:
        raise CommandError(
            f"The backups of {name} could not be read, so nothing was written.",
            f"See: qlop backups {name}",
        )
    raise CommandError(
        f"{name} has no good backup to copy, so nothing was written.", f"First {backing_up}."
    )


def _backing_up(guest: ObservedGuest, name: str, *, is_managed: bool) -> str:
    if is_managed:
        return f"run `qlop backup {name} --storage NAME`"
    return f"back up guest {guest.vmid} in PVE, with Backup > Backup now"
