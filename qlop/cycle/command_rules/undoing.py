"""Decide which waiting requests ``qlop undo`` means."""

from qlop.cycle.command_rules.approving import matches
from qlop.cycle.command_rules.waiting import Request, Waiting
from qlop.model.messages.command_error import CommandError

_OTHER_WAYS = (
    "To take back a change of a disk: see `qlop status`.\n"
    "To undo a commit: `git revert`, then push.\n"
    "To end an order, or to be asked again after a refusal: `qlop revoke NAME`.\n"
    "To undo a restore: `qlop restore NAME --undo`."
)


def requests_named(state: Waiting, name: str, typed: str) -> list[Request]:
    """Return the questions about changes by hand that have this id, guest or service.

    Raises:
        CommandError: if there is none, or if a service would hide a loss of data.
    """
    guests = state.guests_of(name) or [name]
    waiting = [
        request
        for request in state.awaiting_approval
        if matches(request, name) or request.guest in guests
    ]
    chosen = [request for request in waiting if request.undoes]
    if not chosen:
        others = "".join(
            f"This waits, but undoes no change in PVE: {request.summary}.\n" for request in waiting
        )
        problem = f"Nothing to undo: {typed} has no change in PVE that qlop can undo."
        raise CommandError(problem, others + _OTHER_WAYS)
    loses_data = any(request.loses_data for request in chosen)
    if loses_data and len(guests) > 1:
        raise CommandError(
            f"Undoing a change of {typed} loses data.", f"name one guest: {', '.join(guests)}"
        )
    return chosen
