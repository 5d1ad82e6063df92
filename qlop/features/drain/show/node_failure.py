"""Show which guests would have no place if a node failed."""

from collections.abc import Iterable

from qlop.model.features.drain import NodeFailure
from qlop.model.text import names_text
from qlop.text.line import Line, Span, Tone, line


def failure_lines(failures: Iterable[NodeFailure]) -> list[Line]:
    """Return the result for each node, with the reason of the first guest without a place."""
    lines: list[Line] = []
    for failure in failures:
        tone = Tone.WARN if failure.unplaced else Tone.DIM
        lines.append(line(f"  {failure.node}: ", Span(_text(failure), tone)))
        lines += [
            line(f"    {one.name}: {one.message} {one.remedy}") for one in failure.unplaced[:1]
        ]
        lines += [
            line(Span(f"    {one.message} {one.remedy}", Tone.WARN))
            for one in failure.without_ha_rule
        ]
    return lines


def failure_warnings(failures: Iterable[NodeFailure]) -> list[Line]:
    """Return a line for each node with guests that would have no place."""
    return [line(Span(failure_text(one), Tone.WARN)) for one in failures if one.unplaced]


def failure_text(failure: NodeFailure) -> str:
    """Return the result for one node as a sentence."""
    return f"If {failure.node} fails: {_room_text(failure)}"


def _text(failure: NodeFailure) -> str:
    if not failure.with_local_disks:
        return _room_text(failure)
    names = names_text(failure.with_local_disks)
    return f"{_room_text(failure)} Local disks need a replica or a restore: {names}."


def _room_text(failure: NodeFailure) -> str:
    if not failure.unplaced:
        return "the other nodes have room for its guests."
    names = names_text([guest.name for guest in failure.unplaced])
    return f"no place {'' if failure.is_proven else 'was found '}for {names}."
