"""Name the tasks of PVE in messages. The GUI does not show types such as ``vzdump``."""

from typing import Final

WAIT_FOR_TASK: Final = "qlop continues by itself when the task has finished."
RESTORES: Final = frozenset({"qmrestore", "vzrestore"})

_OF_GUESTS: Final = {
    "clone": "a clone",
    "config": "a change of the settings",
    "create": "a creation",
    "delsnapshot": "the deletion of a snapshot",
    "destroy": "a deletion",
    "migrate": "a migration",
    "reboot": "a reboot",
    "reset": "a reset",
    "restore": "a restore",
    "rollback": "a rollback",
    "shutdown": "a shutdown",
    "snapshot": "a snapshot",
}
_TYPES: Final = {
    **{prefix + verb: text for verb, text in _OF_GUESTS.items() for prefix in ("qm", "vz", "ha")},
    "qmigrate": "a migration",
    "qmmove": "the move of a disk",
    "move_volume": "the move of a volume",
    "resize": "the growth of a disk",
    "vzdump": "a backup",
    "migrateall": "a bulk migration",
    "startall": "a bulk start",
    "stopall": "a bulk shutdown",
    "suspendall": "a bulk suspension",
    "bulk-migrate": "a bulk migration",
    "bulk-start": "a bulk start",
    "bulk-shutdown": "a bulk shutdown",
    "bulk-suspend": "a bulk suspension",
}


def task_text(verb: str) -> str:
    """Return the type of a task in words: ``a backup``. Work of qlop is in words already."""
    return _TYPES.get(verb, verb if " " in verb else f"the task {verb}")
