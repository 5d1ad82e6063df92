"""Describe the files on the storage for images, and the options of the actions on them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from qlop.model.ids import NodeName, StorageId
from qlop.model.observed.reading import Known, Unknown

NODE, VOLUME, ORIGIN = "node", "volume", "origin"
"""The options of an action on a file. ``ORIGIN`` is for people, and empty for a CD."""

TASKS = frozenset({"download", "imgcopy", "ociregistrypull"})
"""The tasks of PVE that write such files. ``imgcopy`` writes under the final name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedImages:
    """The volume ids of the disk images, ISO files and archives on a storage, by node."""

    storage: StorageId
    read_at: datetime = field(compare=False)
    on_node: Mapping[NodeName, Known[frozenset[str]] | Unknown]
