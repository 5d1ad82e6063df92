"""Warn before the disk of the journal is full. Without a record, qlop makes no change."""

from pathlib import Path

from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.units import GIB, MIB, rounded_size

SPACE_MIN = 100 * MIB
SPACE_LOW = GIB
REMEDY = "Free some space on this disk, or make it larger."


def warnings(
    directory: Path, free: int, total: int, *, was_low: bool = False
) -> tuple[Finding, ...]:
    """Return the warning about low space. It ends above its limit, so that it does not come and go."""
    limit = max(SPACE_MIN, min(SPACE_LOW, total // 5))
    if free >= limit * (1.25 if was_low else 1):
        return ()
    detail = (
        f"only {rounded_size(free)} free for the journal in {directory}. If the disk is full, qlop"
        " changes nothing."
    )
    title = "The disk of qlop is almost full"
    return (titled_warning("own-disk-low", title=title, detail=detail, hint=REMEDY),)
