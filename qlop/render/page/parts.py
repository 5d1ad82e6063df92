"""Shorten the four parts of the status for the page, so that an update is small."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.features.risks.show import node_loss
from qlop.features.risks.show.report import COMMAND_LENGTH_MAX
from qlop.model.features.risks import GuestLoss, Risk
from qlop.model.messages.text import first_names, short
from qlop.model.orders.orders import Accept
from qlop.model.status.outage import CLUSTER
from qlop.model.status.problem import Problem
from qlop.render.page import answers
from qlop.render.page.approvals import approval_rows
from qlop.render.plan import MESSAGE_LENGTH_MAX
from qlop.render.status.briefing.briefing import DONE_FOR, Briefing
from qlop.render.status.briefing.rows import Note, Row
from qlop.render.status.situation import ROWS_MAX, Fields, Situation, first_rows

DONE_PERIODS: Final = {"": DONE_FOR, "3d": timedelta(days=3), "7d": timedelta(days=7)}
"""The choices of the part "Done". Each key is also a value of ``qlop status --since``."""
NAMES_SHOWN = 3
COMMANDS_SHOWN = 3
CHOICES_MAX = 50
"""So many subjects of a risk can be chosen in the dialog that accepts it."""


def four_parts(situation: Situation, briefing: Briefing) -> Fields:
    """Return the parts. Each request for approval is a row of its own, because it has buttons."""
    status, guests = situation.status, {guest.name for guest in situation.records}
    waiting = status.awaiting_approval
    needed = _with_notes(briefing.needs_you)
    asked = {one.action.subject for one in waiting}.difference(*(row.names for row in needed))

    def listed(rows: Sequence[Row]) -> Fields:
        shown = first_rows(_each_kind_first(rows), lambda row: _row(situation, row, guests))
        return {**shown, "count": _count(rows)}

    risks = status.risks.risks if status.risks is not None else ()
    losses = node_loss.by_loss(status.risks.losses if status.risks is not None else ())
    return {
        "approvals": approval_rows(situation, waiting),
        "needs_you": {**listed(needed), "count": _count(needed) + len(asked)},
        "waits": listed(_with_notes(briefing.waits)),
        "done": None if briefing.done is None else listed(briefing.done),
        "safe": briefing.safe,
        "risks": listed([*map(_of_risk, risks)]),
        "losses": listed([*map(_of_loss, losses.values())]),
        "accepted": listed(
            [_accepted(one, one.accepted) for one in situation.problems if one.accepted]
        ),
    }


def notes_beside_outage(briefing: Briefing, subjects: Collection[str]) -> list[Fields]:
    """Return what else is the matter with subjects that are down. No other part names them."""
    down = (row for row in briefing.down if any(name in subjects for name in row.names))
    rows = _with_notes(replace(row, notes=row.notes[1:]) for row in down)  # The outage is first.
    return [{**_note(note, row), "name": row.names[0]} for row in rows for note in row.notes]


def _with_notes(rows: Iterable[Row]) -> list[Row]:
    """Return the rows without the requests, which the page draws in its own way."""
    kept = (replace(row, notes=tuple(n for n in row.notes if not n.request)) for row in rows)
    return [row for row in kept if row.notes]


def _count(rows: Sequence[Row]) -> int:
    return len({name for row in rows for name in row.names or (row,)})


def _each_kind_first(rows: Sequence[Row]) -> list[Row]:
    """Return the rows so that many of one kind don't push another kind out of the list."""
    seen, first, rest = Counter[object](), list[Row](), list[Row]()
    for row in rows:
        kind = tuple((note.topic, note.hold) for note in row.notes)
        seen[kind] += 1
        (first if seen[kind] <= ROWS_MAX // 3 else rest).append(row)
    return first + rest if len(rows) > ROWS_MAX else [*rows]


def _row(situation: Situation, row: Row, guests: Collection[str]) -> Fields:
    is_held = any(note.hold for note in row.notes)
    return {
        "answers": answers.of_names(situation, row.names[:NAMES_SHOWN] if is_held else ()),
        "names": first_rows(row.names, lambda name: (name, name in guests), NAMES_SHOWN),
        "notes": [_note(note, row) for note in row.notes[:ROWS_MAX]],
    }


def _note(note: Note, row: Row) -> Fields:
    """Return a note. A message with a command stays whole, so that the command works."""
    message = note.message if "`" in note.message else short(note.message, MESSAGE_LENGTH_MAX)
    return {
        "topic": note.topic,
        "hold": note.hold,
        "message": message,
        "remedy": note.remedy.splitlines(),
        "order": note.order,
        "risk": note.risk,
        "changed": row.names[:NAMES_SHOWN] if note.topic == "by-hand" else (),
        "subjects": (row.names[:CHOICES_MAX] or (CLUSTER,)) if note.risk else (),
    }


def _accepted(problem: Problem, order: Accept) -> Row:
    message = f"{problem.message} Accepted by {order.by}: {order.reason}"
    return Row(
        names=problem.subjects, notes=(Note(topic="accepted", message=message, order=order.id),)
    )


def _of_loss(guests: Sequence[GuestLoss]) -> Row:
    details = ((one.name, node_loss.detail_of(one)) for one in guests[:NAMES_SHOWN])
    message = f"Would lose {node_loss.WORDS[guests[0].loses]}."
    message += "".join(f" {name}: {text}." for name, text in details if text)
    rest = "`qlop status --all` lists each guest." if len(guests) > NAMES_SHOWN else ""
    obstacles = [
        f"{first_names([guest.name for guest in blocked], NAMES_SHOWN)}: {obstacle}"
        for obstacle, blocked in node_loss.obstacles(guests).items()
    ]
    remedy = "\n".join(filter(None, (node_loss.way_back(guests), *obstacles[:NAMES_SHOWN], rest)))
    note = Note(topic="loss", message=message, remedy=remedy)
    return Row(names=tuple(one.name for one in guests), notes=(note,))


def _of_risk(risk: Risk) -> Row:
    commands = risk.commands
    if len(commands) > COMMANDS_SHOWN or any(len(one) > COMMAND_LENGTH_MAX for one in commands):
        commands = ("qlop status --all",)
    remedy = "\n".join((risk.remedy, *(f"`{one}`" for one in commands)))
    note = Note(topic=risk.kind.value, message=risk.message, remedy=remedy)
    return Row(names=tuple(one.name for one in risk.guests), notes=(note,))
