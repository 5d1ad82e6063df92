"""Answer the questions of AI assistants (``qlop mcp``), without the notes of guests.

Many people can write notes. They may contain passwords, or instructions for the assistant.
"""

import re
from collections.abc import Awaitable, Callable

from aiohttp import web

from qlop.daemon.web import explain_query, health, hidden_notes, history_query, journal_threads
from qlop.daemon.web.authorization import Caller, Refusal, Right
from qlop.model.plan.plan import Plan
from qlop.model.status.view import Control, View
from qlop.model.text import subject_names
from qlop.model.text.line import Line, line, plain, printable
from qlop.reporting.render import explain, explanation, history, history_folding, plan
from qlop.reporting.render.status import status

ENTRIES_MAX = 50
LENGTH_MAX = 40_000
"""An answer must fit into the memory of an assistant."""

_HIDDEN = "(hidden)"
_LONG_WORD = re.compile(r"\S{128,}")
"""No name is so long. But the owner mark is in the notes, and its names can be edited."""


def route(
    control: Control, find_caller: Callable[[web.Request], Awaitable[Caller | Refusal]]
) -> web.RouteDef:
    """Return the route for assistants. It refuses callers who could change something."""

    async def handle(request: web.Request) -> web.Response:
        caller = await find_caller(request)
        if not isinstance(caller, Caller) or caller.right is not Right.READ:
            raise web.HTTPForbidden(
                text="An assistant needs a token that can only read: `qlop token assistant`"
            )
        question, name = request.match_info["question"], request.query.get("name", "")
        view = control.view()
        return web.Response(text=await journal_threads.run(lambda: answer(view, question, name)))

    return web.get(f"/assistant/{{question:{'|'.join(_QUESTIONS)}}}", handle)


def answer(view: View, question: str, name: str) -> str:
    """Return an answer as text. It begins with a warning if the daemon does not work.

    Raises:
        HTTPException: if the name is unknown, or the daemon has no data yet.
    """
    view = hidden_notes.without_notes(view)
    named = view.named(name) if name else None
    lines = subject_names.note_lines(named) + _QUESTIONS[question](
        view, named.name if named else ""
    )
    if problem := health.why_not_ready(view):
        lines.insert(0, line(f"Warning: qlop is not ready, so this may be outdated: {problem}"))
    text = _LONG_WORD.sub(_HIDDEN, view.local(plain(lines)))
    if len(text) <= LENGTH_MAX:
        return text
    half = LENGTH_MAX // 2
    head, tail = text[:half].rpartition("\n")[0], text[-half:].partition("\n")[2]
    return f"{head}\n(Lines are left out here. They may have problems. Ask for one guest.)\n{tail}"


def _status(view: View, _: str) -> list[Line]:
    if view.status is None:
        raise _no_data(view)
    limit = health.stale_after(view)
    return status.status_lines(view.status, now=view.now, stale_after=limit, is_whole=True)


def _plan(view: View, _: str) -> list[Line]:
    return plan.lines_with_nights(_shown_plan(view), view.status)


def _explain(view: View, name: str) -> list[Line]:
    if view.inputs is None:
        raise _no_data(view)
    is_watcher = view.status is not None and view.status.only_watches
    shown = explain_query.plan_to_explain(view) if is_watcher else _shown_plan(view)
    lines = []
    records = view.records(explanation.selection_for(name, view.inputs, shown))
    for found in explanation.explanations_of(
        name, inputs=view.inputs, plan=shown, records=records, status=view.status
    ):
        lines += [
            *explain.explanation_lines(hidden_notes.in_explanation(found), now=view.now),
            line(),
        ]
    if not lines:
        hint = subject_names.hint(name, subject_names.known_names(view.inputs, shown))
        raise web.HTTPNotFound(text=printable(f"no guest, service or VMID {name}; {hint}"))
    return lines


def _history(view: View, name: str) -> list[Line]:
    entries = history_folding.folded(history_query.entries(view, name or None))
    if name and not entries:
        return [line(f"The journal has no entries for a guest or service called {name}.")]
    older = len(entries) - ENTRIES_MAX
    note = [line(f"({older} older entries are left out.)")] if older > 0 else []
    return [*note, *history.history_lines(entries[-ENTRIES_MAX:], now=view.now)]


def _shown_plan(view: View) -> Plan:
    if view.plan is None:
        raise _no_data(view)
    return view.plan


def _no_data(view: View) -> web.HTTPException:
    return web.HTTPServiceUnavailable(text=health.why_not_ready(view) or "no plan yet")


_QUESTIONS = {"status": _status, "plan": _plan, "explain": _explain, "history": _history}
