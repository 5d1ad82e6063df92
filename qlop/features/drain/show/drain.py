"""Show the progress of drains, and which guests can't move or would have no place."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.model.features.drain import (
    DrainState,
    GuestMove,
    MaintenanceStep,
    MoveState,
    NodeDrain,
    NodeFailure,
)
from qlop.model.guest.guest import MigrationMode
from qlop.model.messages.text import names_text
from qlop.model.status.event import Event, EventKind
from qlop.model.status.status import Status, event_in
from qlop.model.subject import Subject, SubjectKind
from qlop.model.text.duration import age_text
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.units import counted, rounded_size
from qlop.model.verdict import Hold

_SUMMARIES = {
    DrainState.DRAINED: "{subject}is drained: it has no guests.",
    DrainState.DRAINING: "{subject}is being drained: {progress}.",
    DrainState.BLOCKED: "{subject}is NOT drained: {progress}. Do not reboot it.",
    DrainState.RETURNING: "Guests return to node {node}: {progress}.",
    DrainState.UNKNOWN: "The state of node {node} is unknown. Do not reboot it.",
}
_MODES = {
    MigrationMode.ONLINE: "live",
    MigrationMode.OFFLINE: "stopped",
    MigrationMode.RESTART: "with a restart",
}
_TONES = {MoveState.MOVING: Tone.CHANGE, MoveState.WAITING: Tone.DIM, MoveState.BLOCKED: Tone.WARN}


def drain_lines(drains: Iterable[NodeDrain]) -> list[Line]:
    """Return each node in maintenance, with the guests that have not arrived."""
    lines: list[Line] = []
    for drain in drains:
        cause = Span(f" ({drain.cause})" if drain.cause else "", Tone.DIM)
        lines.append(line("  ", Span(summary_text(drain), Tone.STRONG), cause))
        lines += [shown for guest in drain.guests for shown in guest_lines(guest)]
    return lines


def without_approval_ids(drain: NodeDrain, later: str) -> NodeDrain:
    """Return a drain that is only planned. Nobody can approve its moves yet, which ``later`` says."""
    guests = (
        replace(guest, remedy=later) if guest.hold in {Hold.APPROVAL, Hold.FUSE} else guest
        for guest in drain.guests
    )
    return replace(drain, guests=tuple(guests))


def preview_lines(drain: NodeDrain) -> list[Line]:
    """Return how a drain, or the way back, would begin."""
    what = "return" if drain.state is DrainState.RETURNING else "drain"
    return [line(f"The {what} would begin like this:"), *drain_lines([drain])]


def step_lines(steps: Sequence[MaintenanceStep]) -> list[Line]:
    """Return the steps of a maintenance, with the guests whose users will notice it."""
    lines: list[Line] = []
    for number, step in enumerate(steps, start=1):
        size = rounded_size(sum(guest.copy_bytes for guest in step.guests))
        expected = age_text(timedelta(seconds=step.expected_s))
        text = f"{counted(len(step.guests), 'guest')}, {size}, about {expected} away and back"
        lines.append(
            line(
                Span(f"{number}. {step.node}: ", Tone.STRONG), text if step.guests else "no guests"
            )
        )
        if names := [guest.name for guest in step.guests if guest.vmid in step.restarted]:
            lines.append(line(Span(f"   restarted twice: {', '.join(names)}", Tone.WARN)))
        if names := [guest.name for guest in step.guests if guest.vmid in step.restarted_back]:
            text = f"   restarted on the way back, to a lesser processor: {', '.join(names)}"
            lines.append(line(Span(text, Tone.WARN)))
        if names := [
            f"{one.name} ({', '.join(one.pending)})" for one in step.guests if one.pending
        ]:
            lines.append(
                line(Span(f"   pending changes are applied: {', '.join(names)}", Tone.WARN))
            )
        if names := [guest.name for guest in step.guests if not guest.is_managed]:
            lines.append(line(Span(f"   unmanaged: {', '.join(names)}", Tone.WARN)))
        lines += [line(Span(f"   {text}", Tone.WARN)) for text in step.warnings]
        lines += [
            line(Span(f"   {why}", Tone.BAD)) for why in (*step.obstacles, *step.without_spare)
        ]
    return lines


def guest_lines(guest: GuestMove) -> list[Line]:
    """Return the state of a guest, and below it what a person can do."""
    state = Span(guest.state.value.ljust(9), _TONES[guest.state])
    first = line("    ", state, f"{guest.name} ({guest.vmid}): {guest_text(guest)}")
    return [first, line(" " * 13, guest.remedy)] if guest.remedy else [first]


def guest_text(guest: GuestMove) -> str:
    """Return where a guest moves and how, and why it has not moved yet."""
    text = guest.message
    if guest.pending and not (guest.approval and guest.target):  # Its own request names them.
        text = f"The restart applies pending changes of {', '.join(guest.pending)}. {text}"
    if guest.target is None:
        return text.strip()
    size = f", {rounded_size(guest.copy_bytes)}" if guest.copy_bytes else ""
    return f"to {guest.target}, {_MODES[guest.mode]}{size}. {text}".strip()


def move_news(before: Sequence[GuestMove], now: Sequence[GuestMove]) -> Iterator[str]:
    """Yield a line for each guest that has arrived since, and for each that has begun to move."""
    left = {guest.vmid for guest in now}
    for guest in before:
        if guest.vmid not in left:
            yield f"    done     {guest.name} ({guest.vmid})"
    moving = {guest.vmid for guest in before if guest.state is MoveState.MOVING}
    for guest in now:
        if guest.state is MoveState.MOVING and guest.vmid not in moving:
            target = f" to {guest.target}" if guest.target else ""
            yield f"    moving   {guest.name} ({guest.vmid}){target}"


def summary_text(drain: NodeDrain, *, is_beside_name: bool = False) -> str:
    """Return the state of a node, with the progress, the data to copy and the expected time."""
    progress = f"{drain.moved} of {counted(drain.moved + len(drain.guests), 'guest')} moved"
    if drain.state is DrainState.RETURNING:  # ``moved`` includes the guests that have never left.
        progress = f"{counted(len(drain.guests), 'guest')} to move"
    if drain.expected_s:
        expected = age_text(timedelta(seconds=drain.expected_s))
        progress += f", {rounded_size(drain.copy_bytes)} to copy, about {expected} left"
    subject = "" if is_beside_name else f"Node {drain.node} "
    summary = "{subject}has left the cluster." if drain.has_left else _SUMMARIES[drain.state]
    text = summary.format(subject=subject, node=drain.node, progress=progress)
    return f"{text} {drain.warning}".strip()


# Show which guests would have no place if a node failed.


def failure_lines(failures: Iterable[NodeFailure]) -> list[Line]:
    """Return the result for each node, with the reason of the first guest without a place."""
    lines: list[Line] = []
    for failure in failures:
        tone = Tone.WARN if failure.lacking else Tone.DIM
        lines.append(line(f"  {failure.node}: ", Span(_room_text(failure), tone)))
        lines += [
            line(f"    {one.name}: {one.message} {one.remedy}") for one in failure.lacking[:1]
        ]
        lines += [
            line(Span(f"    {one.message} {one.remedy}", Tone.WARN))
            for one in failure.without_ha_rule
        ]
    return lines


def failure_warnings(failures: Iterable[NodeFailure]) -> list[Line]:
    """Return a line for each node with guests that would have no place."""
    return [line(Span(failure_text(one), Tone.WARN)) for one in failures if one.lacking]


def failure_text(failure: NodeFailure) -> str:
    """Return the result for one node as a sentence."""
    return f"If {failure.node} fails: {_room_text(failure)}"


def _room_text(failure: NodeFailure) -> str:
    pinned = [guest.name for guest in failure.unplaced if guest.is_pinned]
    rest = f" Pinned to it, and down with it: {names_text(pinned)}." if pinned else ""
    if not failure.lacking:
        guests = "movable guests" if pinned else "guests"
        return f"the other nodes have room for its {guests}.{rest}"
    names = names_text([guest.name for guest in failure.lacking])
    return f"no place {'' if failure.is_proven else 'was found '}for {names}.{rest}"


def drain_events(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield an event when a node is empty, when its drain needs a person, and at the end."""
    old = {drain.node: drain.state for drain in before.drains} if before is not None else {}
    for drain in after.drains:
        subject = str(Subject(SubjectKind.NODE, drain.node))
        if old.pop(drain.node, None) is drain.state:
            continue
        if drain.state is DrainState.DRAINED:
            yield event_in(after, EventKind.NODE_DRAINED, subject, summary_text(drain))
        if drain.state is DrainState.BLOCKED:
            one = min(drain.guests, key=lambda guest: not guest.remedy)
            first = f" {one.name}: {one.message} {one.remedy}".rstrip()
            yield event_in(after, EventKind.DRAIN_BLOCKED, subject, summary_text(drain) + first)
    for node in old:
        text = f"The maintenance of node {node} is over."
        yield event_in(after, EventKind.DRAIN_ENDED, str(Subject(SubjectKind.NODE, node)), text)
