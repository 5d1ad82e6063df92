"""Give the remedy for a new backup that PVE or a Proxmox Backup Server refuses."""

LIMIT = "There is a max backup limit"
"""PVE's error for a backup that may delete none, if the retention allows no further one."""


def keeping_all(storage: str) -> str:
    """Return how to end the retention of a storage. It also overrides ``/etc/vzdump.conf``."""
    return (
        f"To keep all backups, run on a node: `pvesm set {storage} --prune-backups keep-all=1`."
        " Before that, give other jobs on this storage their own retention, if they have none."
    )


def remedy(error: str, storage: str, other: str) -> str:
    """Return what a person can do about an error, or ``other`` if qlop does not know it."""
    if LIMIT in error:
        return keeping_all(storage)
    if "backup owner check failed" in error:
        return (
            "The backups of this VMID belong to another user of the backup server, so PVE can"
            " neither see them nor add one. If they are of this guest, use Change Owner in the"
            f" content of the datastore there. Otherwise give storage {storage} its own namespace."
        )
    if "missing permissions 'Datastore.Backup'" in error:
        return (
            f"The user of storage {storage} may not make backups. Give it the role DatastoreBackup"
            " on the backup server, or write another storage in backup.storage."
        )
    if "maintenance mode" in error:
        return (
            f"The datastore of storage {storage} accepts no backups. End the maintenance mode in"
            " its options on the backup server."
        )
    if "inserting chunk on store" in error and "No space left" in error:
        return (
            f"The datastore of storage {storage} is full. Enlarge it, or run a garbage collection"
            " on the backup server. Deleted backups keep their space until then."
        )
    return other
