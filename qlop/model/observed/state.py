"""Describe the observed state of the cluster, including what could not be read."""

from collections.abc import Iterable, Mapping
from dataclasses import field, replace
from datetime import datetime, timedelta

from qlop.model.archives.archives import (
    Archive,
    Archives,
    DisabledStorage,
    PruneRequest,
    Verification,
)
from qlop.model.archives.backup_job import DefaultsByPlace
from qlop.model.archives.storage_servers import StorageServers
from qlop.model.cluster.cluster_object import ObservedObjects
from qlop.model.evidence import ReadTimes
from qlop.model.features.balancer import ObservedBalancer
from qlop.model.features.files import ObservedFile
from qlop.model.features.firewall import FirewallReading, ServiceFirewall
from qlop.model.features.images import ObservedImages
from qlop.model.features.risks import HiddenBackups
from qlop.model.features.templates import BootReport
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import Disk, FileLocation, GuestKind, Nic, OptionValue, Power
from qlop.model.guest.guest_run import GuestRuns, GuestSystem
from qlop.model.guest.health import Health
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.ids import NodeName, PoolId, ServiceName, StorageId, Upid, VmId
from qlop.model.observed.account import TokenRights
from qlop.model.observed.ceph_health import CephHealth
from qlop.model.observed.guest_permissions import GuestPermissions
from qlop.model.observed.ha_services import CephRisks, HaServices, Votes
from qlop.model.observed.migration import MigrationCheck, NodeLimits
from qlop.model.observed.mount_table import MountTable
from qlop.model.observed.move_facts import MoveFacts, StorageOption
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.node_offers import Mappings, NodeOffers, Site
from qlop.model.observed.replication import ReplicationJobs
from qlop.model.observed.thin_pool import ThinPool
from qlop.model.observed.usage import Usage
from qlop.model.observed.vmid_uses import StoredVolume, VmidUses, VolumePlace
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.subject import SubjectKind
from qlop.model.value_class import value_class


@value_class
class GuestConfig:
    """The configuration of a guest in canonical form, with pending changes included.

    ``options`` has all options except disks, NICs and ``digest``. ``pending`` are the options with
    another value in the running guest. ``unused`` are detached volumes (``unused0`` → volume).
    ``hardware_id`` is the *actual* one, in the form of ``OwnerMark.hardware_id``. The one in
    ``mark`` may differ.
    """

    digest: str
    options: Mapping[str, OptionValue]
    disks: Mapping[str, Disk]
    nics: Mapping[str, Nic]
    unused: Mapping[str, str]
    pending: frozenset[str]
    mark: OwnerMark | None
    hardware_id: str
    running_nics: Mapping[str, Nic] = field(default_factory=dict)
    """The current NICs of the running guest, for those with a pending change."""
    running_options: Mapping[str, OptionValue] = field(default_factory=dict)
    """The same for ``hotplug.SIZE_OPTIONS`` and ``ipconfigN``."""
    pending_new: frozenset[str] = frozenset()
    """The pending options and devices that the running guest does not have at all."""
    pending_variables: tuple[str, ...] = ()
    """The names of the variables with a pending change by hand. ``options`` has only qlop's."""
    running: GuestConfig | None = field(default=None, repr=False)
    """Only the pending options, with the values that are still in effect. Predictions have None."""

    @property
    def in_effect(self) -> Mapping[str, OptionValue]:
        """Return the options of the running guest, as far as they are known."""
        kept = {key: value for key, value in self.options.items() if key not in self.pending}
        return {**kept, **self.running_options}

    @property
    def attached(self) -> Mapping[str, Disk]:
        """Return the disks as they are in effect, also those whose addition or detach is pending."""
        return {**self.disks, **self.running.disks} if self.running is not None else self.disks

    def reverted_by(self, options: Mapping[str, OptionValue]) -> set[str]:
        """Return the pending options that get their running value again.

        PVE then removes the pending change (``cleanup_pending``, PVE/AbstractConfig.pm).
        """
        return {key for key, value in self.running_options.items() if options.get(key) == value}

    @property
    def volumes(self) -> tuple[str, ...]:
        """Return the volumes of all drives, and the detached ones."""
        return (*(disk.volume for disk in self.disks.values()), *self.unused.values())

    @property
    def disk_volumes(self) -> tuple[str, ...]:
        """Return the volumes with the data of the guest: no CDs, and no cloud-init drive."""
        disks = (*self.disks.values(), *self.attached.values())
        stored = (one for one in disks if one.storage and not one.is_cdrom)
        return tuple(sorted({one.volume for one in stored if not is_cloud_init_drive(one)}))

    @property
    def has_agent(self) -> bool:
        """Return whether the guest agent is enabled. Containers have none."""
        return _is_enabled(self.options.get("agent", ""))

    @property
    def runs_with_agent(self) -> bool:
        """Return whether PVE can ask the agent now. A change of this option waits for a start."""
        if "agent" not in self.pending or self.running is None:
            return self.has_agent
        return _is_enabled(self.running.options.get("agent", ""))


def _is_enabled(agent: OptionValue) -> bool:
    return (agent if isinstance(agent, str) else agent.get("enabled")) == "1"


@value_class
class ObservedSnapshot:
    """A snapshot of a guest. ``ours``: qlop created it.

    ``stage`` is PVE's ``snapstate``: empty for a complete snapshot, ``prepare`` or ``delete``
    for an interrupted one.
    """

    name: str
    taken_at: datetime | None
    ours: bool
    with_memory: bool
    stage: str = ""
    order: str = field(default="", repr=False)
    """The order that its description names. Such a timed snapshot is never ``ours``."""


@value_class
class ObservedGuest:
    """A guest in the cluster.

    ``power`` is ``UNKNOWN`` if the node is offline. ``memory_bytes`` is the maximum, 0 if unknown.
    ``lock`` and ``ha_state`` are empty if not set.
    """

    vmid: VmId
    kind: GuestKind
    node: NodeName
    name: str
    power: Power
    template: bool
    lock: str
    tags: str
    pool: PoolId | None
    ha_state: str
    memory_bytes: int
    config: Reading[GuestConfig]
    snapshots: Reading[tuple[ObservedSnapshot, ...]]
    is_incoming: bool = False
    """The process of the VM waits for the data of a live migration."""
    pause: str = field(default="", compare=False)
    """QEMU's word for the state of a paused VM, such as ``suspended`` for its own sleep."""

    @property
    def is_ha_managed(self) -> bool:
        """Return whether PVE HA controls its power and placement."""
        return self.ha_state not in {"", "ignored"}


GUEST_TASKS_MAX = 50
"""How many tasks of a guest qlop reads on each node."""


@value_class
class ObservedTask:
    """A task in a task list of PVE. ``exit_status`` is empty while the task runs."""

    upid: Upid
    node: NodeName
    verb: str
    """The type of the task in PVE (``qmclone``, ``vzdump``)."""
    vmid: VmId | None
    user: str
    started_at: datetime
    exit_status: str = ""
    ended_at: datetime | None = None
    """None if the task is still running, or PVE does not show the time."""


@value_class
class LoggedEdit:
    """A line of the cluster log about the options of a VM. It has no values: they may be secret."""

    vmid: VmId
    keys: frozenset[str]
    user: str
    at: datetime


@value_class
class ObservedBackup:
    """A backup of a guest on ``storage``, as seen from ``node``.

    ``taken_at`` is the start of the backup, by the clock of the node that made it.
    """

    volume: str
    storage: StorageId
    node: NodeName
    kind: GuestKind
    taken_at: datetime
    verification: Verification
    notes: str = field(default="", compare=False)
    """The first line of its notes."""
    is_protected: bool = field(default=False, compare=False)
    key: str = field(default="", compare=False)
    """The fingerprint of its encryption key, empty if it is not encrypted."""


@value_class
class BackupContent:
    """The configuration of the guest in a backup, and where the backup can be read.

    ``node`` is the only node that has the backup, None if all nodes with its storage have it.
    """

    kind: GuestKind
    config: GuestConfig
    node: NodeName | None = None
    data_bytes: int = 0
    """The disks in the backup have at least this much data. 0 if unknown."""

    @property
    def left_out(self) -> tuple[str, ...]:
        """Return the slots of the disks whose data is not in the backup.

        For a VM, these are disks with ``backup=0``; they are missing after a restore. For a
        container, these are mount points without ``backup=1``; they are empty after a restore.
        """
        return tuple(
            slot
            for slot, disk in sorted(self.config.disks.items())
            if disk.storage is not None and not disk.is_cdrom and not self._has(slot)
        )

    def _has(self, slot: str) -> bool:
        flag = self.config.disks[slot].properties.get("backup")
        if self.kind is GuestKind.VM:
            return flag != "0"
        return slot == "rootfs" or flag == "1"


def name_in(options: Mapping[str, OptionValue]) -> str:
    """Return the name of a VM or container in its options, empty if it has none."""
    name = options.get("name") or options.get("hostname")
    return name if isinstance(name, str) else ""


@value_class
class BackupSearch:
    """The configurations in those backups of ``VmidUses`` that may be of lost guests."""

    read: tuple[tuple[StoredVolume, Known[GuestConfig] | Unknown], ...] = ()
    is_finished: bool = True
    """False while some backups have not been tried."""


@value_class
class Observed:
    """The state of the cluster at the time ``taken_at``.

    ``complete`` is true only if the list of guests came from a node with quorum. Only then does a
    VMID that is missing in ``guests`` not exist. ``gaps`` lists for people what could not be read.
    ``health`` has only the guests that were checked. ``backups`` has only the guests whose backups
    were read.
    """

    taken_at: datetime
    quorate: Reading[bool]
    complete: bool
    nodes: Mapping[NodeName, ObservedNode]
    guests: Mapping[VmId, ObservedGuest]
    storages: Mapping[tuple[StorageId, NodeName], ObservedStorage]
    tasks: tuple[ObservedTask, ...] = ()
    gaps: tuple[str, ...] = field(default=())
    health: Mapping[VmId, Health] = field(default_factory=dict)
    """The health by the checks that decide about starts, healing and rollbacks."""
    reported_health: Mapping[VmId, Health] = field(default_factory=dict, repr=False)
    """The health by all checks, where it differs. Read it with ``whole_health``."""
    unchecked_databases: Mapping[VmId, tuple[int, ...]] = field(default_factory=dict, repr=False)
    """The ports on which ``qlop discover`` had to leave a database unchecked."""
    listed_checks: Mapping[VmId, ChecksEntry] = field(default_factory=dict, repr=False)
    """The entry of each unmanaged guest that is in the file of checks."""
    silent_s: Mapping[VmId, int] = field(default_factory=dict)
    """For how many seconds a running guest has written nothing to its disks and sent nothing over
    the network. Guests without data about this are missing."""
    backups: Mapping[VmId, Reading[tuple[ObservedBackup, ...]]] = field(default_factory=dict)
    usage: Usage = field(default_factory=Usage, compare=False, repr=False)
    """For people and metrics. The planner uses it only to judge a lower limit or a new address."""
    node_zones: Mapping[NodeName, str] | None = None
    """The time zones of the nodes that have answered. None if not read."""
    skipped: int = 0
    """Number of unreadable entries in PVE's lists."""
    guest_tasks: Mapping[VmId, Reading[tuple[ObservedTask, ...]]] = field(default_factory=dict)
    """Tasks of vanished guests, if they were read. They are from the task lists of the nodes,
    which go back further than ``tasks``."""
    answering: Mapping[VmId, bool] = field(default_factory=dict)
    """Whether the systems of some guests answer. A guest that could not be asked is left out."""
    firewall_checksums: Mapping[VmId, str] = field(default_factory=dict)
    """The checksums of the firewalls of guests whose change is watched."""
    off_since: Mapping[VmId, datetime | None] = field(default_factory=dict)
    """Since when stopped guests are off by PVE's statistics, None if these do not show it."""
    vmid_uses: VmidUses | None = None
    """None if not read. Then no VMID is known to be free."""
    past_tasks: tuple[ObservedTask, ...] | None = None
    """All tasks of qlop's user that the nodes still have in their lists. None if not read."""
    has_tasks: bool = True
    """False if ``tasks`` is empty because the list could not be read."""
    edits: tuple[LoggedEdit, ...] = field(default=(), repr=False, compare=False)
    logged_at: Mapping[NodeName, datetime] = field(default_factory=dict, compare=False)
    """The newest line of each node in the cluster log. Unlike its tasks, it outlasts the node."""
    past_tasks_error: str = ""
    backup_search: BackupSearch | None = None
    """None if not read. ``rules.ownership.catalogue`` decides whose these backups are."""
    backup_gaps: Mapping[VmId, tuple[str, ...]] = field(default_factory=dict)
    """Why a list in ``backups`` may be incomplete: the storages that did not answer."""
    site: Site | None = None
    """Bridges, files and pools. None if not read."""
    sought_files: frozenset[str] | None = None
    """The files that were looked for. ``site`` may lack others. None: it has all files."""
    backup_contents: Mapping[str, Reading[BackupContent]] = field(default_factory=dict)
    """The guests in backups, by volume id, for the backups that were read."""
    firewalls: Mapping[ServiceName, FirewallReading] = field(default_factory=dict)
    objects: Mapping[SubjectKind, ObservedObjects] = field(default_factory=dict)
    """Objects of the cluster, for the kinds that were read. Backup jobs are always read."""
    guest_systems: Mapping[VmId, Reading[GuestSystem]] = field(default_factory=dict)
    guest_runs: Mapping[VmId, Reading[GuestRuns]] = field(default_factory=dict)
    """The last runs in the guests that a plan has asked for."""
    mounts: Mapping[VmId, Reading[MountTable]] = field(default_factory=dict)
    """What is mounted in the VMs that a plan has asked for."""
    boots: Mapping[VmId, Reading[BootReport]] = field(default_factory=dict)
    """The reports from the VMs of templates that a plan has asked for."""
    images: ObservedImages | None = None
    """None if not read."""
    guest_files: Mapping[FileLocation, Reading[ObservedFile]] = field(default_factory=dict)
    """The files in guests that were read."""
    migrations: Mapping[VmId, Reading[MigrationCheck]] = field(default_factory=dict)
    """The preconditions of migrations, for the guests that were asked for."""
    move_facts: Mapping[VmId, MoveFacts] = field(default_factory=dict, repr=False)
    """What limits the moves of disks, for the VMs that were asked for."""
    storage_options: Mapping[StorageId, frozenset[StorageOption]] = field(
        default_factory=dict, repr=False
    )
    """The enabled settings of each storage. Missing entries are unknown."""
    load_balancers: Mapping[VmId, Reading[ObservedBalancer]] = field(default_factory=dict)
    """HAProxy in the guests that were asked for. ``Absent``: it does not run."""
    node_limits: NodeLimits = field(default_factory=NodeLimits)
    past_by_node: Mapping[NodeName, tuple[ObservedTask, ...]] = field(default_factory=dict)
    """The old tasks of qlop on each node that has answered, also if ``past_tasks`` is incomplete."""
    node_limits_error: str = ""
    """Why the last read of the HA rules has failed. ``node_limits`` may then be outdated."""
    has_balancer: Reading[bool] | None = None
    """Whether the balancer of PVE HA is enabled. None if not read."""
    archives: Archives | None = None
    """The backups of all guests. None if not read."""
    hidden_backups: HiddenBackups | None = None
    """What ``archives`` lacks because of the token's privileges. None if not read."""
    reused_vmids: Known[Mapping[VmId, datetime]] | Unknown | None = None
    """When the earlier guest with each such VMID was deleted. None if not read."""
    own_rights: TokenRights | None = None
    """The privileges of the token, up to ten minutes old. Unlike ``token_rights``, always read."""
    pruned: Mapping[PruneRequest, Reading[tuple[str, ...]]] = field(default_factory=dict)
    """The backups that PVE would delete, for each question that was asked."""
    replication: Known[ReplicationJobs] | Unknown | None = None
    """The replication jobs of all guests. None if not read."""
    votes: Known[Votes] | Unknown | None = None
    ha_services: Known[HaServices] | Unknown | None = None
    """Both are None if not read."""
    offers: NodeOffers = field(default_factory=NodeOffers, repr=False)
    token_rights: TokenRights | None = None
    """None if not read, or unreadable."""
    permissions: Known[GuestPermissions] | Unknown | None = None
    """None if not read."""
    mappings: Mappings = field(default_factory=dict)
    """The resource mappings, for the kinds that were read."""
    read_at: ReadTimes = field(default_factory=dict, compare=False)
    configs_at: Mapping[VmId, datetime] = field(default_factory=dict, compare=False, repr=False)
    """When the facts were read. Only the status uses these times."""
    ceph: Known[CephRisks] | Unknown | None = None
    """None if not read."""
    ceph_health: Known[CephHealth] | Unknown | None = field(default=None, compare=False)
    """None if not read, or if the nodes have no Ceph. Only the status uses it."""
    guest_volumes: Mapping[VmId, frozenset[StoredVolume]] = field(default_factory=dict, repr=False)
    """The disk images with the VMIDs that were asked for, on the storages that have answered."""
    target_volumes: Mapping[VolumePlace, Known[tuple[StoredVolume, ...]] | Unknown] = field(
        default_factory=dict
    )
    """What the targets of migrations have already, for the places that were asked for."""
    thin_pools: Mapping[NodeName, Known[Mapping[StorageId, ThinPool]] | Unknown] = field(
        default_factory=dict
    )
    """The pools of the LVM-thin storages, on the nodes on which disks may be rolled back."""
    is_sparse: Mapping[StorageId, bool] = field(default_factory=dict)
    """Whether each ZFS storage has thin provisioning. Missing entries are unknown."""
    zfs_pools: Mapping[StorageId, str] = field(default_factory=dict, compare=False)
    """The pool of each storage on local ZFS. Only the status uses it."""
    listed_backups: Archives | None = field(default=None, compare=False, repr=False)
    """The last lists that were read, also if no plan needs ``archives``. Only the status uses them."""
    job_defaults: DefaultsByPlace = field(default_factory=dict)
    """What backup jobs get from their storages and nodes. ``job_coverage`` applies it."""
    deleted_damage: Mapping[VmId, tuple[Archive, ...]] = field(default_factory=dict)
    """Failed backups that are unread now, or were deleted before a later one passed. Only the status has them."""
    opened_backups: Mapping[str, Reading[BackupContent]] | None = field(
        default=None, compare=False
    )
    """The guests in the newest of ``listed_backups``, for the status. None if none are opened."""
    disabled_storages: Known[Mapping[StorageId, DisabledStorage]] | Unknown | None = None
    """The storages for backups that ``storages`` lacks. None if no backups were read."""
    storage_servers: StorageServers = field(default_factory=StorageServers, compare=False)
    """Only the status uses them."""

    def whole_health(self, vmid: VmId) -> Health | None:
        """Return the health by all checks. ``works.result_of`` says what it means."""
        return self.reported_health.get(vmid) or self.health.get(vmid)

    def fails_all_checks(self, vmid: VmId) -> bool:
        """Return whether a guest is down. One check that only reports may fail while users work."""
        health = self.whole_health(vmid)
        return health is not None and bool(health.failed) and not health.passing

    @property
    def disabled(self) -> Mapping[StorageId, DisabledStorage]:
        """Return the storages for backups that are known to be disabled."""
        return self.disabled_storages.value if isinstance(self.disabled_storages, Known) else {}

    def is_off_between_runs(self, storage: StorageId, since: datetime, ahead: timedelta) -> bool:
        """Return whether a disabled storage may have got its backups after ``since``.

        qlop can't know for how long it was disabled before qlop's start. A failed job shows that.
        """
        off, refusal = self.disabled.get(storage), f"storage '{storage}' is disabled"
        return (
            off is not None
            and off.since + ahead > since
            and not any(
                task.verb == "vzdump" and task.started_at > since and refusal in task.exit_status
                for task in self.tasks
            )
        )

    def deleted_at(self, vmid: VmId) -> datetime | None:
        """Return when an earlier guest with this VMID was deleted, None if none is known."""
        return self.reused_vmids.value.get(vmid) if isinstance(self.reused_vmids, Known) else None

    def with_offers(self) -> Observed:
        """Return the observation with ``offers`` in place of the answers for a plan."""
        return replace(
            self,
            site=self.offers.site,
            sought_files=self.offers.sought_files,
            mappings=self.offers.mappings,
            token_rights=self.offers.token_rights,
        )

    def firewall_of(self, service: ServiceName) -> ServiceFirewall | None:
        """Return the firewall of a service, None if it is unknown."""
        reading = self.firewalls.get(service)
        return reading.found.value if reading and isinstance(reading.found, Known) else None

    @property
    def ha_ignores_guests(self) -> bool:
        """Return whether PVE HA is known to leave starts and stops to PVE (PVE/HA/Config.pm)."""
        return isinstance(self.ha_services, Known) and self.ha_services.value.ignores_guests

    def may_ask_agent(self, vmid: VmId) -> bool:
        """Return whether the token is not known to lack the privilege for the agent of a VM."""
        rights = self.own_rights
        privileges = ("VM.GuestAgent.Audit", "VM.GuestAgent.Unrestricted", "VM.Monitor")
        return rights is None or not all(rights.lacks(name, f"/vms/{vmid}") for name in privileges)

    def hides_variables(self, guest: ObservedGuest) -> bool:
        """Return whether PVE may have left ``env`` out. It does so silently from pve-container 6.1.16."""
        was_read = guest.vmid in self.configs_at  # A predicted guest has no hidden options.
        if guest.kind is GuestKind.VM or not was_read or self.own_rights is None:
            return False
        return self.own_rights.lacks("VM.Config.Options", f"/vms/{guest.vmid}", since=(9, 2, 22))

    def is_online(self, name: NodeName) -> bool:
        """Return whether a node exists and is online."""
        node = self.nodes.get(name)
        return node is not None and node.online

    def waits_for_cut_migration(self, guest: ObservedGuest) -> bool:
        """Return whether the process of a VM waits for a migration that no longer runs."""
        return (
            guest.is_incoming
            and self.has_tasks
            and not any(
                task.vmid == guest.vmid
                and task.verb in {"qmigrate", "qmtunnel"}  # The second is from another cluster.
                and not task.exit_status
                for task in self.tasks
            )
        )

    def is_shared(self, storage: StorageId) -> bool:
        """Return whether all nodes see the same volumes on a storage."""
        found = (self.storages.get((storage, node)) for node in self.nodes)
        return any(one is not None and one.shared for one in found)

    def local_disks_of(self, config: GuestConfig) -> tuple[str, ...]:
        """Return the volumes with data that only the node of a guest sees."""
        disks = config.attached.values()
        marked = {disk.volume for disk in disks if disk.properties.get("shared") == "1"}
        return self.local_among(volume for volume in config.disk_volumes if volume not in marked)

    def local_among(self, volumes: Iterable[str]) -> tuple[str, ...]:
        """Return the volumes that only one node sees."""
        return tuple(
            one for one in volumes if not self.is_shared(StorageId(one.partition(":")[0]))
        )

    def plugin_of(self, storage: StorageId, node: NodeName) -> str:
        """Return the type of a storage, empty if the node does not have it."""
        found = self.storages.get((storage, node))
        return found.plugin if found is not None else ""

    def unlisted_content(self, storage: StorageId, node: NodeName, owner: int) -> str:
        """Return the content type that a storage lacks to list the disks of a VMID, else empty.

        The type follows from the VMID alone (``list_volumes``, PVE/Storage/Plugin.pm).
        """
        guest, store = self.guests.get(VmId(owner)), self.storages.get((storage, node))
        content = "rootdir" if guest and guest.kind is GuestKind.CONTAINER else "images"
        return content if store and store.active and content not in store.listed_content else ""
