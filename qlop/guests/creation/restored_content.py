"""Return which guest is in a backup, to restore it."""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.desired.same_source import respelled
from qlop.model.desired.source_name import source_name, without_version
from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import BackupContent
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold


def content_of(builder: PlanBuilder, volume: str) -> BackupContent | Held:
    """Return the guest in a backup, or why it is unknown."""
    builder.ask(Questions(backup_contents=frozenset({volume})))
    found = builder.source.observed.backup_contents.get(volume)
    if isinstance(found, Known):
        return found.value
    why = getattr(found, "reason", "it has not been read yet")
    return Held(
        reason=Hold.MISSING,
        message=f"The backup {volume} could not be read: {why}.",
        remedy="Check the storage of the backup. Or choose another backup: `qlop restore NAME"
        " --at TIME`.",
    )


def kept_build(want: DesiredGuest, content: BackupContent | Held) -> str:
    """Return the source for the owner mark of a restored guest.

    If the guest in the backup was built from another source than the manifest names, the source
    counts as unknown. Otherwise qlop would replace the restored guest, without its data.
    """
    build = without_version(source_name(want.source))
    mark = content.config.mark if isinstance(content, BackupContent) else None
    old = respelled(mark.build, want.source) if mark is not None else ""
    return old if without_version(old) == build else ""
