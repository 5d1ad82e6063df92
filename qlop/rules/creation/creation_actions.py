"""Return the actions that create a guest: clone or create, then configure, resize and start."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import CloneGuest, CreateGuest, Creation, RestoreGuest, StartGuest
from qlop.model.action.traits import destination
from qlop.model.desired.source_name import source_name
from qlop.model.desired.state import (
    ArchiveSource,
    BackupSource,
    CloneSource,
    DesiredCluster,
    DesiredDisk,
    DesiredGuest,
    EmptySource,
    ExistingSource,
    Identity,
    ImageSource,
    IsoSource,
    Source,
    user_data_of,
)
from qlop.model.guest.device import CLOUD_INIT_VOLUME, boot_order, new_disk_text, nic_text
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.lineage import Lineage
from qlop.model.guest.option import is_windows, merged, render
from qlop.model.guest.owner_mark import (
    OPEN_HARDWARE_ID,
    OwnerMark,
    derived_mac,
    derived_uuid,
    is_ours,
    signed_description,
)
from qlop.model.guest.purpose import purpose_of
from qlop.model.guest.source_file import CLOUD_CPU, CLOUD_HARDWARE
from qlop.model.guest.value_record import Entry, ValueRecord, parse_record
from qlop.model.ids import ClusterName, NodeName, StorageId, VmId
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.model.secrets.secret import PASSWORD_OPTION, ROOT_PASSWORD
from qlop.model.units import GIB
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import thin_disks, volume_chains
from qlop.rules.builder.capacity import Capacity, queue_of, storage_on
from qlop.rules.builder.proposal import Proposal, on_vmid
from qlop.rules.config import (
    clone_check,
    config_actions,
    config_diff,
    disk_growth,
    drives,
    environment,
    mount_backups,
    node_check,
    password,
    root_only,
)
from qlop.rules.creation import (
    arrival,
    boot_devices,
    device_lines,
    inherited_notes,
    restored_disks,
    restored_options,
    root_restore,
)
from qlop.rules.ownership import marks
from qlop.rules.placement import choose_node, find_template, overcommit
from qlop.rules.reverts import recording, removed_keys


@value_class
class CreationRequest:
    """A guest to create, and the state of the cluster."""

    cluster: ClusterName
    guest: DesiredGuest
    vmid: VmId
    observed: Observed
    templates: tuple[ObservedGuest, ...]
    capacity: Capacity
    generation: int = 0
    line: Lineage = ()
    reason: str = ""
    """Why the guest is created; empty if it is simply missing."""
    over_remains: bool = False
    """The VMID has the empty VM of an interrupted restore."""
    last_node: NodeName | None = None
    """Where a missing guest was last seen."""
    home: NodeName | None = None
    """The node of the guest that this one replaces."""
    build: str = ""
    """For the owner mark, instead of the name of the source."""


def propose_creation(request: CreationRequest, node: NodeName) -> Proposal:
    """Return the actions that create a guest on the chosen node."""
    guest = request.guest
    request.capacity.add_guest(node, guest.service, memory_needed(guest))
    needs = {_first_node(request, node): _bytes_cloned(request, node)}
    needs[node] = _bytes_needed(request, node)
    for place, sizes in needs.items():
        for name, size in sorted(sizes.items()):
            storage = storage_on(request.observed, name, place)
            if storage is not None and (place == node or not storage.shared):
                request.capacity.reserve_space(storage, size)
    if isinstance(guest.source, CloneSource):
        return _clone(request, node, guest.source)
    if isinstance(guest.source, BackupSource):
        return _restore(request, node, guest.source)
    return _create(request, node)


def place(
    request: CreationRequest,
    cluster: DesiredCluster,
    refuses: Callable[[NodeName], choose_node.Refusal],
) -> NodeName | Held:
    """Return the node for a new guest, or why there is none. ``refuses`` excludes some.

    The size of a thin disk is only an upper bound of its data. If no node has that much space for
    an ordered restore, a person decides. The guest then goes to the node with the most free space.
    """
    source = request.guest.source

    def choose(asked: CreationRequest, only: NodeName | None = None) -> NodeName | Held:
        def all_refusals(node: NodeName) -> choose_node.Refusal:
            is_other = only not in {None, node}
            return (Hold.NO_NODE, "") if is_other else refuses(node) or refusal(asked, node)

        memory = memory_needed(asked.guest)
        found = choose_node.choose(
            asked.guest,
            cluster,
            asked.observed,
            asked.capacity,
            refuses=all_refusals,
            memory_bytes=memory,
            needs_move=lambda node: _first_node(asked, node) != node,
            home=asked.home,
        )
        if not isinstance(found, Held):
            return found
        if found.reason is Hold.NO_CAPACITY and not isinstance(source, BackupSource):
            advice = overcommit.advice(
                asked.guest, cluster, asked.capacity, refuses=all_refusals, memory_bytes=memory
            )
            found = replace(found, remedy=f"{found.remedy} {advice}".rstrip())
        return _with_thin_advice(asked, found)

    if not isinstance(source, BackupSource) or source.identity is Identity.NEW:
        return choose(request)
    full, thin = (
        replace(
            request, guest=replace(request.guest, source=replace(source, ignores_disk_size=one))
        )
        for one in (False, True)
    )
    found = choose(full)
    if not isinstance(found, Held):
        return found
    nodes = sorted(request.observed.nodes, key=lambda node: (-_room(full, node), node))
    best = next((node for node in nodes if choose(thin, node) == node), None)
    if source.ignores_disk_size:
        return best or choose(thin)
    if best is None:
        return found
    return replace(
        found,
        remedy="That is the size of the disks, and their data may be much smaller. If it fits into"
        f" the {_room(full, best) / GIB:.1f}GiB on {best}, repeat `qlop restore` with"
        " `--ignore-disk-size`. If it does not fit, all guests on that storage can no longer"
        f" write. {found.remedy}",
    )


def _with_thin_advice(request: CreationRequest, held: Held) -> Held:
    """Return the hold of a guest without a node, with advice if it lacks space for a reservation."""
    if held.reason is not Hold.NO_CAPACITY:
        return held
    too_small = (
        storage
        for node in request.observed.nodes
        for name, size in _bytes_needed(request, node).items()
        if (storage := storage_on(request.observed, name, node))
        and size > max(0, request.capacity.storage_free(storage))
    )
    advice = thin_disks.advice(request.observed, too_small, request.guest.kind)
    return replace(held, remedy=f"{held.remedy} {advice}") if advice else held


def _room(request: CreationRequest, node: NodeName) -> int:
    """Return the free bytes of the fullest storage on which a guest needs space."""
    needed = (name for name, size in _bytes_needed(request, node).items() if size)
    storages = (storage_on(request.observed, name, node) for name in needed)
    return min(
        (max(0, request.capacity.storage_free(one)) if one else 0 for one in storages), default=0
    )


def refusal(request: CreationRequest, node: NodeName) -> choose_node.Refusal:
    """Return why the guest can't be created on ``node``, None if it can."""
    guest = with_cloud_hardware(request.guest)
    if isinstance(guest.source, CloneSource):
        found = find_template.find(guest, guest.source, node, request.observed, request.templates)
        if isinstance(found, str):
            return Hold.NO_TEMPLATE, found
        guest = clone_check.as_cloned(guest, found)
    if isinstance(guest.source, BackupSource):
        content = _restored(request, guest.source).content
        if content.node not in {None, node}:
            return Hold.NO_TEMPLATE, f"does not have the backup, which is on {content.node}"
        home = _node_with_devices(request, guest.source)
        if home not in {None, node}:
            return Hold.NO_NODE, f"does not have its devices and directories, which are on {home}"
    missing = node_check.file_refusal(guest, node, request.capacity) or node_check.refusal(
        guest, node, request.capacity
    )
    if missing is not None:
        return missing
    lacking = _space_refusal(request, guest, node, _bytes_needed(request, node))
    return lacking or _first_node_refusal(request, guest, node)


def _template(request: CreationRequest, node: NodeName) -> ObservedGuest | None:
    """Return the template of a clone for ``node``, None if there is none."""
    guest = request.guest
    if not isinstance(guest.source, CloneSource):
        return None
    found = find_template.find(guest, guest.source, node, request.observed, request.templates)
    return None if isinstance(found, str) else found


def _first_node(request: CreationRequest, node: NodeName) -> NodeName:
    """Return the node on which PVE makes a guest for ``node``."""
    source, template = request.guest.source, _template(request, node)
    if template is None or not isinstance(source, CloneSource):
        return node
    return find_template.clone_node(template, source, node, request.observed)


def _first_node_refusal(
    request: CreationRequest, guest: DesiredGuest, node: NodeName
) -> choose_node.Refusal:
    """Return why the template's node can't keep a clone until it has moved to ``node``."""
    first = _first_node(request, node)
    if first == node:
        return None
    why = choose_node.unavailable(first, request.observed, request.capacity)
    lacking = _space_refusal(request, guest, first, _bytes_cloned(request, node))
    found = (Hold.NO_NODE, why) if why else lacking
    if found is None:
        return None
    return found[0], f"needs a clone that is made on {first}, which {found[1]}"


def _space_refusal(
    request: CreationRequest, guest: DesiredGuest, node: NodeName, sizes: Mapping[StorageId, int]
) -> tuple[Hold, str] | None:
    for name, needed in sorted(sizes.items()):
        storage = storage_on(request.observed, name, node)
        text = node_check.storage_refusal(guest, name, storage)
        if text or storage is None:
            return Hold.NO_STORAGE, text
        free = max(0, request.capacity.storage_free(storage))
        if needed > free:
            return (
                Hold.NO_CAPACITY,
                f"has {free / GIB:.1f}GiB left on {name}, {needed / GIB:.1f}GiB are needed",
            )
    return None


def _node_with_devices(request: CreationRequest, source: BackupSource) -> NodeName | None:
    """Return the node whose devices or directories a restored guest uses, if it is available."""
    content = _restored(request, source).content
    replaced = request.observed.guests.get(source.replaces) if source.replaces else None
    home = replaced.node if replaced is not None else request.last_node
    if home is None or content.node not in {None, home} or not root_restore.is_tied(content):
        return None
    is_allowed = choose_node.is_allowed(request.guest, home)
    is_usable = not choose_node.unavailable(home, request.observed, request.capacity)
    return home if is_allowed and is_usable else None


def memory_needed(guest: DesiredGuest) -> int:
    """Return the memory in bytes that a new guest needs on its node."""
    return guest.memory_bytes if guest.power is Power.RUNNING else 0


def _hardware_id(request: CreationRequest) -> str:
    guest = request.guest
    if isinstance(guest.source, BackupSource):
        return restored_options.hardware_id(_restored(request, guest.source))
    if guest.kind is GuestKind.VM:
        replica = (request.cluster, guest.service, guest.index, request.vmid)
        return f"uuid:{derived_uuid(*replica, request.generation)}"
    if guest.nics:
        first = min(guest.nics, key=lambda nic: int(nic.slot.removeprefix("net")))
        mac = first.mac or _mac(request, first.slot)
        return f"mac:{mac.lower()}"
    return OPEN_HARDWARE_ID


def _restored(request: CreationRequest, source: BackupSource) -> restored_options.RestoredGuest:
    content = request.observed.backup_contents.get(source.volume)
    assert isinstance(content, Known), "a node is chosen only if the backup was read"
    return restored_options.RestoredGuest(
        cluster=request.cluster,
        guest=request.guest,
        vmid=request.vmid,
        generation=request.generation,
        identity=source.identity,
        content=content.value,
    )


def _mac(request: CreationRequest, slot: str) -> str:
    guest = request.guest
    replica = (request.cluster, guest.service, guest.index, request.vmid)
    return derived_mac(*replica, slot, generation=request.generation)


def _description(request: CreationRequest) -> str:
    """Return the notes of the guest with its owner mark."""
    guest = request.guest
    mark = OwnerMark(
        cluster=request.cluster,
        service=guest.service,
        index=guest.index,
        vmid=request.vmid,
        hardware_id=_hardware_id(request),
        generation=request.generation,
        build=request.build or _build(guest.source),
        line=request.line,
        login=_login(request),
    )
    return signed_description(_text_of_notes(request), mark)


def _text_of_notes(request: CreationRequest) -> str:
    """Return the text of the manifest. A restore brings back the notes that belong to people."""
    guest = request.guest
    source = guest.source
    declared = str(guest.options.get("description", ""))
    if not isinstance(source, BackupSource) or source.identity is Identity.NEW:
        return declared
    if purpose_of(guest.service) is not None:
        return declared
    return inherited_notes.of_people(guest, _restored(request, source).content.config) or declared


def _recorded_notes(request: CreationRequest) -> str:
    """Return the notes with the first value record. A restored guest keeps that of its backup."""
    guest, source = request.guest, request.guest.source
    if purpose_of(guest.service) is not None:
        return ""
    record = recording.first_record(guest)
    if isinstance(source, BackupSource) and source.identity is not Identity.NEW:
        record = removed_keys.record_of(_restored(request, source).content.config)
    elif request.generation:
        record = {**record, **_earlier_in_predecessor(request, record)}
    return recording.with_record(_description(request), record)


def _earlier_in_predecessor(request: CreationRequest, named: ValueRecord) -> ValueRecord:
    """Return the earlier values that the replaced guest has for its successor's keys and disks."""
    for other in request.observed.guests.values():
        mark = other.config.value.mark if isinstance(other.config, Known) else None
        if (
            is_ours(mark, request.cluster, other.vmid)
            and (mark.service, mark.index) == request.guest.replica
            and mark.is_in_use
            and other.kind is request.guest.kind
        ):
            entries = parse_record(mark.record).items()
            return {
                name: Entry(earlier=one.earlier)
                for name, one in entries
                if name in named or name.partition(".")[0] in mark.moved_disks
            }
    return {}


def _login(request: CreationRequest) -> str:
    """Return which password the guest has. To write that of a backup would run cloud-init again."""
    source = request.guest.source
    if user_data_of(source):
        return marks.STAGE
    if not isinstance(source, BackupSource):
        return request.guest.create_options.get(ROOT_PASSWORD, "")
    mark = _restored(request, source).content.config.mark
    return mark.login if mark is not None else ""


def _build(source: Source) -> str:
    if isinstance(source, BackupSource) and source.identity is not Identity.NEW:
        return source.build
    return source_name(source)


def _display_name(guest: DesiredGuest) -> str:
    key = "name" if guest.kind is GuestKind.VM else "hostname"
    value = guest.options.get(key, guest.name)
    assert isinstance(value, str)
    return value


def _clone(request: CreationRequest, node: NodeName, source: CloneSource) -> Proposal:
    guest = request.guest
    template = _template(request, node)
    assert template is not None, "the node was chosen because it has a template"
    held = clone_check.why_no_match(guest, source, template, request.capacity)
    if held is not None:
        return Proposal(held=held)
    action = CloneGuest(
        **on_vmid(guest, request.vmid, template.node),
        source=template.vmid,
        target=_first_node(request, node),
        full=source.full,
        name=_display_name(guest),
        description=_description(request),
        storage=source.storage if source.full else None,
        pool=guest.pool,
        format=clone_check.disk_format(guest, source, template, request.capacity),
    )
    following = config_actions.projected_after_clone(guest, request.vmid, node, template)
    if action.target != node:
        following = (arrival.projected(guest, action, node), *following)
    return _with_following(
        request,
        node,
        action,
        storages=[source.storage] if source.storage else find_template.sizes(template),
        following=following,
        have=template.config.value if isinstance(template.config, Known) else None,
    )


def _restore(request: CreationRequest, node: NodeName, source: BackupSource) -> Proposal:
    restored = _restored(request, source)
    layout = restored_disks.layout(
        restored.content, source.storage, request.guest.disks, source.keeps
    )
    description = {"description": _description(request)}
    params = {**restored_options.options(restored), **layout.mounts, **description}
    action = RestoreGuest(
        **on_vmid(request.guest, request.vmid, node),
        volume=source.volume,
        params=request.capacity.permitted(params, request.guest.pool),
        storage=layout.storage,
        over_remains=request.over_remains,
    )
    held = root_restore.why_only_root(
        action, restored, request.observed, request.capacity.token_rights
    )
    if held is not None:
        return Proposal(held=held)
    storages = set(layout.targets.values())
    return _with_following(
        request, node, action, storages=storages, following=(), have=restored.content.config
    )


def _create(request: CreationRequest, node: NodeName) -> Proposal:
    guest = request.guest
    for disk in guest.disks:
        if held := drives.exclusion_hold(guest.kind, disk):
            return Proposal(held=held)
    if isinstance(guest.source, ImageSource) and (files := request.observed.images):
        stored = files.stored_id(node, guest.source.volume)
        guest = replace(guest, source=replace(guest.source, volume=stored))
    storages = frozenset(_bytes_needed(request, node))
    action = CreateGuest(
        **on_vmid(guest, request.vmid, node),
        params=_create_params(replace(request, guest=guest)),
        storages=storages,
    )
    for _, held in volume_chains.of_creation(action, request.capacity).declared_holds(
        action.params
    ):
        return Proposal(held=held)
    following = (
        *_grow_image(request, node),
        *environment.projected_after_create(guest, request.vmid, node),
        *password.projected_after_create(guest, request.vmid, node),
    )
    return _with_following(
        request, node, action, storages=storages, following=following, have=None
    )


def _with_following(
    request: CreationRequest,
    node: NodeName,
    action: Creation,
    *,
    storages: Iterable[StorageId],
    following: Iterable[ProposedAction],
    have: GuestConfig | None,
) -> Proposal:
    """Return a creation, the actions that follow it, and the start of the guest.

    ``have`` is the configuration that a clone inherits.
    """
    guest, first = request.guest, destination(action)
    queues = [
        queue_of(storage)
        for name in sorted(storages)
        if (storage := storage_on(request.observed, name, first)) is not None
    ]
    step = ProposedAction(
        action=action,
        reason=request.reason or f"{guest.name} does not exist",
        impact=Impact.NONE,
        queues=tuple(queues),
        hardware_id=_hardware_id(request),
        notes=_recorded_notes(request),
        devices=device_lines.of_new_guest(guest, have),
    )
    if isinstance(action, RestoreGuest):
        step = replace(step, expects=expect.BACKUP.of(action.volume))
    if first != node:
        step = replace(step, expects=expect.MOVES_TO.of(node))
    held = root_only.start_hold(guest, have)
    start: tuple[ProposedAction, ...] = ()
    if guest.power is Power.RUNNING and held is None:
        start = (
            ProposedAction(
                action=StartGuest(**on_vmid(guest, request.vmid, node)),
                reason="the manifest says power: running",
                impact=Impact.HOT,
            ),
        )
    return Proposal(steps=(step, *following, *start), held=held)


def _create_params(request: CreationRequest) -> Mapping[str, str]:
    guest = completed_options(request.guest)
    params = {key: render(guest.kind, key, value) for key, value in guest.options.items()}
    params.update(guest.create_options)
    params["description"] = _description(request)
    if guest.kind is GuestKind.VM:
        params["name"] = _display_name(guest)
        params["smbios1"] = f"uuid={_hardware_id(request).removeprefix('uuid:')}"
    else:
        params["hostname"] = _display_name(guest)
    if guest.pool is not None:
        params["pool"] = guest.pool
    for nic in guest.nics:
        mac = nic.mac or ""
        if not mac and guest.kind is GuestKind.CONTAINER:
            mac = _mac(request, nic.slot)
        params[nic.slot] = nic_text(guest.kind, mac, nic.properties)
    for disk in guest.disks:
        params[disk.slot] = _disk_param(disk, guest)
    match guest.source:
        case ArchiveSource(volume=volume):
            params["ostemplate"] = volume
        case IsoSource(volume=volume, slot=slot):
            params[slot] = f"{volume},media=cdrom"
        case CloneSource() | ImageSource() | BackupSource() | EmptySource() | ExistingSource():
            pass
    too_new = root_only.by_version(params, request.capacity)
    later = (PASSWORD_OPTION, *environment.after_creation(guest))
    for key in (*root_only.refused_at_creation(guest), *too_new, *later):
        params.pop(key, None)
    return request.capacity.permitted(params, guest.pool)


def _disk_param(disk: DesiredDisk, guest: DesiredGuest) -> str:
    properties = dict(mount_backups.as_created(disk).properties)
    if disk.format is not None:
        properties["format"] = disk.format
    if isinstance(guest.source, ImageSource) and disk is drives.image_disk(guest):
        properties["import-from"] = guest.source.volume
        return new_disk_text(str(disk.storage), 0, properties)
    return config_diff.new_disk_value(disk, properties, is_new_guest=True)


def _grow_image(request: CreationRequest, node: NodeName) -> tuple[ProposedAction, ...]:
    guest = request.guest
    disk = drives.image_disk(guest)
    if disk is None or disk.size_bytes is None:
        return ()
    action = disk_growth.resize(guest, request.vmid, node, disk.slot, disk.size_bytes)
    return (
        ProposedAction(
            action=action, reason="the image is smaller than the disk", impact=Impact.NONE
        ),
    )


def _bytes_cloned(request: CreationRequest, node: NodeName) -> Mapping[StorageId, int]:
    """Return the space that the disks of the template need in a clone for ``node``."""
    source, template = request.guest.source, _template(request, node)
    needed: Counter[StorageId] = Counter()
    if template is not None and isinstance(source, CloneSource):
        for name, size in find_template.sizes(template).items():
            if source.full:
                needed[source.storage or name] += size
            else:
                needed[name] += 0
    return needed


def _bytes_needed(request: CreationRequest, node: NodeName) -> Mapping[StorageId, int]:
    """Return the space that a creation needs on each storage that it uses.

    New disks on thin storages need none. A full clone needs the space of the template's disks on
    any storage, and on a thick one also that of their growth.
    """
    guest, source = request.guest, request.guest.source
    if isinstance(source, BackupSource):
        content = _restored(request, source).content
        layout = restored_disks.layout(content, source.storage, guest.disks, source.keeps)
        before = (request.last_node or node) if source.identity is Identity.SAME else None
        return restored_disks.bytes_needed(
            request.observed,
            layout,
            node,
            returns_from=before,
            ignores_size=source.ignores_disk_size,
        )
    needed, template = Counter(_bytes_cloned(request, node)), _template(request, node)
    cloned = marks.config_of(template).disks if template is not None else {}
    for disk in guest.disks:
        place, size = disk.storage, disk.size_bytes or 0
        base = cloned.get(disk.slot) if disk.volume != CLOUD_INIT_VOLUME else None
        if isinstance(source, CloneSource) and base:
            place = (source.storage or base.storage) if source.full and not base.is_cdrom else None
            size = max(0, size - (base.size_bytes or 0))
        if place is not None:
            storage = storage_on(request.observed, place, node)
            is_thin = thin_disks.is_thin(request.observed, storage, guest.kind)
            if is_thin or disk.volume == CLOUD_INIT_VOLUME:
                size = 0
            needed[place] += size
    return needed


# Complete the options of a guest that PVE creates without a template.


def with_cloud_hardware(want: DesiredGuest) -> DesiredGuest:
    """Return a VM from an image by URL with the hardware of a template, where it declares none."""
    if not isinstance(want.source, ImageSource) or want.source.image is None:
        return want
    on_windows = is_windows(want.options.get("ostype"))  # It has no driver for VirtIO.
    options: dict[str, OptionValue] = {**({} if on_windows else CLOUD_HARDWARE), **want.options}
    cpu = options.get("cpu", {})
    if not isinstance(cpu, str) and options.get("arch") != "aarch64":
        options["cpu"] = {"cputype": CLOUD_CPU, **cpu}
    return replace(want, options=options)


def completed_options(want: DesiredGuest) -> DesiredGuest:
    """Return the guest without empty options, and with its cloud-init slot and boot order."""
    options: dict[str, OptionValue] = {
        key: found
        for key, value in with_cloud_hardware(want).options.items()
        if (found := value if isinstance(value, str) else merged(want.kind, key, value, {}))
    }
    if want.kind is GuestKind.CONTAINER and any(disk.existing_volume for disk in want.disks):
        # PVE would mount the volume and unpack the archive into it. So it is attached afterwards,
        # which PVE refuses for a protected container.
        options.pop("protection", None)
        want = replace(want, disks=tuple(disk for disk in want.disks if not disk.existing_volume))
    if not boot_order(options) and (order := boot_devices.needed_order(want)):
        options["boot"] = {"order": ";".join(order)}
    return drives.with_cloud_init_slot(replace(want, options=options), None)
