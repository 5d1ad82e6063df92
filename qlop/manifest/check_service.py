"""Check a service with everything that it inherits, also against its cluster."""

from collections.abc import Iterable, Iterator

from qlop.manifest.checks.changes import check_changes
from qlop.manifest.checks.container import check_container
from qlop.manifest.checks.devices import check_devices
from qlop.manifest.checks.each_guest import check_each_guest
from qlop.manifest.checks.health_and_updates import check_health_and_updates
from qlop.manifest.checks.network import check_networks
from qlop.manifest.checks.replacement import check_replacement
from qlop.manifest.checks.ssh_keys import check_ssh_keys
from qlop.manifest.checks.vm import check_vm
from qlop.manifest.convert import options, user_data
from qlop.manifest.features.backups import check_copies
from qlop.manifest.features.files import check_files
from qlop.manifest.features.healing import check_healing
from qlop.manifest.features.images import check_images
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.documents import DEFAULT_VMID_RANGE as DEFAULT_RANGE
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import pve_limits
from qlop.manifest.yaml.positions import Path
from qlop.model.messages.finding import Finding
from qlop.model.units import counted

_SHORT_SHUTDOWN_S = 30


def check_service(
    origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec | None
) -> Iterator[Finding]:
    """Yield the errors in a service. ``cluster`` is None if the Cluster document has errors."""
    yield from _check_required(origins, spec)
    yield from _check_source(origins, spec)
    for key, value in spec.source or ():
        yield from _check_folder(origins, key, value)
    yield from check_ssh_keys(origins, spec)
    yield from check_images(origins, spec)
    yield from _check_name(origins, spec)
    if spec.type == "vm":
        yield from check_vm(origins, spec)
    elif spec.type == "container":
        yield from check_container(origins, spec)
    yield from check_devices(origins, spec, cluster)
    yield from check_networks(origins, spec)
    yield from check_each_guest(origins, spec)
    yield from _check_own_range(origins, spec)
    yield from _check_hook(origins, spec)
    yield from _check_shutdown(origins, spec)
    yield from _check_placement(origins, spec)
    yield from check_changes(origins, spec, cluster)
    yield from check_health_and_updates(origins, spec)
    yield from check_files(origins, spec)
    yield from check_healing(origins, spec, cluster)
    yield from check_replacement(origins, spec)
    yield from check_copies(origins, spec)
    if cluster is not None:
        yield from _check_vmids(origins, spec, cluster)
        yield from _check_nodes(origins, spec, cluster)
        yield from _check_storages(origins, spec, cluster)


def _check_required(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    if not origins.complete:
        return
    for key, value, hint in (
        ("type", spec.type, "write type: vm or type: container"),
        ("source", spec.source, "write source: {clone: {template: …}}, or another source"),
        ("memory", spec.memory, "write memory: 2GiB (it is needed to choose a node)"),
    ):
        if value is None:
            message = f"{key} is missing in the service and in what it inherits"
            yield origins.error((), "missing", message, hint)


def _check_folder(origins: ValueOrigins, key: str, value: object) -> Iterator[Finding]:
    """Yield an error for a source in a folder from which PVE does not take it."""
    folders = {"image": "import", "iso": "iso", "archive": "vztmpl"}
    folder = (value if isinstance(value, str) else "").partition(":")[2].partition("/")[0]
    if key in folders and folder in {*folders.values(), "snippets", "backup"} - {folders[key]}:
        message = f"PVE does not take an {key} from {folder}/"
        hint = f"use a file in {folders[key]}/ of a storage with the content type {folders[key]}"
        if key == "image":
            hint += "; its name must end with .qcow2, .raw or .vmdk"
        yield origins.error(("source", key), "malformed", message, hint)


def _check_source(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    source = spec.source
    if source is None:
        return
    types = [key for key, value in source if value is not None]
    if len(types) != 1:
        message = f"source needs exactly one entry, not {' and '.join(types) or 'none'}"
        hint = "write one of clone, image, iso, archive, backup, empty and existing"
        yield origins.error(("source",), "one-source", message, hint)
    if source.existing and spec.vmid is None:
        message, hint = "source.existing requires vmid", "write vmid: and the VMID of the guest"
        yield origins.error(("source", "existing"), "missing", message, hint)
    if source.backup is not None and source.backup.volume is None and origins.complete:
        message = "source.backup.volume is missing"
        hint = "write volume: and the volume id of the backup"
        yield origins.error(("source", "backup"), "missing", message, hint)
    clone = source.clone
    if clone is not None and clone.template is None and origins.complete:
        message = "source.clone.template is missing"
        hint = "write template: and the VMID or name of the template"
        yield origins.error(("source", "clone"), "missing", message, hint)
    if clone is not None and clone.full is False and clone.storage is not None:
        message = (
            "storage is not possible for a linked clone: it stays on the storage of its template"
        )
        hint = "remove storage, or write full: true"
        yield origins.error(("source", "clone", "storage"), "linked-clone-storage", message, hint)


def _check_name(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    longest = options.guest_names(origins.entry.name, spec.replicas)[-1]
    if len(longest) > pve_limits.LABEL_LENGTH_MAX:
        message = (
            f"the guest name {longest} is longer than {pve_limits.LABEL_LENGTH_MAX} characters"
        )
        yield origins.error(("replicas",), "name-too-long", message, "shorten the service's name")


def _check_own_range(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    guests = spec.replicas or 1
    if spec.vmid is not None and spec.vmid + guests - 1 > pve_limits.VMID_MAX:
        yield origins.error(
            ("vmid",), "out-of-range", f"the highest VMID is {pve_limits.VMID_MAX}"
        )
    if spec.vmid_range is None:
        return
    first, last = spec.vmid_range
    if last - first + 1 < guests:
        message = (
            f"vmidRange has {counted(last - first + 1, 'VMID')}, but the service"
            f" has {guests} guests"
        )
        yield origins.error(("vmidRange",), "range-too-small", message, "widen it")
    if options.is_existing(spec):
        return
    if spec.vmid is not None and not first <= spec.vmid <= last - guests + 1:
        message = (
            f"vmid: {spec.vmid} with {counted(guests, 'guest')} is outside of"
            f" vmidRange {first}-{last}"
        )
        yield origins.error(("vmid",), "vmid-outside-range", message, "remove one of them")


def _check_shutdown(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    timeout = spec.shutdown.timeout if spec.shutdown and spec.shutdown.then_stop else None
    if timeout and (seconds := timeout.total_seconds()) < _SHORT_SHUTDOWN_S:
        message = f"thenStop stops the guest by force after only {seconds:g}s, which can lose data"
        hint = f"write a timeout of at least {_SHORT_SHUTDOWN_S}s, or remove thenStop"
        yield origins.warning(("shutdown", "timeout"), "out-of-range", message, hint)


def _check_hook(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield a warning if qlop can't set a hook script, because it uses an API token.

    An existing guest may already have the hook script.
    """
    if spec.hook_script is None or (spec.source is not None and spec.source.existing):
        return
    # `$check_vm_modify_config_perm` in qemu-server src/PVE/API2/Qemu.pm ("only root can set"),
    # `check_ct_modify_config_perm` in pve-container src/PVE/LXC.pm: root@pam, but not its tokens.
    message = "PVE allows hookScript to root@pam only, not to API tokens"
    hint = (
        "set it by hand in the template or on the guest, or remove it here; qlop writes"
        " everything else, and does not start a new guest without it"
    )
    yield origins.warning(("hookScript",), "root-only", message, hint)


def _check_placement(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    placement = spec.placement
    if placement is None:
        return
    allowed = placement.nodes
    for position, node in enumerate(placement.preferred or ()):
        if allowed is not None and node not in allowed:
            message = f"{node} is in placement.preferred, but not in placement.nodes"
            path: Path = ("placement", "preferred", position)
            yield origins.warning(path, "no-effect", message, "add it to placement.nodes")
    for key, services in (
        ("apartFrom", placement.apart_from),
        ("togetherWith", placement.together_with),
    ):
        for position, service in enumerate(services or ()):
            if service == origins.entry.name:
                path = ("placement", key, position)
                hint = "for the guests of this service, use placement.spread"
                yield origins.error(path, "itself", f"{key} contains the service itself", hint)


def _check_vmids(
    origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec
) -> Iterator[Finding]:
    if options.is_existing(spec):  # The range is only for new guests.
        return
    first, last = cluster.vmid_range or DEFAULT_RANGE
    guests = spec.replicas or 1
    if spec.vmid is not None and spec.vmid_range is None:
        is_runner = cluster.test_network is not None and cluster.test_network.runner == spec.vmid
        if not (is_runner or first <= spec.vmid <= last - guests + 1):
            message = f"vmid: {spec.vmid} is outside of the cluster's vmidRange {first}-{last}"
            hint = "if that is intended, give the service a vmidRange of its own"
            yield origins.warning(("vmid",), "vmid-outside-range", message, hint)
    elif spec.vmid is None and spec.vmid_range is None and last - first + 1 < guests:
        message = f"the cluster's vmidRange has {last - first + 1} VMIDs only"
        yield origins.error(("replicas",), "range-too-small", message, "widen it")


def _check_nodes(
    origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec
) -> Iterator[Finding]:
    placement = spec.placement
    if placement is None:
        return
    for key, nodes in (("nodes", placement.nodes), ("preferred", placement.preferred)):
        for position, node in enumerate(nodes or ()):
            if node not in cluster.nodes:
                message = f"the cluster has no node {node}"
                path: Path = ("placement", key, position)
                yield origins.error(
                    path, "unknown-node", message, _did_you_mean(node, cluster.nodes)
                )
    nodes = placement.nodes if placement.nodes is not None else cluster.nodes
    if placement.spread and (spec.replicas or 1) > len(nodes):
        message = (
            f"{spec.replicas} guests can't be on different nodes: only {len(nodes)}"
            " nodes are allowed"
        )
        hint = "some nodes will have several guests; allow more nodes, or use fewer replicas"
        yield origins.warning(("placement", "spread"), "not-enough-nodes", message, hint)


def _check_storages(
    origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec
) -> Iterator[Finding]:
    if cluster.storages is None:
        return
    for path, storage in _storages(spec):
        if storage not in cluster.storages:
            message = f"the cluster has no storage {storage}"
            hint = _did_you_mean(storage, cluster.storages)
            yield origins.error(path, "unknown-storage", message, hint)


def _storages(spec: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield every storage in a service, with its path."""
    for path, storage in _own_storages(spec):
        if storage is not None:
            yield path, storage
    for path, volume in _volumes(spec):
        if volume is not None:
            yield path, volume.partition(":")[0]


def _own_storages(spec: ServiceSpec) -> Iterator[tuple[Path, str | None]]:
    if spec.backup is not None:
        yield ("backup", "storage"), spec.backup.storage
    if spec.source is not None and spec.source.clone is not None:
        yield ("source", "clone", "storage"), spec.source.clone.storage
    if spec.source is not None and spec.source.backup is not None:
        yield ("source", "backup", "storage"), spec.source.backup.storage
    for position, disk in enumerate(spec.disks or ()):
        yield ("disks", position, "storage"), disk.storage
    for position, mount in enumerate(spec.mount_points or ()):
        yield ("mountPoints", position, "storage"), mount.storage
    for key, part in (
        ("rootfs", spec.rootfs),
        ("efiDisk", spec.efi_disk),
        ("tpm", spec.tpm),
        ("cloudInit", spec.cloud_init),
    ):
        if part is not None:
            yield (key, "storage"), part.storage


def _volumes(spec: ServiceSpec) -> Iterator[tuple[Path, str | None]]:
    yield ("hookScript",), spec.hook_script
    if spec.source is not None:
        for key, value in spec.source:
            if isinstance(value, str) and ":" in value:
                yield ("source", key), value
        if spec.source.backup is not None:
            yield ("source", "backup"), spec.source.backup.volume
    if spec.cloud_init is not None:
        if not user_data.declared(spec):
            yield ("cloudInit", "userData"), spec.cloud_init.user_data
        yield ("cloudInit", "vendorData"), spec.cloud_init.vendor_data
        yield ("cloudInit", "networkData"), spec.cloud_init.network_data
        yield ("cloudInit", "metaData"), spec.cloud_init.meta_data


def _did_you_mean(word: str, known: Iterable[str]) -> str:
    names = sorted(known)
    return suggestions.did_you_mean(word, names, f"known: {', '.join(names)}")
