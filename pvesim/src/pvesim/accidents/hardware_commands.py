"""Run the commands of ``pvesim do`` that wear out or fill the disks and the memory of a node."""

import math

from pvesim.core.state import Storage
from pvesim.messages import ScriptError


def share_of(percent: str) -> float:
    """Return 0.95 for ``95%`` or ``95``."""
    return float(percent.rstrip("%")) / 100


def metadata(storage: Storage, nodes: list[str], word: str) -> str:
    """Fill or damage the metadata of a thin pool, and return its state.

    Raises:
        ScriptError: the storage is no thin pool.
    """
    if storage.type != "lvmthin":
        raise ScriptError(f"storage '{storage.name}' is not on LVM-thin, so it has no metadata")
    if word == "damage":
        storage.metadata_damaged_on.update(nodes)
        return "damaged"
    used = math.ceil(storage.metadata_bytes * share_of(word))
    storage.metadata_fill_bytes |= dict.fromkeys(nodes, used)
    return f"{word.rstrip('%')} % full"
