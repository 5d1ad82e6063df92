"""Take the notes of guests out of a view, for callers who may only read.

Notes often contain passwords, or instructions for an AI assistant. The text is removed from the data,
before a route shows it. Plans never show notes: see ``change_text.shown``.
"""

from collections.abc import Iterable
from dataclasses import replace

from qlop.daemon.web.authorization import Caller, Refusal, Right
from qlop.model.history.by_hand import Watched
from qlop.model.history.records import GuestsSeen, JournalRecord
from qlop.model.history.selection import EVERYTHING, Selection
from qlop.model.plan.change_text import HIDDEN_NOTES
from qlop.model.plan.plan import NOTES
from qlop.model.reading import Known
from qlop.model.status.view import View
from qlop.reporting.descriptions import own_lines
from qlop.reporting.render.explanation import Explanation, without_private_values


def may_read(caller: Caller | Refusal) -> bool:
    """Return whether a caller gets notes, and lines of manifests. Each local user reaches the port."""
    if isinstance(caller, Refusal):
        return False
    return caller.right is Right.OPERATE and (bool(caller.name) or caller.uses_socket)


def view_for(caller: Caller | Refusal, view: View) -> View:
    """Return the view that a caller may read."""
    return view if may_read(caller) else without_notes(view)


def without_notes(view: View) -> View:
    """Return the view without notes in the changes by hand. See also ``in_explanation``."""
    plan = view.plan
    status = view.status
    if plan is not None:
        plan = replace(plan, by_hand=_watched(plan.by_hand))
    if status is not None:
        status = replace(status, by_hand=_watched(status.by_hand))

    def records(wanted: Selection = EVERYTHING, /) -> list[JournalRecord]:
        return [*map(_record, view.records(wanted))]

    return replace(view, plan=plan, status=status, records=records, hides_notes=True)


def in_explanation(found: Explanation) -> Explanation:
    """Return an explanation without notes and command lines. No other answer has the options."""
    found = without_private_values(found)
    want = found.want
    have = found.have
    if want is not None and want.options.get(NOTES):
        want = replace(want, options={**want.options, NOTES: HIDDEN_NOTES})
    if have is not None and isinstance(have.config, Known) and NOTES in have.config.value.options:
        config = have.config.value
        options = {**config.options, NOTES: own_lines.of_notes(str(config.options[NOTES]))}
        have = replace(have, config=Known(replace(config, options=options)))
    return replace(found, want=want, have=have)


def _record(record: JournalRecord) -> JournalRecord:
    if isinstance(record, GuestsSeen) and record.watched:
        return replace(record, watched=_watched(record.watched))
    return record


def _watched(guests: Iterable[Watched]) -> tuple[Watched, ...]:
    found = []
    for guest in guests:
        changes = tuple(
            replace(change, before=HIDDEN_NOTES, after=HIDDEN_NOTES)
            if change.field == NOTES
            else change
            for change in guest.changes
        )
        found.append(replace(guest, changes=changes))
    return tuple(found)
