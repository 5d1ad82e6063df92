"""Find the template from which a guest is cloned, for a given node."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from typing import NamedTuple

from qlop.model.action.action import CloneGuest
from qlop.model.desired.state import CloneSource, DesiredGuest
from qlop.model.guest.device import is_cloud_init_drive, is_local_path
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.guest.purpose import purpose_of
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.plan.plan import PlannedAction
from qlop.model.reading import Known
from qlop.rules.builder.capacity import storage_on
from qlop.rules.config import drives
from qlop.rules.ownership.marks import config_of

NAMES_SHOWN = 5

_NO_LINKS = frozenset({"lvm", "iscsi", "iscsidirect", "nvmeof"})
"""Storage types without linked clones (``volume_has_feature`` of their plugins)."""

_LINKS_AS_QCOW2 = frozenset({"dir", "nfs", "cifs"})
"""Storage types whose linked clones are qcow2 files, which containers can't use."""


def find(
    guest: DesiredGuest,
    source: CloneSource,
    node: NodeName,
    observed: Observed,
    templates: Sequence[ObservedGuest],
    *,
    may_move: bool = True,
) -> ObservedGuest | str:
    """Return the template from which ``guest`` can be cloned to ``node``, or why there is none.

    A clone can be on another node than its template only if both nodes share the storages of the
    new disks, and of all drives of the template, also of ISO files and the cloud-init drive
    (``clone_vm`` in ``PVE/API2/Qemu.pm`` and ``PVE/API2/LXC.pm``). Templates on the node itself
    come first. If no template allows that, the result is one whose clone can move to ``node``, if
    it ``may_move``: see ``clone_node``. A creation also needs the answer of ``equal_fits``.
    """
    of_kind = [candidate for candidate in templates if candidate.kind is guest.kind]
    found = [one for one in of_kind if source.means(one.vmid, one.name)]
    if not found:
        existing = _names(of_kind, source.template) or "none"
        return f"lacks template {source.template} ({guest.kind.noun} templates: {existing})"
    reasons: list[str] = []
    found.sort(key=lambda template: (template.node != node, template.vmid))
    for candidate in found:
        reason = _refusal(candidate, source, node, observed)
        if reason is None:
            return candidate
        reasons.append(reason)
    movable = (one for one in found if may_move and _can_move(guest, one, source, observed))
    return next(movable, reasons[0])


def equal_fits(
    guest: DesiredGuest,
    source: CloneSource,
    node: NodeName,
    observed: Observed,
    templates: Sequence[ObservedGuest],
) -> list[VmId]:
    """Return the VMIDs of the template for ``node``, and of all others that fit as well.

    People keep a copy on each node, also beside a shared template. That is no tie, but a template
    with other disks is no copy. A lock does not last, and so must not decide which system a guest gets.
    """
    chosen = find(guest, source, node, observed, templates)
    assert not isinstance(chosen, str), "the node was chosen because it has a template"
    if source.is_built or str(source.template) == str(chosen.vmid):
        return [chosen.vmid]

    best = _fit(chosen, source, node, observed)
    vmids = []
    for template in templates:
        other = replace(template, lock="")
        if find(guest, source, node, observed, [other]) is not other:
            continue
        fit = _fit(other, source, node, observed)
        if fit.way != best.way:
            continue
        if fit.place == best.place or _disk_sizes(other) != _disk_sizes(chosen):
            vmids.append(other.vmid)
    return sorted(vmids)


class _Fit(NamedTuple):
    way: tuple[bool, bool]
    """Whether the template is shared, and whether its clone needs a move."""
    place: tuple[bool, NodeName]
    """Whether the template is on the node of the new guest, and where its clone begins."""


def _fit(template: ObservedGuest, source: CloneSource, node: NodeName, observed: Observed) -> _Fit:
    storages = (storage_on(observed, name, template.node) for name in sizes(template))
    is_shared = all(storage and storage.shared for storage in storages)
    first_node = clone_node(template, source, node, observed)
    return _Fit(way=(is_shared, first_node != node), place=(template.node == node, first_node))


def _disk_sizes(template: ObservedGuest) -> dict[str, int | None]:
    return {disk.slot: disk.size_bytes for disk in drives.data_disks(config_of(template))}


def clone_node(
    template: ObservedGuest, source: CloneSource, node: NodeName, observed: Observed
) -> NodeName:
    """Return where PVE makes the clone for ``node``: there, or else on the template's node."""
    return node if _refusal(template, source, node, observed) is None else template.node


def _can_move(
    guest: DesiredGuest, template: ObservedGuest, source: CloneSource, observed: Observed
) -> bool:
    """Return whether a guest can be cloned on the template's node, and then be migrated.

    PVE migrates no local linked clone and no local ISO file (``scan_local_volumes`` in
    ``PVE/QemuMigrate.pm``). A template that qlop builds is copied to each node instead.
    """
    if not source.full or source.is_built or purpose_of(guest.service) is not None:
        return False
    if _refusal(template, source, template.node, observed) is not None:
        return False
    disks = config_of(template).disks.values()
    files = (one for one in disks if one.is_cdrom and not is_cloud_init_drive(one))
    places = (storage_on(observed, one.storage, template.node) for one in files if one.storage)
    return all(place is not None and place.shared for place in places)


def in_steps(
    steps: Iterable[PlannedAction], observed: Observed
) -> tuple[CloneGuest, GuestConfig] | None:
    """Return the clone among some actions, with its template. None if that is still being built."""
    for step in steps:
        if isinstance(step.action, CloneGuest):
            template = observed.guests.get(step.action.source)
            if template is not None and template.template and isinstance(template.config, Known):
                return step.action, template.config.value
    return None


def sizes(template: ObservedGuest) -> Mapping[StorageId, int]:
    """Return the size of a template's disks on each storage that it uses."""
    assert isinstance(template.config, Known), "only a template that was read is cloned"
    found: Counter[StorageId] = Counter()
    for disk in template.config.value.disks.values():
        if disk.storage is not None and not disk.is_cdrom:
            found[disk.storage] += disk.size_bytes or 0
    return found


def lost_storages(template: ObservedGuest, observed: Observed) -> list[StorageId]:
    """Return the storages of a template that are disabled or removed. One that is down is not lost."""
    listed = {name for name, node in observed.storages if node == template.node}
    if not (listed and observed.is_online(template.node) and isinstance(template.config, Known)):
        return []
    disks = template.config.value.disks.values()
    return sorted({disk.storage for disk in disks if disk.storage} - listed)


def slots(template: ObservedGuest) -> frozenset[str]:
    """Return the slots in which a clone of a template has disks."""
    assert isinstance(template.config, Known), "only a template that was read is cloned"
    return frozenset(template.config.value.disks)


def _refusal(
    template: ObservedGuest, source: CloneSource, node: NodeName, observed: Observed
) -> str | None:
    """Return why a template can't be cloned to ``node``, None if it can."""
    refused = f"can't use template {template.vmid}"
    if not isinstance(template.config, Known):
        return f"{refused}: its configuration could not be read"
    if not observed.is_online(template.node):
        return f"{refused}: its node {template.node} is offline"
    if template.lock and not any(  # The next clone waits in the queue of the template.
        (task.verb, task.vmid, task.exit_status) == ("vzclone", template.vmid, "")
        for task in observed.tasks
    ):
        hint = ""
        if template.lock == "disk":
            hint = f"; after an interrupted clone, run `pct unlock {template.vmid}` on {template.node}"
        return f"{refused}: it is locked ({template.lock}{hint})"
    disks = [disk for _, disk in sorted(template.config.value.disks.items())]
    for disk in disks:
        if why := _drive_refusal(template, disk, source, observed):
            return f"{refused}: {why}"
    if template.node == node:
        return None
    needed = [(disk.storage, f"it has {disk.slot}") for disk in disks]
    needed.append((source.storage if source.full else None, "source.clone.storage"))
    for name, use in needed:
        if name is None:
            continue
        storage = storage_on(observed, name, node)
        if storage is None or not storage.shared or not storage_on(observed, name, template.node):
            return f"{refused} of {template.node}: storage {name} is not shared ({use})"
    return None


def _drive_refusal(
    template: ObservedGuest, disk: Disk, source: CloneSource, observed: Observed
) -> str:
    """Return why PVE can't clone a drive to any node, empty if it can."""
    if is_local_path(disk):
        return f"PVE can't clone {disk.slot}, a directory or device of {template.node}"
    if source.is_built and disk.storage in lost_storages(template, observed):
        return f"its storage {disk.storage} is disabled or removed"
    if source.full or disk.storage is None or disk.is_cdrom or disk.slot == "tpmstate0":
        return ""
    storage = storage_on(observed, disk.storage, template.node)
    is_container = template.kind is GuestKind.CONTAINER
    if storage and storage.plugin in (_NO_LINKS | _LINKS_AS_QCOW2 if is_container else _NO_LINKS):
        return f"storage {disk.storage} can't link {disk.slot}, so full: true is required"
    return ""


def _names(templates: Iterable[ObservedGuest], wanted: int | str) -> str:
    """Return the names of templates, first those that are most like ``wanted``."""
    names = sorted(
        {f"{one.vmid} {one.name}" if isinstance(wanted, int) else one.name for one in templates},
        key=lambda name: (-SequenceMatcher(a=name.lower(), b=str(wanted).lower()).ratio(), name),
    )
    more = len(names) - NAMES_SHOWN
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")
