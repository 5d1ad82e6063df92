"""Define the parts of a simulated cluster: nodes, guests, volumes, tasks.

These are plain values. Changes that others must see (versions, the log, the status daemon) go
through ``engine.World``.
"""

import hashlib
from collections import Counter
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum

from pvesim.core import conffile
from pvesim.core.apt_state import Apt
from pvesim.core.ceph_state import Ceph
from pvesim.core.disk_state import Disk
from pvesim.core.pbs_state import BackupServer
from pvesim.core.sdn_state import AppliedSdn
from pvesim.core.software import NOTHING, Haproxy, Software, UnitState


class Kind(Enum):
    """The two kinds of guests."""

    QEMU = "qemu"
    LXC = "lxc"


@dataclass(frozen=True, slots=True, kw_only=True)
class Saved:
    """The content of one disk in a backup."""

    used_bytes: int
    software: Software = NOTHING


@dataclass(frozen=True, slots=True, kw_only=True)
class FirewallFile:
    """A copy of a guest's firewall file: its rules, and its other sections by name."""

    sections: Mapping[str, Mapping[str, str]]
    rules: Sequence[Mapping[str, str]]


@dataclass(slots=True, kw_only=True)
class Volume:
    """A disk image, an archive or an ISO on a storage.

    ``node`` is empty on shared storages. Sizes are in bytes. ``used_bytes`` is the space it takes
    on a thin storage.
    """

    volid: str
    node: str
    size_bytes: int
    used_bytes: int
    format: str
    content: str
    ctime: int
    vmid: int | None = None
    parent: str | None = None
    is_thick: bool = False
    """Its whole size is reserved. A later change of the storage's ``sparse`` does not end that."""
    snapshot_bytes: int = 0
    """For a thick volume: the space that its snapshots take besides its size."""
    software: Software = NOTHING
    notes: str = ""
    protected: bool = False
    config: str = ""
    """For a backup: the guest's configuration inside the archive."""
    saved: Mapping[str, Saved] = field(default_factory=dict)
    """For a backup: the disks in it, by option."""
    firewall: FirewallFile | None = None
    """For a backup: the guest's firewall file."""
    damaged: bool = False
    """A backup can't be read to the end. A container's volume can't be mounted."""
    unfinished: bool = False
    """For a backup on a Proxmox Backup Server: it is still being written, or was interrupted."""
    helpers: Mapping[str, tuple[float, float]] = field(default_factory=dict)
    """For a backup of a VM: when each node's helper for single files is ready, and was used."""
    data: bytes = b""
    """For a small ISO file or an OCI image: its content."""
    verified_at: int = field(default=0, kw_only=True)
    verification: str = ""
    """For a backup on a Proxmox Backup Server: ``ok`` or ``failed``. Empty: not verified."""
    snapshots: dict[str, Software] = field(default_factory=dict)
    """The software in each snapshot."""
    syncs: frozenset[tuple[str, int]] = frozenset()
    """The snapshots of replication: the job and the time of each."""
    written_until: float = 0.0
    """It has the guest's writes until then. Not current while the guest runs on it."""
    key: str = ""
    """For a backup on a Proxmox Backup Server: the fingerprint of its key. Empty: not encrypted."""

    @property
    def storage(self) -> str:
        """Return the storage of the volume."""
        return self.volid.partition(":")[0]

    @property
    def name(self) -> str:
        """Return the volume's name inside its storage."""
        return self.volid.partition(":")[2]

    @property
    def taken_bytes(self) -> int:
        """Return the space that the volume takes from its storage."""
        return self.size_bytes + self.snapshot_bytes if self.is_thick else self.used_bytes

    @property
    def saved_kind(self) -> Kind:
        """Return the kind of the guest in a backup."""
        is_vm = "-qemu-" in self.name or self.name.startswith("backup/vm/")
        return Kind.QEMU if is_vm else Kind.LXC


@dataclass(frozen=True, slots=True, kw_only=True)
class Work:
    """The time in which a machine has worked. Its disk and network counters grow with this time.

    ``since`` is the start of the work. Each pause moves it to a later time.
    """

    since: float
    still_since: float = float("inf")

    def seconds(self, at: float) -> float:
        """Return the working time until ``at``."""
        return max(0.0, min(at, self.still_since) - self.since)

    def stopped(self, at: float) -> Work:
        """Return the work paused at ``at``, or unchanged if it is paused already."""
        return replace(self, still_since=min(at, self.still_since))

    def resumed(self, at: float) -> Work:
        """Return the work resumed at ``at``."""
        return Work(since=self.since + max(0.0, at - self.still_since))


@dataclass(slots=True, kw_only=True)
class Process:
    """A program that the guest agent has started, and its output."""

    out: bytes
    err: bytes
    status: int
    """The exit status. Signals are negative."""
    until: float


HALTS = frozenset({"io-error", "internal-error"})
"""The states in which QEMU halts a VM: its storage is full, or KVM has failed."""


@dataclass(slots=True, kw_only=True)
class Run:
    """A guest's running process.

    ``booted_at`` is when its operating system starts to answer the agent and ACPI. ``devices`` is
    the configuration that the process was started with, including hot-plugged changes.
    """

    pid: int
    started_at: float
    booted_at: float
    devices: dict[str, str]
    work: Work
    rebooted_at: float | None = None
    """When its operating system last started again in the same process."""
    paused: str = ""
    """Empty while the CPUs run, else PVE's ``qmpstatus``."""
    full_storage: str = ""
    """The storage that had no space for its last write."""
    mirrors: set[str] = field(default_factory=set)
    """The drives that QEMU copies for a move. The job outlives a killed task."""
    machine: str = "pc-i440fx-10.0+pve1"
    has_agent: bool = False
    """Whether an agent started with the operating system."""
    hung: bool = False
    """The kernel hangs: nothing in the guest answers, reads, writes or sends."""
    frozen: bool = False
    shuts_down: bool = False
    off_at: float | None = None
    """When the slow shutdown ends that its system has begun."""
    haproxy: Haproxy | None = None
    agent_busy_until: float = 0.0
    processes: dict[int, Process] = field(default_factory=dict)
    next_pid: int = 124
    units: dict[str, UnitState] = field(default_factory=dict)
    """Services that are not active, by name."""
    connect_errors: Counter[str] = field(default_factory=Counter)
    """The connections to MariaDB that have ended before the login, by the client's address."""
    load: dict[str, float] = field(default_factory=dict)
    """The used share of ``cpu``, ``memory`` and ``disk``, where a command has set it."""
    addresses: Mapping[str, str] | None = None
    """``Software.addresses`` at the boot. They replace those of the configuration."""
    booted_with: dict[str, str] = field(default_factory=dict)
    """``Guest.on_drive`` at the boot. cloud-init does not read its drive again until the next."""
    plugged: dict[str, str] = field(default_factory=dict)
    """Each option as it was when the process created its device."""
    unmounted: set[str] = field(default_factory=set)
    """The folders of ``Software.file_systems`` that lack their disk."""
    older_binds: dict[str, str] = field(default_factory=dict)
    """For such a folder, a bind mount of its disk that has outlived an unmount."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """The last status of a guest that its node's status daemon published."""

    status: str
    name: str
    template: bool
    cpus: float
    maxmem: int
    maxdisk: int
    started_at: float
    work: Work


@dataclass(frozen=True, slots=True, kw_only=True)
class Written:
    """The content of a guest's configuration file."""

    config: Mapping[str, str]
    pending: Mapping[str, str]
    deletes: Mapping[str, bool]
    snapshots: Mapping[str, Mapping[str, str]]


@dataclass(slots=True, kw_only=True)
class Guest:
    """A VM or container: its configuration file and its process."""

    vmid: int
    kind: Kind
    node: str
    config: dict[str, str]
    pending: dict[str, str] = field(default_factory=dict)
    deletes: dict[str, bool] = field(default_factory=dict)
    """Options whose removal is pending, and whether it is forced."""
    snapshots: dict[str, dict[str, str]] = field(default_factory=dict)
    cloudinit: dict[str, str] = field(default_factory=dict)
    """The cloud-init options on the generated drive."""
    version: int = 0
    written: Written | None = None
    run: Run | None = None
    seen: Seen | None = None
    row: bytes | None = None
    """The encoded row of the resource list, while it is current."""
    row_key: tuple[object, ...] = ()
    agent_hung: bool = False
    disks_late_s: float = 0.0
    """At its next boot, the VM finds its data disks after this time."""
    hangs_at_boot: bool = False
    """Its next boot ends before the agent and the services start."""
    is_monitor_busy: bool = False
    """QEMU does not tell its state in time, so PVE lists each process as ``running``."""
    is_backup_stalled: bool = False
    fails_backups: bool = False
    ignores_shutdown: bool = False
    slow_shutdown_s: float = 0.0
    """How long its system needs to shut down. 0: the usual time."""
    restarting: bool = False
    """An API reboot has stopped the process; ``qmeventd`` will start it again."""
    address: str = ""
    """A real address on the loopback network at which the guest answers on ``ports``."""
    ports: tuple[int, ...] = ()
    reports: dict[str, str] = field(default_factory=dict)
    """Addresses that it reports besides its real ones, by interface."""
    floating: str = ""
    """The address of ``reports`` at which the guest answers too, as with keepalived."""
    last_run: tuple[float, float] | None = None
    """When its last process began and ended."""

    @property
    def lock(self) -> str | None:
        """Return the lock mark in the configuration, if any."""
        return self.config.get("lock")

    @property
    def is_template(self) -> bool:
        """Return whether the guest is a template."""
        return self.config.get("template") == "1"

    @property
    def is_running(self) -> bool:
        """Return whether the guest has a process."""
        return self.run is not None

    @property
    def on_drive(self) -> dict[str, str]:
        """Return the configuration with the cloud-init options that the generated drive has."""
        return {key: value for key, value in (self.config | self.cloudinit).items() if value}

    @property
    def conf_path(self) -> str:
        """Return the configuration file's path below ``/etc/pve``, as error texts have it."""
        folder = "qemu-server" if self.kind is Kind.QEMU else "lxc"
        return f"nodes/{self.node}/{folder}/{self.vmid}.conf"

    def text(self) -> str:
        """Return the configuration file."""
        return conffile.render(
            self.config,
            self.pending,
            self.deletes,
            self.snapshots,
            pending_header="PENDING" if self.kind is Kind.QEMU else "pve:pending",
        )

    def drop_unused_in_use(self) -> None:
        """Remove each ``unusedN`` of a VM whose volume is attached again (``write_vm_config``)."""
        unused = {key: value for key, value in self.config.items() if key.startswith("unused")}
        if self.kind is Kind.QEMU and unused:
            options = (*self.config.items(), *self.pending.items())
            used = {value.partition(",")[0] for key, value in options if key not in unused}
            for key in (key for key, volume in unused.items() if volume in used):
                del self.config[key]

    def keep(self) -> None:
        """Record the current configuration as the content of the file."""
        self.written = Written(
            config=dict(self.config),
            pending=dict(self.pending),
            deletes=dict(self.deletes),
            snapshots={name: dict(section) for name, section in self.snapshots.items()},
        )

    def fall_back(self) -> None:
        """Discard changes since the file was last written."""
        if self.written is None:
            return
        self.config, self.pending = dict(self.written.config), dict(self.written.pending)
        self.deletes = dict(self.written.deletes)
        self.snapshots = {name: dict(one) for name, one in self.written.snapshots.items()}

    def digest(self) -> str:
        """Return the SHA-1 of the configuration file, PVE's optimistic lock."""
        return hashlib.sha1(self.text().encode(), usedforsecurity=False).hexdigest()


@dataclass(slots=True, kw_only=True)
class Storage:
    """One entry of ``storage.cfg``."""

    name: str
    type: str
    content: list[str]
    total_bytes: int
    shared: bool = False
    nodes: list[str] = field(default_factory=list)
    """The nodes that have this storage. Empty: all nodes."""
    disabled: bool = False
    options: dict[str, str] = field(default_factory=dict)
    """All other options of the entry: path, thin pool, server."""
    fill_bytes: dict[str, int] = field(default_factory=dict)
    """Space used by data from outside the cluster, by node (empty name on a shared storage)."""
    has_long_history: bool = False
    """Its statistics begin before the simulation, also after its growth has stopped."""
    daily_growth_bytes: int = 0
    """The growth that the history of the storage shows."""
    own_bytes: dict[str, int] = field(default_factory=dict)
    """Space used by the volumes of the cluster, by node."""
    server: BackupServer = field(default_factory=BackupServer)
    may_prune: bool = True
    verifies_new: bool = False
    list_s_per_backup: float = 0.0
    list_s_per_image: float = 0.0
    """PVE runs ``qemu-img info`` for each disk image in the list of a file storage."""
    metadata_bytes: int = 256 * 1024**2
    """The size of the metadata of a thin pool."""
    metadata_fill_bytes: dict[str, int] = field(default_factory=dict)
    """The used metadata on each node on which it was filled."""
    metadata_damaged_on: set[str] = field(default_factory=set)
    """The nodes on which the thin pool is read-only until it is repaired."""
    only_in_snapshots: dict[tuple[str, str], Volume] = field(default_factory=dict)
    """The volumes that a rollback has lost, by their id and node. Their snapshots exist."""

    @property
    def volume_group(self) -> str:
        """Return the volume group of a storage on LVM."""
        return self.options.get("vgname", "pve")

    @property
    def thin_pool(self) -> str:
        """Return the pool of a storage on LVM-thin."""
        return self.options.get("thinpool", "data")

    def takes(self, content: str) -> bool:
        """Return whether it may have some content. PVE 9.3 has a second name for each kind of disk."""
        disks = {"images": "vm-vol", "rootdir": "ct-vol"}
        return content in self.content or disks.get(content) in self.content

    def metadata_used(self, node: str) -> int:
        """Return the used metadata of a thin pool. An idle pool uses about a tenth."""
        return self.metadata_fill_bytes.get(node, self.metadata_bytes // 10)

    @property
    def is_pbs(self) -> bool:
        """Return whether the storage is a Proxmox Backup Server."""
        return self.type == "pbs"

    @property
    def has_files(self) -> bool:
        """Return whether volumes are files in a directory."""
        return self.type in {"dir", "nfs", "cifs", "cephfs", "btrfs"}

    @property
    def has_lvm_chains(self) -> bool:
        """Return whether it is thick LVM with qcow2, where each snapshot is another volume."""
        return self.type == "lvm" and self.options.get("snapshot-as-volume-chain") == "1"


@dataclass(slots=True, kw_only=True)
class JobState:
    """The last run of a backup job on a node, or the time when the node first saw the job."""

    last_run: int
    schedule: str
    enabled: str
    boot_at: float
    """The boot of the node before it last checked the job."""
    upid: str = ""


@dataclass(slots=True, kw_only=True)
class Node:
    """A host of the cluster."""

    name: str
    node_id: int
    cores: int
    memory_bytes: int
    version: str
    ip: str
    boot_at: float
    api_ip: str = ""
    """Where the API listens, if not at ``ip``. Clients connect to the addresses in the status."""
    up: bool = True
    down_at: float = 0.0
    daemon_up: bool = True
    """Whether ``pvedaemon`` runs: without it, protected calls answer 595."""
    proxy_up: bool = True
    """Whether ``pveproxy`` runs: without it the node refuses connections."""
    statd_up: bool = True
    """Whether ``pvestatd`` runs: without it, the node publishes no status."""
    stopped_units: set[str] = field(default_factory=set)
    """The other services that are stopped until the next boot."""
    scheduler_at: float = 0.0
    """When ``pvescheduler`` was last started by hand."""
    shuts_down: bool = False
    next_pid: int = 1000
    bridges: list[str] = field(default_factory=lambda: ["vmbr0"])
    vlan_aware: frozenset[str] = frozenset()
    """The bridges that are VLAN aware."""
    isolated: frozenset[str] = frozenset()
    """The bridges without a connection to other machines."""
    config: dict[str, str] = field(default_factory=dict)
    failing_backup_hook: str = ""
    """The phase in which the hook script of backups fails."""
    vzdump_conf: dict[str, str] = field(default_factory=dict)
    """The options in ``/etc/vzdump.conf``."""
    rootfs_bytes: int = 1_000_000_000_000
    rootfs_share: float = 0.05
    """The used part of the root file system."""
    memory_fill_bytes: int = 0
    """Other programs take memory until the node uses this much, without ZFS's cache."""
    arc_max_bytes: int = 0
    """ZFS's cache takes free memory up to this size."""
    disks: dict[str, Disk] = field(default_factory=lambda: {"sda": Disk()})
    has_kvm: bool = True
    """Whether the processor supports virtualization. Without it only VMs with ``kvm: 0`` start."""
    hotplugs_containers: bool = True
    """Whether devices and mounts can be added to a running container."""
    ceph: Ceph | None = None
    """The Ceph cluster to which the node belongs. None: Ceph is not installed."""
    unapplied: frozenset[str] = frozenset()
    """The bridges that are only in the configuration."""
    unplugged: frozenset[str] = frozenset()
    """The ids of the mapped PCI and USB devices that the node lacks."""
    qemu_major: int = 10
    sdn: AppliedSdn = field(default_factory=AppliedSdn)
    """The virtual networks at the last reload of this node."""
    zfs_errors: dict[str, int] = field(default_factory=dict)
    """The number of damaged blocks in each ZFS pool. They don't change its health."""
    timezone: str = "Etc/UTC"
    clock_ahead_s: int = 0
    """The error of its clock. Only ``GET /nodes/{node}/time`` shows it."""
    zfs_counters: dict[str, dict[str, int]] = field(default_factory=dict)
    """The ``read``, ``write`` and ``cksum`` errors of each pool's disk that ZFS has repaired."""
    zfs_spares: dict[str, str] = field(default_factory=dict)
    """The state of the hot spare of each pool that has one."""
    zfs_scans: dict[str, str] = field(default_factory=dict)
    """The running ``scrub`` or ``resilver`` of each pool."""
    zfs_health: dict[str, str] = field(default_factory=dict)
    """The health of ZFS pools, also of those without a storage. The default is ``ONLINE``."""
    zfs_gone: set[str] = field(default_factory=set)
    """The pools that are not imported, so that ``zpool list`` lacks them."""
    earlier_uptime_s: int = 0
    """The last uptime that it published before this boot. It is listed until the next push."""
    apt: Apt = field(default_factory=Apt)

    @property
    def rootfs_used(self) -> int:
        """Return the used bytes of the root file system."""
        return round(self.rootfs_bytes * self.rootfs_share)

    @property
    def release(self) -> tuple[int, ...]:
        """Return the version as numbers."""
        return tuple(map(int, self.version.split(".")))


Worker = Generator[float]
"""The body of a task. It yields the seconds until its next step."""


@dataclass(slots=True, kw_only=True)
class Task:
    """A worker process with its log."""

    upid: str
    node: str
    pid: int
    pstart: int
    start_at: float
    type: str
    id: str
    user: str
    """With the token's id, as in the UPID."""
    end_at: float | None = None
    exit: str | None = None
    log: list[str] = field(default_factory=list)
    warnings: int = 0
    held: set[str] = field(default_factory=set)
    """Lock files that the worker holds."""
    worker: Worker | None = None
    on_end: list[str] = field(default_factory=list)
    fails_at: float | None = None
    fails_with: str = ""
    spoiled_with: str = ""
    stopped: bool = False

    def say(self, text: str) -> None:
        """Append lines to the log."""
        self.log.extend(text.split("\n"))

    def warn(self, text: str) -> None:
        """Append a warning, which shows in the exit status."""
        self.warnings += 1
        self.log.append(f"WARN: {text}")


@dataclass(slots=True, kw_only=True)
class Replication:
    """A replication job, its state on the guest's node, and the log of its last run."""

    id: str
    options: dict[str, str]
    """``target``, ``source`` and all other options."""
    last_sync: int = 0
    last_try: int = 0
    fail_count: int = 0
    error: str = ""
    duration: float = 0.0
    pid: int = 0
    """The process that syncs the guest now. 0: none."""
    iteration: int = 0
    """The round of the scheduler in which it last ran."""
    fails_with: str = ""
    """The error of each run, until a test mends the job."""
    hangs: bool = False
    has_own_snapshot: bool = True
    """Whether the snapshot of its last run still exists. A rollback removes it."""
    log: list[str] = field(default_factory=list)

    @property
    def vmid(self) -> int:
        """Return the guest's id."""
        return int(self.id.partition("-")[0])

    @property
    def target(self) -> str:
        """Return the node that gets the copies."""
        return self.options["target"]

    @property
    def removal(self) -> str:
        """Return how the job is being removed (``full`` or ``local``). Empty if it is not."""
        return self.options.get("remove_job", "")


@dataclass(frozen=True, slots=True, kw_only=True)
class LogEntry:
    """A line of the cluster log."""

    uid: int
    at: float
    node: str
    pid: int
    user: str
    tag: str
    priority: int
    text: str


@dataclass(slots=True, kw_only=True)
class Pool:
    """A resource pool."""

    poolid: str
    comment: str = ""
    guests: set[int] = field(default_factory=set)
    storages: set[str] = field(default_factory=set)
