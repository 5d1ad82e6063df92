"""Describe the actions that wait for approval, each with the shortest command that allows it."""

from collections import Counter
from collections.abc import Iterator

from qlop.model.action.action import RebootGuest
from qlop.model.action.action_id import approval_key
from qlop.model.guest.impact import Impact
from qlop.model.guest.wording import DIFFERS
from qlop.model.orders import approval_id
from qlop.model.plan.change_text import WITH_REBOOT, values_text
from qlop.model.plan.plan import Planned, PlannedAction
from qlop.model.status import Status
from qlop.render.action import action_text
from qlop.render.page.briefing.rows import Entry, Note, about
from qlop.render.plan import approval_details, impact_span, other_applied
from qlop.text.line import plain


def request_entries(status: Status) -> Iterator[Entry]:
    """Yield a note for each request.

    A loss of data is approved by its id, because a name could mean another change by then.
    """
    waiting = status.awaiting_approval
    counts = Counter[str](one.action.subject for one in waiting)
    messages: dict[str, list[str]] = {}
    services = {str(one.name): one.service for one in status.subjects}
    for planned in waiting:
        service = services.get(planned.action.subject, "")
        messages.setdefault(service, []).append(_message(planned))
    for planned in waiting:
        name, message = str(planned.action.subject), _message(planned)
        hints = planned.hints if isinstance(planned, PlannedAction) else ()
        service, typed = services.get(name, ""), name
        if counts[name] > 1 or planned.impact is Impact.DATA_LOSS:
            typed = approval_id(approval_key(planned.action))
        elif service and service not in services and len(messages[service]) > 1:
            typed = service if {*messages[service]} == {message} else name
        command = () if _is_by_hand(planned) else (f"`qlop approve {typed}`",)
        shown = "" if _is_by_hand(planned) else plain(approval_details(planned, indent=""))
        note = Note(
            topic="approval",
            message=message,
            remedy="\n".join((*command, *hints)),
            details=tuple(one for one in shown.splitlines() if one[:5] != "hint:"),
            request=planned,
        )
        yield from about([name], note)


def _is_by_hand(planned: Planned) -> bool:
    """Return whether a request undoes a change in PVE. Its hints have the commands."""
    return isinstance(planned, PlannedAction) and planned.is_by_hand


def _message(planned: Planned) -> str:
    """Return the values that change, or else the action. A reason that adds nothing is left out."""
    values, reason = values_text(planned), planned.reason
    if _is_by_hand(planned):
        text = reason
    elif not values:
        text = f"{action_text(planned.action)}: {reason}"
    elif isinstance(planned.action, RebootGuest):
        is_plain = reason.endswith(WITH_REBOOT) and not other_applied(planned)
        text = f"reboot for {values}" if is_plain else f"reboot for {values}: {reason}"
    else:
        text = values if reason == DIFFERS else f"{values}: {reason}"
    return f"{text} {impact_span(planned).text.strip()}"
