"""Word the commit that keeps the changes of a guest, and foresee what else it would cause."""

from collections.abc import Iterator, Sequence

from qlop.model.action.action import ConfigureGuest
from qlop.model.action.verb_words import infinitive
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.patch import Patch
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import OWN_TAG
from qlop.model.history import by_hand_text
from qlop.model.history.by_hand import HandChange
from qlop.model.messages.text import short
from qlop.model.plan.plan import NOTES, Change, Plan, Planned
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Converged, Hold, held_in
from qlop.rules.reverts.fields import TAGS

UNKNOWN_AUTHOR = "somebody in PVE"
"""PVE does not log who edits a container."""
_CHANGES_LENGTH_MAX = 100


def edit_of(
    patch: Patch, kind: GuestKind, changes: Sequence[HandChange], kept_by: str
) -> ManifestEdit:
    """Return the commit of a patch. Its author is the last known user."""
    kept = [change for change in changes if change.field not in patch.left_out]
    ordered = sorted(kept, key=lambda one: one.at)
    users = [one.by for one in ordered if one.by]
    # Otherwise a part of a change is left out, and its text would claim too much.
    is_exact = patch.left_out.keys() <= {change.field for change in changes}
    what = by_hand_text.differences(kind, kept) if is_exact else ""
    lines = []
    if what:
        for change in ordered:
            difference = by_hand_text.differences(kind, [change])
            lines.append(f"{difference} ({change.by or 'noticed'}, {utc_text(change.at)})")
    what = "; ".join(filter(None, (what, patch.around)))
    lines += (*patch.inheritance, *patch.left_out.values())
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


_LATER = frozenset({Hold.WINDOW, Hold.BUDGET, Hold.TURN, Hold.ROLLOUT, Hold.DEPENDENCY, Hold.FUSE})
"""With these holds, a change needs no approval of its own."""


def _is_own_record(planned: Planned) -> bool:
    """Return whether an action writes only qlop's own lines in the notes, or its own tag."""
    action = planned.action
    if (
        not isinstance(action, ConfigureGuest)
        or action.delete
        or action.set.keys() - {NOTES, TAGS}
    ):
        return False
    return all(map(adds_own_tag, planned.changes))


def adds_own_tag(change: Change) -> bool:
    """Return whether a change only adds the tag of qlop, which comes with a first key ``tags``."""
    old, new = ({*text.lower().split(";")} - {""} for text in (change.old, change.new))
    return change.field == TAGS and new == old | {OWN_TAG}
