"""Describe a cluster to simulate: nodes, storages, templates, guests, users, timing.

``hospital()`` is the default cluster with three nodes, and ``site()`` returns it or another usual
cluster by its name. ``fleet()`` returns a cluster of any size for benchmarks. ``load()`` reads a
description from YAML. The simulator never changes a description.
"""

import functools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from importlib import resources
from typing import Any, cast

import yaml

from pvesim.messages import PvesimError

GIB = 1024**3
TIB = 1024**4

DEFAULT_TOKEN = "root@pam!qlop=11111111-2222-3333-4444-555555555555"  # noqa: S105 - no secret
"""The API token of root@pam, unless a description has another one. It is public. In the header
``Authorization`` it follows ``PVEAPIToken=``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """How long operations take, in seconds of simulated time.

    The defaults are typical for a small cluster with SATA SSDs and 10 Gbit/s.
    """

    start_s: float = 1.5
    stop_s: float = 0.8
    boot_s: float = 12.0
    guest_shutdown_s: float = 4.0
    lxc_start_s: float = 1.5
    lxc_shutdown_s: float = 1.5
    create_s: float = 0.3
    destroy_s: float = 1.0
    config_s: float = 0.2
    snapshot_s: float = 1.0
    qcow2_pause_s_per_gib: float = 0.0
    """Time for which a VM stands still while a snapshot of qcow2 on a NAS is taken or deleted."""
    allocate_s: float = 0.5
    copy_s_per_gib: float = 4.0
    linked_clone_s: float = 1.5
    unpack_s: float = 6.0
    lxc_resize_s: float = 3.0
    """Time to check and grow the file system of a stopped container."""
    migrate_s: float = 4.0
    migrate_s_per_gib_memory: float = 1.0
    migrate_s_per_gib_disk: float = 8.0
    backup_s_per_gib: float = 5.0
    agent_s_per_mib: float = 0.1
    """Time for data that passes through a guest agent: files and output of programs."""
    guest_s_per_mib: float = 0.002
    """Time for data that a program in a guest reads or writes."""
    helper_vm_s: float = 8.0
    """Time to start the VM in which a node reads single files from the backup of a VM."""
    install_s: float = 5.0
    """Time to install one package in a guest."""
    push_s: float = 10.0
    """Interval of each node's status daemon (``pvestatd``)."""
    detect_s: float = 7.5
    """Time until the other nodes notice that a node has failed (corosync's token timeout)."""
    replication_round_s: float = 60.0
    """Interval in which each node starts its due replication jobs (``pvescheduler``)."""
    agent_answer_s: float = 0.1
    """Time for one call of a guest agent."""
    unit_start_s: float = 1.0
    """Time from the start of a service in a guest until it answers."""
    remote_storage_s: float = 0.0
    """Time to activate the storage of another node over SSH, before an upload is answered."""
    ha_factor: float = 1.0
    """Factor for the rounds, the watchdog and the fencing of PVE HA."""

    def faster(self, speed: float) -> Timing:
        """Return all times divided by ``speed``. Unlike a faster clock, this keeps dates true."""
        return Timing(**{name: value / speed for name, value in asdict(self).items()})


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSpec:
    """A host."""

    name: str
    cores: int = 8
    memory_gib: float = 32
    version: str = "9.1.5"
    bridges: Sequence[str] = ("vmbr0",)
    vlan_aware: Sequence[str] = ()
    """The bridges that are VLAN aware."""
    isolated: Sequence[str] = ()
    """The bridges without a connection to other machines."""
    ip: str = ""
    mtus: Mapping[str, int] = field(default_factory=dict)
    """The MTUs of the bridges that do not have 1500."""
    cpu_lacks: Sequence[str] = ()
    """The flags that its processor does not have, as Linux names them: ``avx2``, ``pdpe1gb``."""
    votes: int = 1
    timezone: str = "Etc/UTC"
    """What ``/nodes/NODE/time`` answers. The jobs of the simulator run in UTC."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StorageSpec:
    """An entry of the storage configuration."""

    name: str
    type: str
    content: Sequence[str]
    total_gib: float = 900
    shared: bool = False
    nodes: Sequence[str] = ()
    options: Mapping[str, str] = field(default_factory=dict)
    may_prune: bool = True
    """For the type ``pbs``: whether its user on the server has ``Datastore.Prune``."""
    verifies_new: bool = False
    """For the type ``pbs``: whether the server verifies each new backup."""
    list_s_per_backup: float = 0.0
    """For the type ``pbs``: how long the server needs for each backup in a list."""
    read_only: bool = False
    """For the type ``pbs``: whether its user on the server has only ``DatastoreReader``."""
    syncs_from: str = ""
    """For the type ``pbs``: the storage whose backups the server pulls each hour."""
    prune_job: str = ""
    """For the type ``pbs``: the retention that the server applies each night."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeSpec:
    """A file that is on a storage from the start: ISO, container template, cloud image.

    ``nodes`` limits it to the local storages of those nodes. Empty: all nodes.
    """

    volid: str
    size_gib: float = 0.5
    nodes: Sequence[str] = ()
    os: str = "none"
    notes: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorFileSpec:
    """A file on the simulated mirror. Its checksum is that of ``text``, compressed as it is named."""

    url: str
    text: str = ""
    size_gib: float = 0.4
    os: str = "plain"


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestSpec:
    """A guest that exists from the start.

    ``config`` has the options of the API. A disk such as ``STORAGE:GIB`` is allocated, as when a
    guest is created. ``os`` is installed on the first disk. ``text`` is a configuration file of
    PVE, instead of ``config``.
    """

    vmid: int
    node: str
    kind: str = "qemu"
    running: bool = False
    config: Mapping[str, str] = field(default_factory=dict)
    text: str = ""
    os: str = "agent"
    pool: str = ""
    used_gib: float = 2.0
    services: Mapping[str, Sequence[int | str]] = field(default_factory=dict)
    """Its systemd services, with the ports on which each listens. By default ``app.service``
    listens on every port. A port such as ``5432/postgres`` speaks only that protocol."""
    ssh: bool = True
    """Whether it has an SSH server."""
    reports: Mapping[str, str] = field(default_factory=dict)
    """Addresses that it reports besides its real ones, by interface: ``docker0``, ``eth0``."""
    replicated_to: Sequence[str] = ()
    """The targets of its replication jobs, which have PVE's default schedule."""
    ha: bool = False
    """Whether it is a resource of PVE HA."""
    address: str = ""
    """The address that a person has set inside a VM, such as ``10.10.20.11/24``. PVE does not
    know it."""
    stacks: Mapping[str, str] = field(default_factory=dict)
    """The bridge, bond or VLAN interface in a VM that holds the address of a card:
    ``{eth0: br0}``."""
    snapshots: Mapping[str, float] = field(default_factory=dict)
    """The age of each snapshot in days, the oldest first."""
    updates: Sequence[str] = ()
    """The packages for which ``apt-get`` finds newer versions."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AclSpec:
    """One entry of the access control list. ``who`` is a user or ``user!token``."""

    path: str
    who: str
    role: str
    propagate: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class UserSpec:
    """A user with API tokens.

    ``tokens`` maps a token's id to its secret. ``privsep`` lists tokens with privilege separation:
    they have a privilege only if the user and the token both have it.
    """

    userid: str
    password: str = ""
    tokens: Mapping[str, str] = field(default_factory=dict)
    privsep: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterSpec:
    """A cluster at the start of the simulation."""

    name: str = "sim"
    nodes: Sequence[NodeSpec] = (NodeSpec(name="pve1"),)
    storages: Sequence[StorageSpec] = ()
    volumes: Sequence[VolumeSpec] = ()
    guests: Sequence[GuestSpec] = ()
    pools: Sequence[str] = ()
    users: Sequence[UserSpec] = ()
    roles: Mapping[str, Sequence[str]] = field(default_factory=dict)
    acl: Sequence[AclSpec] = ()
    timing: Timing = field(default_factory=Timing)
    mirror: Sequence[MirrorFileSpec] = ()
    qdevice: bool = False
    """Whether another machine votes too."""
    cpu_models: Sequence[str] = ()
    """The names of the custom CPU models. A VM uses one as ``custom-NAME``."""
    backup_jobs: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The options of each job of ``/cluster/backup``, by its id."""

    @property
    def is_9_2(self) -> bool:
        """Return whether the first node has PVE 9.2 or later. Some answers about HA differ then."""
        return [int(part) for part in self.nodes[0].version.split(".")[:2]] >= [9, 2]


def root(token: str = DEFAULT_TOKEN) -> UserSpec:
    """Return root@pam with a token that has all rights."""
    who, _, secret = token.partition("=")
    user, _, token_id = who.partition("!")
    return UserSpec(userid=user, password="sim-password", tokens={token_id: secret})  # noqa: S106


def _template(vmid: int, node: str, storage: str) -> GuestSpec:
    suffix = ",format=qcow2" if storage == "nas" else ""
    return GuestSpec(
        vmid=vmid,
        node=node,
        used_gib=2.0,
        config={
            "name": "debian-12-cloud",
            "template": "1",
            "cores": "2",
            "memory": "2048",
            "ostype": "l26",
            "agent": "1",
            "scsihw": "virtio-scsi-single",
            "scsi0": f"{storage}:3{suffix}",
            "ide2": f"{storage}:cloudinit",
            "net0": "virtio,bridge=vmbr0",
            "serial0": "socket",
            "vga": "serial0",
            "boot": "order=scsi0",
            "description": "Debian 12 cloud image with the guest agent",
        },
    )


LOCAL = StorageSpec(
    name="local",
    type="dir",
    content=("iso", "vztmpl", "import", "snippets", "backup"),
    total_gib=94,
    options={"path": "/var/lib/vz"},
)
LOCAL_LVM = StorageSpec(
    name="local-lvm",
    type="lvmthin",
    content=("images", "rootdir"),
    total_gib=830,
    options={"thinpool": "data", "vgname": "pve"},
)
NAS = StorageSpec(
    name="nas",
    type="nfs",
    content=("backup", "iso", "vztmpl", "images"),
    total_gib=4000,
    shared=True,
    options={"server": "192.0.2.9", "export": "/export/pve", "path": "/mnt/pve/nas"},
)
PBS = StorageSpec(
    name="pbs",
    type="pbs",
    content=("backup",),
    total_gib=8000,
    shared=True,
    options={"server": "192.0.2.8", "datastore": "main", "username": "pve@pbs"},
)
"""A Proxmox Backup Server. It is not part of the default cluster."""
PBS_REMOTE = StorageSpec(
    name="pbs-remote",
    type="pbs",
    content=("backup",),
    total_gib=8000,
    shared=True,
    options={"server": "198.51.100.8", "datastore": "copies", "username": "reader@pbs"},
    read_only=True,
    syncs_from=PBS.name,
)
"""A second server that pulls the backups of ``PBS``. PVE may only read them."""

_VOLUMES = (
    VolumeSpec(volid="local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst", size_gib=0.12),
    VolumeSpec(volid="local:import/debian-12-genericcloud-amd64.qcow2", size_gib=3.0, os="agent"),
    VolumeSpec(volid="local:iso/debian-12.8.0-amd64-netinst.iso", size_gib=0.63),
    VolumeSpec(volid="local:snippets/vendor.yaml", size_gib=0.00001),
    VolumeSpec(volid="nas:iso/debian-12.8.0-amd64-netinst.iso", size_gib=0.63),
)


def hospital() -> ClusterSpec:
    """Return three nodes without guests, with templates.

    Template 9000 is on shared storage, so it can be cloned to any node. 9001 to 9003 are copies of
    it on the thin pool of each node, for linked clones.
    """
    nodes = (
        NodeSpec(name="pve1", cores=8, memory_gib=24, vlan_aware=("vmbr0",)),
        NodeSpec(name="pve2", cores=8, memory_gib=32, vlan_aware=("vmbr0",)),
        NodeSpec(name="pve3", cores=4, memory_gib=24, vlan_aware=("vmbr0",)),
    )
    return ClusterSpec(
        name="hospital",
        nodes=nodes,
        storages=(LOCAL, LOCAL_LVM, NAS),
        volumes=_VOLUMES,
        guests=(
            _template(9000, "pve1", "nas"),
            *(_template(9001 + index, node.name, "local-lvm") for index, node in enumerate(nodes)),
        ),
        users=(root(),),
    )


def _without_shared_disks(
    name: str, *, nodes: int, memory_gib: int, disks: StorageSpec, servers: Sequence[StorageSpec]
) -> ClusterSpec:
    """Return equal nodes with a template on each, from VMID 9001."""
    hosts = tuple(
        NodeSpec(name=f"pve{index + 1}", cores=16, memory_gib=memory_gib, vlan_aware=("vmbr0",))
        for index in range(nodes)
    )
    return ClusterSpec(
        name=name,
        nodes=hosts,
        storages=(LOCAL, disks, *servers),
        volumes=tuple(one for one in _VOLUMES if one.volid.startswith(f"{LOCAL.name}:")),
        guests=tuple(
            _template(9001 + index, node.name, disks.name) for index, node in enumerate(hosts)
        ),
        users=(root(),),
    )


def _zfs() -> ClusterSpec:
    """Return three nodes with thick ZFS, a replicated VM, and a backup server with a synced one."""
    tank = StorageSpec(
        name="tank",
        type="zfspool",
        content=("images", "rootdir"),
        options={"pool": "tank", "sparse": "0"},
    )
    spec = _without_shared_disks(
        "zfs", nodes=3, memory_gib=32, disks=tank, servers=(PBS, PBS_REMOTE)
    )
    config = {
        "name": "erp",
        "memory": "2048",
        "agent": "1",
        "onboot": "1",
        "scsi0": "tank:32",
        "net0": "virtio,bridge=vmbr0",
    }
    erp = GuestSpec(
        vmid=100, node="pve1", running=True, config=config, replicated_to=("pve2", "pve3")
    )
    return replace(spec, guests=(erp, *spec.guests))


def _two_nodes() -> ClusterSpec:
    """Return two nodes with LVM-thin and a QDevice. Only the backup server itself may prune."""
    server = replace(PBS, may_prune=False, prune_job="keep-daily=14")
    spec = _without_shared_disks(
        "two-nodes", nodes=2, memory_gib=64, disks=LOCAL_LVM, servers=(server,)
    )
    return replace(spec, qdevice=True)


@functools.cache
def _inherited() -> ClusterSpec:
    """Return three nodes with guests, jobs, replication and HA that people have made by hand."""
    return load(resources.files("pvesim").joinpath("inherited.yaml").read_text(encoding="utf-8"))


@functools.cache
def _inherited_apps() -> ClusterSpec:
    """Return the site ``inherited``, in which each guest has its own services and ports."""
    text = resources.files("pvesim").joinpath("inherited_apps.yaml").read_text(encoding="utf-8")
    inside, spec = yaml.safe_load(text), _inherited()
    guests = tuple(replace(guest, **inside.get(_name_of(guest), {})) for guest in spec.guests)
    return replace(spec, guests=guests)


DEFAULT_SITE = "hospital"
SITES: Mapping[str, Callable[[], ClusterSpec]] = {
    DEFAULT_SITE: hospital,
    "zfs": _zfs,
    "two-nodes": _two_nodes,
    "inherited": _inherited,
    "inherited-apps": _inherited_apps,
}


def site(name: str) -> ClusterSpec:
    """Return the cluster with this name in ``SITES``.

    Raises:
        SpecError: the name is unknown.
    """
    if name not in SITES:
        raise SpecError(f"The site '{name}' is unknown. Choose from: {', '.join(SITES)}.")
    return SITES[name]()


def only(spec: ClusterSpec, *names: str) -> ClusterSpec:
    """Return a cluster with only these of its guests. Backup jobs lose the other VMIDs.

    Raises:
        SpecError: no guest has one of the names.
    """
    named = {_name_of(guest): guest for guest in spec.guests}
    for name in names:
        if name not in named:
            raise SpecError(f"The guest '{name}' is unknown. Choose from: {', '.join(named)}.")
    guests = tuple(guest for guest in spec.guests if _name_of(guest) in names)
    vmids = {str(guest.vmid) for guest in guests}
    jobs = {}
    for job_id, job in spec.backup_jobs.items():
        saved = [vmid for vmid in job.get("vmid", "").split(",") if vmid in vmids]
        if "vmid" not in job:
            jobs[job_id] = job
        elif saved:
            jobs[job_id] = {**job, "vmid": ",".join(saved)}
    return replace(spec, guests=guests, backup_jobs=jobs)


def _name_of(guest: GuestSpec) -> str:
    return guest.config.get("name") or guest.config.get("hostname") or str(guest.vmid)


def fleet(nodes: int, guests: int) -> ClusterSpec:
    """Return a cluster with ``guests`` running guests. One in ten is a container."""
    hosts = tuple(
        NodeSpec(name=f"pve{index + 1}", cores=64, memory_gib=1024) for index in range(nodes)
    )
    return ClusterSpec(
        name="fleet",
        nodes=hosts,
        storages=(LOCAL, LOCAL_LVM, NAS),
        volumes=_VOLUMES,
        guests=(
            _template(9000, "pve1", "nas"),
            *(_fleet_guest(10_000 + index, hosts[index % nodes].name) for index in range(guests)),
        ),
        users=(root(),),
    )


def _fleet_guest(vmid: int, node: str) -> GuestSpec:
    if vmid % 10 == 9:
        return GuestSpec(
            vmid=vmid,
            node=node,
            kind="lxc",
            running=True,
            config={
                "hostname": f"ct-{vmid}",
                "arch": "amd64",
                "ostype": "debian",
                "memory": "512",
                "swap": "512",
                "cores": "1",
                "unprivileged": "1",
                "rootfs": "local-lvm:4",
                "net0": "name=eth0,bridge=vmbr0,ip=dhcp",
            },
        )
    return GuestSpec(
        vmid=vmid,
        node=node,
        running=True,
        config={
            "name": f"vm-{vmid}",
            "cores": "2",
            "memory": "2048",
            "ostype": "l26",
            "agent": "1",
            "scsihw": "virtio-scsi-single",
            "scsi0": "local-lvm:8",
            "net0": "virtio,bridge=vmbr0",
            "tags": "fleet",
        },
    )


class SpecError(PvesimError, ValueError):
    """The description of a cluster is invalid."""


def load(text: str) -> ClusterSpec:
    """Return the cluster that a YAML document describes.

    Keys are the field names of ``ClusterSpec`` and its parts. ``base: hospital`` starts from the
    site with this name. Given ``guests``, ``volumes``, ``users`` and ``more_storages`` are added to
    it, other keys replace it. A cluster without users gets the default token.

    Raises:
        SpecError: a key is unknown, or a value has the wrong type.
    """
    raw = yaml.safe_load(text)
    if raw is None:
        raw = {}
    if not isinstance(raw, dict):
        raise SpecError("the description of a cluster must be a mapping")
    return from_mapping(raw)


_PARTS: Mapping[str, type[Any]] = {
    "nodes": NodeSpec,
    "storages": StorageSpec,
    "volumes": VolumeSpec,
    "guests": GuestSpec,
    "users": UserSpec,
    "acl": AclSpec,
    "mirror": MirrorFileSpec,
}
_ADDED = {"guests", "volumes", "users"}


def from_mapping(raw: Mapping[str, Any]) -> ClusterSpec:
    """Return the cluster that mappings and lists describe. See ``load``."""
    values = dict(raw)
    base = values.pop("base", None)
    more_storages = values.pop("more_storages", ())
    start = ClusterSpec(users=(root(),)) if base is None else site(str(base))
    given: dict[str, Any] = {name: getattr(start, name) for name in _names(ClusterSpec)}
    for key, value in values.items():
        if key in _PARTS:
            items = tuple(_build(_PARTS[key], item, key) for item in value)
            given[key] = (*given[key], *items) if key in _ADDED else items
        elif key == "timing":
            given[key] = _build(Timing, value, key)
        elif key == "backup_jobs":
            given[key] = _backup_jobs(value)
        elif key in given:
            given[key] = value
        else:
            raise SpecError(f"'{key}' is not a key of a cluster. Valid keys: {sorted(given)}")
    added = (_build(StorageSpec, item, "more_storages") for item in more_storages)
    given["storages"] = (*given["storages"], *added)
    return ClusterSpec(**given)


def _backup_jobs(value: Any) -> dict[str, dict[str, str]]:
    if not isinstance(value, dict):
        raise SpecError("backup_jobs: write a mapping from the id of each job to its options")
    jobs = {}
    for job_id, job in value.items():
        if not isinstance(job, dict) or "schedule" not in job:
            raise SpecError(f'backup_jobs: {job_id} needs a schedule, such as schedule: "21:00"')
        jobs[str(job_id)] = {key: _text(option) for key, option in job.items()}
    return jobs


def _build[T](kind: type[T], value: Any, where: str) -> T:
    if not isinstance(value, dict):
        raise SpecError(f"{where}: {value!r} is not a mapping")
    unknown = set(value) - set(_names(kind))
    if unknown:
        raise SpecError(f"{where}: unknown keys {sorted(unknown)}. Valid keys: {_names(kind)}")
    for name in (one.name for one in fields(cast("Any", kind)) if one.type is float):
        number = value.get(name, 0)
        if not (isinstance(number, int | float) and number >= 0):
            raise SpecError(f"{where}: {name} must be a number such as 0.5, not {number!r}")
    plain = dict(value)
    if isinstance(plain.get("config"), dict):
        plain["config"] = {key: _text(item) for key, item in plain["config"].items()}
    try:
        return kind(**plain)
    except TypeError as error:
        raise SpecError(f"{where}: {error}") from error


def _names(kind: type[Any]) -> list[str]:
    return [item.name for item in fields(kind)]


def _text(value: object) -> str:
    return str(int(value)) if isinstance(value, bool) else str(value)
