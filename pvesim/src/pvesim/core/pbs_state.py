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
