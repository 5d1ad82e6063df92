"""Show many converged files as one row. A load balancer alone has fifteen files in each guest."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.ids import ObjectId
from qlop.model.plan.verdict import Converged
from qlop.model.status import ObjectStatus

FILES_SHOWN_MAX = 5


def fold_files(objects: Sequence[ObjectStatus]) -> Sequence[ObjectStatus]:
    """Return the objects, with a count instead of converged files without a note."""
    quiet = [item for item in objects if _is_quiet_file(item)]
    if len(quiet) <= FILES_SHOWN_MAX:
        return objects
    note = f"{len(quiet)} files in guests. To list them: qlop status --json"
    count = replace(quiet[0], name=ObjectId("file/…"), verdict=Converged(note=note))
    return [*(item for item in objects if not _is_quiet_file(item)), count]


def _is_quiet_file(item: ObjectStatus) -> bool:
    return item.name.startswith("file/") and item.verdict == Converged()
