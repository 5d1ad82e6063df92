"""Answer ``qlop explain``, with or without a daemon."""

from qlop.model.status.status import ONLY_WATCHES
from qlop.model.status.view import View
from qlop.render import explain
from qlop.render.explanation import explanations_of, selection_for
from qlop.text import line, subject_names
from qlop.text.route import Answer, NoAnswerError


def no_plan(view: View) -> NoAnswerError:
    """Return the answer of a daemon that has no plan."""
    if view.status is not None and view.status.only_watches:
        return NoAnswerError(404, f"There is no plan. {ONLY_WATCHES}.\n")
    return NoAnswerError(503, "no plan yet")


def explanations(view: View, name: str, *, with_note: bool = True) -> Answer:
    """Return the state of each guest or object that ``name`` means, with the reasons."""
    if view.source is None or view.plan is None:
        raise no_plan(view)
    named = view.named(name)
    name = named.name
    records = view.records(selection_for(name, view.source, view.plan))
    found = explanations_of(
        name, given=view.source, plan=view.plan, records=records, status=view.status
    )
    if not found:
        hint = subject_names.hint(name, subject_names.known_names(view.source, view.plan))
        raise NoAnswerError(404, f"no guest, service or VMID {line.printable(name)}", remedy=hint)
    lines = subject_names.note_lines(named) if with_note else []
    for explanation in found:
        lines += [*explain.explanation_lines(explanation, now=view.now), line.line()]
    return [*map(explain.explanation_document, found)], lines[:-1]
