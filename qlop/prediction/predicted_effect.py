"""Predict the state of the cluster after an action.

PVE chooses some values itself, such as names of volumes and MACs. Placeholders are used for them
here. They are never shown, and ``qlop.cli.applying.plan_file`` ignores them. If data is missing for
a prediction, the cluster is returned unchanged.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from itertools import count
from typing import assert_never

from qlop.adapters.pve.parsers.parse_config import parse_config, parse_disk, parse_nic
from qlop.adapters.pve.parsers.payload import FormatError
from qlop.features.firewall.plan.predicted_rules import with_new_guest, with_rules
from qlop.features.templates.plan.predicted_boot import with_boot
from qlop.model.action import action as act
from qlop.model.action import expect
from qlop.model.action.action import GuestAction
from qlop.model.archives.archives import Archive
from qlop.model.cluster.cluster_object import ObservedObject
from qlop.model.features.files import observed_file, with_mark
from qlop.model.guest import source_file
from qlop.model.guest.device import CLOUD_INIT_VOLUME, disk_text, nic_text
from qlop.model.guest.guest import FileLocation, GuestKind, Power
from qlop.model.guest.guest_run import GuestRun, RunState
from qlop.model.guest.health import Condition, Health
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import base_of, render, render_properties
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.owner_mark import derived_mac, derived_uuid, parse_mark
from qlop.model.guest.source_file import planned_id
from qlop.model.ids import ClusterName, NodeName, PoolId, ServiceName, StorageId, VmId
from qlop.model.observed.mount_table import MountEntry, MountTable
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest, ObservedSnapshot
from qlop.model.orders.timed_snapshot import order_in
from qlop.model.plan.plan import Planned, PlannedAction, PlannedObject
from qlop.model.plan.sent_action import as_sent
from qlop.model.reading import Known, Unknown
from qlop.model.units import GIB, MIB

_NEW_VOLUME = re.compile(r"([^:/]+):(\d+(?:\.\d+)?)")
"""A new volume with its size in GiB (``NEW_DISK_RE`` in qemu-server's
``PVE/QemuServer/Drive.pm``)."""
_NOT_OPTIONS = frozenset({"pool", "ostemplate", "storage", "password", "ssh-public-keys"})
"""Parameters of a creation that are not options of the new guest."""

_IMAGE_BYTES = MIB
"""The assumed size of an image, because only PVE knows the real one. It is smaller than any disk,
so the disk grows afterwards, as the plan says."""
_PLACEHOLDER = ClusterName("pve"), ServiceName("placeholder"), 0
"""Cluster, service and index for values that PVE chooses. No real guest has them."""

Raw = dict[str, str]
"""A configuration as PVE writes it."""


def after(observed: Observed, planned: Planned, at: datetime) -> Observed:
    """Return the cluster after ``planned`` has succeeded at ``at``. Running guests are healthy."""
    planned = as_sent(planned)
    if isinstance(planned, PlannedObject):
        return _with_object(observed, planned)
    if isinstance(planned.action, act.Creation):
        observed = with_new_guest(observed, planned.service, planned.action.vmid)
        if observed.vmid_uses is not None:  # The VMIDs of later steps count as checked.
            observed = replace(observed, vmid_uses=replace(observed.vmid_uses, checked=None))
    try:
        return _after(
            _with_run(with_boot(observed, planned), planned, at), planned, planned.action, at
        )
    except FormatError:
        return observed


def _with_run(observed: Observed, planned: PlannedAction, at: datetime) -> Observed:
    """Return the cluster with the record of a run. A new guest has no records."""
    action, runs = planned.action, {}
    if isinstance(action, act.GrowFileSystems):
        table = MountTable(entries={mount.path: MountEntry() for mount in action.mounts})
        observed = replace(observed, mounts={**observed.mounts, action.vmid: Known(table)})
    if isinstance(action, act.RunAction):
        before = observed.guest_runs.get(action.vmid)
        runs = {**before.value} if isinstance(before, Known) else {}
        runs[action.run] = GuestRun(
            id=planned.id,
            at=at,
            state=RunState.SUCCEEDED,
            hardware_id=planned.hardware_id,
            basis=action.basis,
        )
    elif not isinstance(action, act.CloneGuest | act.CreateGuest) or not expect.RUN_KIND.is_in(
        planned
    ):
        return observed
    return replace(observed, guest_runs={**observed.guest_runs, action.vmid: Known(runs)})


def _with_object(observed: Observed, planned: PlannedObject) -> Observed:
    if planned.access is not None:
        return with_rules(observed, planned.action, planned.access)
    action = planned.action
    if source_file.VOLUME in action.options:
        return _with_image(observed, action)
    known = observed.objects.get(action.about.kind)
    if known is None or not isinstance(known.found, Known):
        return observed
    found = {name: listed for name, listed in known.found.value.items() if name != action.subject}
    if not isinstance(action, act.RemoveObject):
        before = planned.found.options if planned.found is not None else {}
        options = {key: value for key, value in {**before, **action.options}.items() if value}
        found[action.subject] = ObservedObject(subject=action.about, options=options)
    now = replace(known, found=Known(found))
    return replace(observed, objects={**observed.objects, action.about.kind: now})


def _with_image(observed: Observed, action: act.ObjectAction) -> Observed:
    listed, volume = observed.images, planned_id(action.options[source_file.VOLUME])
    if listed is None:
        return observed
    added = {volume} if isinstance(action, act.AddObject) else set()
    changed = {
        node: Known(files.value - {volume} | added)
        for node, files in listed.on_node.items()
        if isinstance(files, Known) and action.about.name.rpartition("/")[0] in {node, ""}
    }
    return replace(observed, images=replace(listed, on_node={**listed.on_node, **changed}))


def _after(
    observed: Observed, planned: PlannedAction, action: GuestAction, at: datetime
) -> Observed:
    match action:
        case act.CloneGuest():
            return _with(observed, _cloned(observed, action), at)
        case act.CreateGuest():
            return _with(observed, _created(action), at)
        case act.RestoreGuest():
            return _with(observed, _restored(observed, action), at)
        case act.DestroyGuest() | act.DeleteCopy():
            rest = {vmid: guest for vmid, guest in observed.guests.items() if vmid != action.vmid}
            return replace(observed, guests=rest)
        case act.WriteFile(vmid=vmid, node=node, file=file):
            location = FileLocation(vmid=vmid, node=node, path=file.path)
            written = Known(observed_file(with_mark(file)))
            return replace(observed, guest_files={**observed.guest_files, location: written})
        case act.SetServers(vmid=vmid) if isinstance(
            found := observed.load_balancers[vmid], Known
        ):
            balancer = Known(found.value.with_servers(action.servers))
            return replace(observed, load_balancers={**observed.load_balancers, vmid: balancer})
        case act.ReassignDisk():
            return _with_moved_disk(observed, action, at)
        case act.BackUpGuest() | act.DeleteBackup() | act.ProtectBackup():
            return _with_archives(observed, action, at)
        case _:
            guest = observed.guests.get(action.vmid)
            if guest is None or not isinstance(guest.config, Known):
                return observed
            changed = _changed(guest, guest.config.value, planned, action, at)
            return _with(observed, changed, at)


def _with_archives(
    observed: Observed,
    action: act.BackUpGuest | act.DeleteBackup | act.ProtectBackup,
    at: datetime,
) -> Observed:
    """Return the cluster after a change to the backups of a guest."""
    known = observed.archives
    if known is None:
        return observed
    storage = (
        action.storage
        if isinstance(action, act.BackUpGuest)
        else StorageId(action.volume.partition(":")[0])
    )
    whole, vmid = known.on_storage.get(storage), action.vmid
    if isinstance(action, act.ProtectBackup):  # The backup may be of a former guest.
        lists = whole.value if isinstance(whole, Known) else known.single.get(storage, {})
        backups = (one for own in lists.values() for one in own)
        vmid = next((one.vmid for one in backups if one.volume == action.volume), vmid)
    listed = known.of(vmid, None, storage)
    if not isinstance(listed, Known):
        return observed
    own = listed.value
    match action:
        case act.BackUpGuest():
            own = (*own, _new_archive(action, at))
        case act.DeleteBackup():
            own = tuple(backup for backup in own if backup.volume != action.volume)
        case act.ProtectBackup():
            own = tuple(
                replace(backup, is_protected=action.protected)
                if backup.volume == action.volume
                else backup
                for backup in own
            )
        case _ as never:
            assert_never(never)
    if not isinstance(whole, Known):
        single = {**known.single, storage: {**known.single[storage], vmid: own}}
        return replace(observed, archives=replace(known, single=single))
    on_storage = {**known.on_storage, storage: Known({**whole.value, vmid: own})}
    return replace(observed, archives=replace(known, on_storage=on_storage))


def _new_archive(action: act.BackUpGuest, at: datetime) -> Archive:
    return Archive(
        vmid=action.vmid,
        kind=action.kind,
        volume=f"{action.storage}:backup/{action.vmid}-{action.due}",
        storage=action.storage,
        node=action.node,
        taken_at=at,
        size_bytes=1,
        notes=action.notes,
    )


def _with(observed: Observed, guest: ObservedGuest | None, at: datetime) -> Observed:
    if guest is None:
        return observed
    health = {vmid: found for vmid, found in observed.health.items() if vmid != guest.vmid}
    if guest.power is Power.RUNNING:
        health[guest.vmid] = Health(condition=Condition.HEALTHY, since=at)
    reported = {
        vmid: whole for vmid, whole in observed.reported_health.items() if vmid != guest.vmid
    }
    guests = {**observed.guests, guest.vmid: guest}
    return replace(observed, guests=guests, health=health, reported_health=reported)


def _changed(
    guest: ObservedGuest,
    have: GuestConfig,
    planned: PlannedAction,
    action: GuestAction,
    at: datetime,
) -> ObservedGuest | None:
    settled = Known(replace(have, pending=frozenset()))
    match action:
        case act.ConfigureGuest():
            return _configured(guest, have, planned, action)
        case act.MarkForReplacement():
            raw = {**_raw(guest.kind, have), **action.writes}
            return _written(guest, raw, have.pending)
        case act.ResizeDisk():
            return _grown(guest, have, action)
        case act.MoveDisk():
            return _on_other_storage(guest, have, action)
        case act.DeleteOldDisk():
            raw = _raw(guest.kind, have)
            raw.pop(action.slot, None)
            return _written(guest, raw, have.pending)
        case act.CreateSnapshot() | act.DeleteSnapshot():
            return _with_snapshots(guest, action, at)
        case act.AssignPool():
            return replace(guest, pool=None if action.leaves else action.pool)
        case act.MigrateGuest():
            return replace(guest, node=action.target)
        case act.StartGuest() | act.RebootGuest() | act.RestartGuest():
            return replace(guest, power=Power.RUNNING, lock="", config=settled)
        case act.MakeTemplate():
            config = replace(have, options={**have.options, "template": "1"})
            return replace(guest, template=True, config=Known(config))
        case act.ResumeGuest():
            return replace(guest, power=Power.RUNNING)
        case act.ShutdownGuest() | act.StopCopy():
            return replace(guest, power=Power.STOPPED, config=settled)
        case (
            act.RegenerateCloudInit()
            | act.RollbackSnapshot()
            | act.RestartUnit()
            | act.WriteFile()
            | act.ResetGuest()
            | act.ProvisionGuest()
            | act.UpdatePackages()
            | act.CheckSoftware()
            | act.GrowFileSystems()
            | act.CleanIdentity()
        ):
            return guest
        case (
            act.CloneGuest()
            | act.CreateGuest()
            | act.DestroyGuest()
            | act.ReassignDisk()
            | act.BackUpGuest()
            | act.DeleteBackup()
            | act.ProtectBackup()
            | act.RestoreGuest()
            | act.SetServers()
            | act.DeleteCopy()
        ):
            return None  # See `_after`: these do not change exactly one existing guest.
        case _ as never:
            assert_never(never)


def _grown(
    guest: ObservedGuest, have: GuestConfig, action: act.ResizeDisk
) -> ObservedGuest | None:
    disk = have.disks.get(action.slot)
    if disk is None:
        return None
    value = disk_text(disk.volume, action.size_bytes, disk.properties)
    return _written(guest, {**_raw(guest.kind, have), action.slot: value}, have.pending)


def _on_other_storage(
    guest: ObservedGuest, have: GuestConfig, action: act.MoveDisk
) -> ObservedGuest | None:
    disk = have.disks.get(action.slot)
    if disk is None:
        return None
    volume = f"{action.storage}:vm-{action.vmid}-{_volume_tail(action.slot, action.format)}"
    properties = {name: text for name, text in disk.properties.items() if name != "format"}
    raw = _raw(guest.kind, have)
    raw[action.slot] = disk_text(volume, disk.size_bytes, properties)
    raw[next(key for number in count() if (key := f"unused{number}") not in raw)] = disk.volume
    return _written(guest, raw, have.pending)


def _configured(
    guest: ObservedGuest, have: GuestConfig, planned: PlannedAction, action: act.ConfigureGuest
) -> ObservedGuest | None:
    raw = _raw(guest.kind, have)
    raw.update(_allocated(guest.kind, guest.vmid, action.set, have))
    for name in action.delete:
        if name in have.disks:
            raw[f"unused{len(have.unused)}"] = have.disks[name].volume
        raw.pop(name, None)
    waiting = {change.field for change in planned.changes if change.impact is Impact.REBOOT}
    if planned.prepares:  # A VM gets its addresses with the reboot that follows.
        waiting |= {one.field for one in planned.changes if base_of(one.field) == "ipconfig"}
    return _written(
        guest, raw, (have.pending | waiting) - {*have.reverted_by(action.set), *action.discards}
    )


def _with_snapshots(
    guest: ObservedGuest, action: act.CreateSnapshot | act.DeleteSnapshot, at: datetime
) -> ObservedGuest | None:
    if not isinstance(guest.snapshots, Known):
        return None
    rest = tuple(
        snapshot for snapshot in guest.snapshots.value if snapshot.name != action.snapshot
    )
    if isinstance(action, act.CreateSnapshot):
        taken = ObservedSnapshot(
            name=action.snapshot,
            taken_at=at,
            ours=parse_mark(action.description) is not None,
            with_memory=action.memory,
            order=order_in(action.description),
        )
        rest = (*rest, taken)
    return replace(guest, snapshots=Known(rest))


def _with_moved_disk(observed: Observed, action: act.ReassignDisk, at: datetime) -> Observed:
    old, new = observed.guests.get(action.vmid), observed.guests.get(action.successor)
    if old is None or new is None:
        return observed
    if not isinstance(old.config, Known) or not isinstance(new.config, Known):
        return observed
    old_raw, new_raw = _raw(old.kind, old.config.value), _raw(new.kind, new.config.value)
    disk = old_raw.pop(action.slot, None)
    if disk is None:
        return observed
    new_raw[action.slot] = disk.replace(f"vm-{action.vmid}-", f"vm-{action.successor}-")
    observed = _with(observed, _written(old, old_raw, old.config.value.pending), at)
    return _with(observed, _written(new, new_raw, new.config.value.pending), at)


def _cloned(observed: Observed, action: act.CloneGuest) -> ObservedGuest | None:
    template = observed.guests.get(action.source)
    if template is None or not isinstance(template.config, Known):
        return None
    raw = _raw(action.kind, template.config.value)
    for name in ("template", "vmgenid", "protection", "lock"):
        raw.pop(name, None)
    for slot, disk in template.config.value.disks.items():
        if disk.is_cdrom and "cloudinit" not in disk.volume:
            continue
        storage = action.storage or disk.storage
        tail = _volume_tail(slot, disk.volume + (action.format or ""))
        volume = f"{storage}:vm-{action.vmid}-{tail}"
        raw[slot] = disk_text(volume, disk.size_bytes, disk.properties)
    for slot, nic in template.config.value.nics.items():
        raw[slot] = nic_text(action.kind, _placeholder_mac(action.vmid, slot), nic.properties)
    raw["description"] = action.description
    if action.kind is GuestKind.VM:
        board = template.config.value.options.get("smbios1", {})
        rest = {} if isinstance(board, str) else board
        uuid = derived_uuid(*_PLACEHOLDER, action.vmid)
        raw["smbios1"] = render_properties({**rest, "uuid": uuid})
    raw["name" if action.kind is GuestKind.VM else "hostname"] = action.name
    return _new_guest(action, action.target, action.pool, raw)


def _created(action: act.CreateGuest) -> ObservedGuest | None:
    options = {key: value for key, value in action.params.items() if key not in _NOT_OPTIONS}
    pool = action.params.get("pool")
    raw = _allocated(action.kind, action.vmid, options, None)
    return _new_guest(action, action.node, PoolId(pool) if pool else None, raw)


def _restored(observed: Observed, action: act.RestoreGuest) -> ObservedGuest | None:
    content = observed.backup_contents.get(action.volume)
    if not isinstance(content, Known):
        return None
    raw = _raw(action.kind, content.value.config)
    for slot, disk in content.value.config.disks.items():
        if (content.value.kind is GuestKind.VM and slot in content.value.left_out) or (
            content.value.kind is GuestKind.CONTAINER and disk.storage is None
        ):
            del raw[slot]
        elif disk.storage is not None and not disk.is_cdrom:
            storage = action.storage or disk.storage
            volume = f"{storage}:vm-{action.vmid}-{_volume_tail(slot, disk.volume)}"
            raw[slot] = disk_text(volume, disk.size_bytes, disk.properties)
    raw.pop("lxc", None)
    given = _allocated(action.kind, action.vmid, action.params, None)
    pool = action.params.get("pool")
    given.pop("pool", None)
    return _new_guest(action, action.node, PoolId(pool) if pool else None, raw | given)


def _new_guest(
    action: act.Creation, node: NodeName, pool: PoolId | None, raw: Raw
) -> ObservedGuest | None:
    guest = ObservedGuest(
        vmid=action.vmid,
        kind=action.kind,
        node=node,
        name="",
        power=Power.STOPPED,
        template=False,
        lock="",
        tags="",
        pool=pool,
        ha_state="",
        memory_bytes=0,
        config=Unknown("not created yet"),
        snapshots=Known(()),
    )
    return _written(guest, raw, frozenset())


def _written(guest: ObservedGuest, raw: Raw, pending: frozenset[str]) -> ObservedGuest | None:
    """Return the guest with another configuration, None if this is invalid."""
    before = guest.config.value.digest if isinstance(guest.config, Known) else ""
    found = parse_config(guest.kind, {**raw, "digest": f"{before}+"})
    if not isinstance(found, Known):
        return None
    options = found.value.options
    name, memory = options.get("name", options.get("hostname", "")), options.get("memory", "")
    tags = options.get("tags", "")
    return replace(
        guest,
        config=Known(replace(found.value, pending=pending)),
        name=name if isinstance(name, str) else guest.name,
        tags=tags if isinstance(tags, str) else guest.tags,
        memory_bytes=(
            int(memory) * MIB
            if isinstance(memory, str) and memory.isdecimal()
            else guest.memory_bytes
        ),
    )


def _raw(kind: GuestKind, have: GuestConfig) -> Raw:
    """Return a configuration as PVE writes it."""
    return {
        **{key: render(kind, key, value) for key, value in have.options.items()},
        **{
            slot: disk_text(disk.volume, disk.size_bytes, disk.properties)
            for slot, disk in have.disks.items()
        },
        **{slot: nic_text(kind, nic.mac, nic.properties) for slot, nic in have.nics.items()},
        **have.unused,
    }


def _allocated(
    kind: GuestKind, vmid: VmId, options: Mapping[str, str], have: GuestConfig | None
) -> Raw:
    """Return the written options as PVE will show them, with new volumes and MACs."""
    found = dict(options)
    for key, value in options.items():
        if base_of(key) == "net":
            nic = parse_nic(kind, key, value)
            mac = nic.mac or _placeholder_mac(vmid, key)
            found[key] = nic_text(kind, mac, nic.properties)
        elif base_of(key) in DISK_BASES[kind]:
            found[key] = _volume(kind, vmid, key, value, have)
    return found


def _volume(kind: GuestKind, vmid: VmId, slot: str, value: str, have: GuestConfig | None) -> str:
    disk = parse_disk(kind, slot, value)
    rest = {name: text for name, text in disk.properties.items() if name != "import-from"}
    if disk.volume == f"{disk.storage}:{CLOUD_INIT_VOLUME}":
        volume = f"{disk.storage}:vm-{vmid}-{CLOUD_INIT_VOLUME}"
        return disk_text(volume, 4 * MIB, {**rest, "media": "cdrom"})
    new = _NEW_VOLUME.fullmatch(disk.volume)
    if new is None:
        current = have.disks.get(slot) if have is not None else None
        size = disk.size_bytes or (current.size_bytes if current is not None else None)
        return disk_text(disk.volume, size, rest)
    is_image = "import-from" in disk.properties
    size_bytes = _IMAGE_BYTES if is_image else int(float(new[2]) * GIB) or None
    tail = _volume_tail(slot, disk.properties.get("format", ""))
    return disk_text(f"{new[1]}:vm-{vmid}-{tail}", size_bytes, rest)


def _volume_tail(slot: str, volume: str) -> str:
    """Return the end of the name of a new volume. A copy keeps the format, which allows snapshots."""
    ending = ".qcow2" if volume.endswith("qcow2") else ""
    return CLOUD_INIT_VOLUME if "cloudinit" in volume else f"disk-{slot}{ending}"


def _placeholder_mac(vmid: VmId, slot: str) -> str:
    return derived_mac(*_PLACEHOLDER, vmid, slot)
