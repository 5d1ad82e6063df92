"""The state of a Proxmox Backup Server that PVE's storage configuration does not show."""

from dataclasses import dataclass, field


@dataclass(slots=True, kw_only=True)
class BackupServer:
    """The datastore behind a storage of the type ``pbs``."""

    is_down: bool = False
    read_only: bool = False
    """The user of the storage has only the role ``DatastoreReader``."""
    owners: dict[str, str] = field(default_factory=dict)
    """The owners of the groups, such as ``vm/100``, that the user of the storage does not own."""
    key_file: str | None = None
    """The key in ``NAME.enc``, which PVE uses, if a person has copied or deleted this file."""
    syncs_from: str = ""
    """The storage whose backups a sync job pulls. Empty: there is no such job."""
    prune_job: str = ""
    """The retention of the prune job. Empty: there is no such job."""
    verifying: set[str] = field(default_factory=set)
    """The backups that a verification has locked."""
    garbage: list[tuple[float, int]] = field(default_factory=list)
    """The chunks of each deleted backup: when they were last touched, and their bytes."""
    collected_at: float = 0.0
    maintenance: str = ""
    """The maintenance mode of the datastore: ``read-only`` or ``offline``. Empty: it has none."""
    inactive_since: float = 0.0
    """While the storage is inactive: when it was last active."""
    namespace_only: bool = False
    """The user has its rights only on a namespace, so it can't see the size of the datastore."""
    readers: list[str] = field(default_factory=list)
    """The backup that each reader has locked."""
    bad_chunks: set[tuple[str, bytes]] = field(default_factory=set)
    """The damaged chunks. A chunk is the content of a file in the backups of one group."""
    split: set[str] = field(default_factory=set)
    """The names of the containers' backups that have their metadata in an archive of its own."""

    @property
    def is_active(self) -> bool:
        """Return whether PVE can read the status of the datastore."""
        return not self.is_down and self.maintenance != "offline"
