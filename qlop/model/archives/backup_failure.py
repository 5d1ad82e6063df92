"""Give the remedy for a new backup that a Proxmox Backup Server has refused."""


def remedy(error: str, storage: str, other: str) -> str:
    """Return what a person can do about an error, or ``other`` if qlop does not know it."""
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
