"""Describe the files on the storage for images, and the options of the actions on them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from qlop.model.ids import NodeName, StorageId
from qlop.model.reading import Known, Unknown

NODE, VOLUME, ORIGIN, CHECKSUM = "node", "volume", "origin", "checksum"
"""The options of an action on a file. ``ORIGIN`` is empty for a CD. The last two have no secrets.
They are part of the action's id, so that a corrected manifest does not wait for a backoff."""

TASKS = frozenset({"download", "imgcopy", "ociregistrypull"})
"""The tasks of PVE that write such files. ``imgcopy`` writes under the final name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedImages:
    """The volume ids of the disk images, ISO files and archives on a storage, by node."""

    storage: StorageId
    read_at: datetime = field(compare=False)
    on_node: Mapping[NodeName, Known[frozenset[str]] | Unknown]
    """The ids that the files have in plans."""
    stored: Mapping[tuple[NodeName, str], str] = field(default_factory=dict, repr=False)

    def stored_id(self, node: NodeName, volume: str) -> str:
        """Return the id of a file in PVE, which ends with the format of its bytes."""
        return self.stored.get((node, volume), volume)


def may_write(upid: str, volume: str, *, is_uploaded: bool = True) -> bool:
    """Return whether a task may write a file. Only the id of a download has the file's name."""
    return f":{volume.rpartition('/')[2]}" in upid or (is_uploaded and ":imgcopy:" in upid)
