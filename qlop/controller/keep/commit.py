"""Word the commit that keeps the changes of a guest, and foresee what else it would cause."""

from collections.abc import Iterator, Sequence

from qlop.model.action.action import ConfigureGuest
from qlop.model.action.verb_words import infinitive
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.patch import Patch
from qlop.model.guest.guest import GuestKind
from qlop.model.history import by_hand_text
from qlop.model.history.by_hand import HandChange
from qlop.model.messages.text import short
from qlop.model.plan.plan import NOTES, Plan, Planned
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Converged, Hold, held_in

UNKNOWN_AUTHOR = "somebody in PVE"
"""PVE does not log who edits a container."""
_CHANGES_LENGTH_MAX = 100


def edit_of(
    patch: Patch, kind: GuestKind, changes: Sequence[HandChange], kept_by: str
) -> ManifestEdit:
    """Return the commit of a patch. Its author is the last known user."""
    ordered = sorted(changes, key=lambda one: one.at)
    users = [one.by for one in ordered if one.by]
    what = by_hand_text.differences(kind, changes) if patch.is_complete else ""
    lines = [
        f"{by_hand_text.differences(kind, [one])} ({one.by or 'noticed'}, {utc_text(one.at)})"
        for one in (ordered if what else ())
    ]
    ending = f"Kept by {kept_by}." if kept_by else "Kept by qlop, because of changes.byHand: keep."
    return ManifestEdit(
        file=patch.file,
        content=patch.content,
        author=users[-1] if users else kept_by or UNKNOWN_AUTHOR,
        subject=f"{patch.guest}: {short(what, _CHANGES_LENGTH_MAX) or 'settings'}, changed in PVE",
        body="\n".join((*lines, "", ending)).strip(),
    )


def consequences(name: str, before: Plan, after: Plan) -> Iterator[str]:
    """Yield what qlop would do with the commit, and would not do without it."""
    known = {one.id for one in before.actions}
    for planned in after.actions:
        if planned.id not in known and not _is_own_record(planned):
            yield f"{infinitive(planned.id)} {planned.action.subject}"
    earlier = {one.subject: one.verdict for one in before.all_verdicts}
    for one in after.all_verdicts:
        held, old = held_in(one.verdict), earlier.get(one.subject, Converged())
        was = held_in(old)
        if held is None or (was is not None and was.reason is held.reason):
            continue
        if held.reason in _LATER if one.subject == name or was else isinstance(old, Converged):
            yield f"change {one.subject}"


_LATER = frozenset({Hold.WINDOW, Hold.BUDGET, Hold.ROLLOUT, Hold.DEPENDENCY, Hold.FUSE})
"""With these holds, a change needs no approval of its own."""


def _is_own_record(planned: Planned) -> bool:
    """Return whether an action writes only qlop's own lines in the notes."""
    action = planned.action
    return isinstance(action, ConfigureGuest) and {*action.set} == {NOTES} and not planned.changes
