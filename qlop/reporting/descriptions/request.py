"""Describe what a person is asked to approve: the changes, their impact, and what a fuse holds."""

from collections.abc import Iterable, Mapping

from qlop.model.action.action import (
    AddObject,
    Creation,
    DestroyGuest,
    MarkForReplacement,
    RebootGuest,
    RemoveObject,
)
from qlop.model.action.action_id import action_name
from qlop.model.guest import wording
from qlop.model.guest.impact import Impact
from qlop.model.guest.wording import Wording
from qlop.model.messages.shared_cause import guest_of
from qlop.model.messages.text import short, short_pair
from qlop.model.plan import change_text
from qlop.model.plan.plan import Change, Planned, PlannedAction, TrippedFuse
from qlop.model.text.line import Line, Span, Tone, line, table

IMPACT_WORDS: Mapping[Impact, str] = {
    Impact.NONE: "no impact",
    Impact.HOT: "hot",
    Impact.REBOOT: "reboot",
    Impact.DISCONNECT: "disconnect",
    Impact.DOWNTIME: "downtime",
    Impact.DATA_LOSS: "data loss",
}
IMPACT_TONES: Mapping[Impact, Tone] = {
    Impact.NONE: Tone.DIM,
    Impact.HOT: Tone.DIM,
    Impact.REBOOT: Tone.WARN,
    Impact.DISCONNECT: Tone.WARN,
    Impact.DOWNTIME: Tone.WARN,
    Impact.DATA_LOSS: Tone.BAD,
}
_UNSET = frozenset({"", wording.NONE})
_DEVICE_LENGTH_MAX = 120
SYMBOL_TONES = {"+": Tone.ADD, "-": Tone.REMOVE, "~": Tone.CHANGE, "±": Tone.CHANGE}


def held_by(fuse: TrippedFuse) -> list[str]:
    """Return all subjects that a fuse holds, by verb: ``shutdown: web-1, web-2``."""
    by_verb: dict[str, list[str]] = {}
    for action in sorted(fuse.actions):
        subject, verb, _ = action_name(action)
        by_verb.setdefault(verb, []).append(subject)
    if fuse.services:
        by_verb["services without a manifest"] = sorted(fuse.services)
    if fuse.later:
        by_verb["possibly later"] = sorted(fuse.later)
    return [f"{verb}: {', '.join(names)}" for verb, names in by_verb.items()]


def approval_details(planned: Planned, *, indent: str) -> list[Line]:
    """Return the values that an action changes if it is approved."""
    lines: list[Line] = []
    if applied := other_applied(planned):
        lines.append(line(f"{indent}in effect then: {', '.join(applied)}"))
    if not isinstance(planned.action, MarkForReplacement):  # Its reason has all changes.
        lines += change_lines(change_text.of_step(planned), indent=indent)
    return lines + device_lines(planned, indent) + hint_lines(planned.hints, indent)


def other_applied(planned: Planned) -> list[str]:
    """Return what a reboot applies besides its changes. The old values of these are unknown."""
    action = planned.action
    if not isinstance(action, RebootGuest):
        return []
    listed = {change.field for change, _ in change_text.of_step(planned)}
    return [
        wording.setting_text(action.kind, key, value) if has_value else key
        for key, has_value, value in (one.partition("=") for one in action.applies)
        if key not in listed
    ]


def devices_of(planned: Planned) -> tuple[str, ...]:
    """Return a text for each listed device of the guest that an action creates."""
    return planned.devices if isinstance(planned, PlannedAction) else ()


def device_lines(planned: Planned, indent: str) -> list[Line]:
    """Return a line for each of these devices."""
    return [line(indent, text) for text in devices_of(planned)]


def hint_lines(hints: Iterable[str], indent: str) -> list[Line]:
    """Return a line for each hint of an action."""
    return [line(indent, Span(f"hint: {hint}", Tone.DIM)) for hint in hints]


def undoes_change_by_hand(planned: Planned) -> bool:
    """Return whether a request is the question "Keep it, or undo it?"."""
    return bool(planned.around) or (isinstance(planned, PlannedAction) and planned.is_by_hand)


def asked_about(planned: Planned) -> str:
    """Return the subject of a request. For an edited job or rule, that is its guest."""
    return planned.around.guest if planned.around else planned.action.subject


def needs_own_answer(planned: Planned) -> bool:
    """Return whether a request loses data, creates or destroys."""
    if isinstance(planned.action, Creation | DestroyGuest | AddObject | RemoveObject):
        return True
    return planned.impact is Impact.DATA_LOSS


def answered_alone(waiting: Iterable[Planned]) -> frozenset[str]:
    """Return the guests with such a request. In no view do they share an item, and so a command."""
    return frozenset(
        guest_of(asked_about(planned)) for planned in filter(needs_own_answer, waiting)
    )


def change_lines(changes: Iterable[tuple[Change, Wording]], indent: str) -> list[Line]:
    """Return a row per changed key: its old and new value, and the impact."""
    rows = []
    for change, one in changes:
        symbol = "+" if one.old in _UNSET else "-" if one.new in _UNSET else "~"
        old, new = short_pair(one.old, one.new) if one.old and one.new else (one.old, one.new)
        rows.append(
            (
                Span(symbol, SYMBOL_TONES[symbol]),
                Span(one.key),
                Span(f"{old} -> {new}" if old and new else short(old or new, _DEVICE_LENGTH_MAX)),
                Span(IMPACT_WORDS[change.impact], IMPACT_TONES[change.impact]),
            )
        )
    return table(rows, indent=indent)


def impact_span(planned: Planned) -> Span:
    """Return the impact of an action, to follow its text: ``  [downtime]``."""
    return Span(f"  [{IMPACT_WORDS[planned.impact]}]", IMPACT_TONES[planned.impact])
