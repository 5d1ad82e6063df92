"""Decide which waiting changes ``qlop approve`` means, and what it must ask first."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Protocol

from qlop.model.action.action_id import action_name
from qlop.model.action.verb import Verb
from qlop.model.guest.impact import Impact
from qlop.model.history.trial import DISKS_APPROVED_FOR
from qlop.model.ids import ActionId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.orders import (
    Approve,
    Order,
)
from qlop.model.units import counted
from qlop.text.json_value import Plain, json_value

ID_LENGTH_MIN = 4
"""Fewer digits of an id could be a typing error that matches another action."""

Request = Mapping[str, Plain]
"""A waiting change or a fuse, as the document of the status has it."""


class Waiting(Protocol):
    """The part of the status that approvals refer to."""

    @property
    def awaiting_approval(self) -> Sequence[Request]:
        """Return the waiting changes."""

    @property
    def fuses(self) -> Sequence[Request]:
        """Return the fuses that hold a plan."""

    @property
    def fuse_limit(self) -> int | None:
        """Return how many guests a plan may interrupt."""

    @property
    def approved_for_later(self) -> frozenset[str]:
        """Return the subjects of the approvals that have a beginning."""

    def guests_of(self, service: str) -> list[str]:
        """Return the guests of a service."""


def matches(request: Mapping[str, Plain], name: str) -> bool:
    """Return whether ``name`` is the short id, the full id or the guest of a waiting action."""
    action = str(request["action"])
    digits = action_name(ActionId(action)).fingerprint
    is_short_id = len(name) >= ID_LENGTH_MIN and digits.startswith(name)
    return is_short_id or name in {action, request["subject"]}


def actions_named(state: Waiting, name: str, *, is_refusal: bool = False) -> list[ActionId]:
    """Return the only waiting action that a name matches. For a service: that of each guest.

    A refusal does no harm, so it takes all actions of the guests that it names.
    """
    requests = state.awaiting_approval
    found = [one for one in requests if matches(one, name)]
    if not found:
        guests = state.guests_of(name)
        found = [one for one in requests if one["subject"] in guests]
        loses_data = any(one["impact"] == json_value(Impact.DATA_LOSS) for one in found)
        if len(guests) > 1 and loses_data and not is_refusal:
            problem = f"an action on a guest of {name} loses data: name its id or its guest"
            raise CommandError(problem, _waiting_text(state))
        is_clear = is_refusal or len(found) == len({str(one["subject"]) for one in found})
    else:
        is_clear = len(found) == 1 or (is_refusal and all(one["subject"] == name for one in found))
    if not found:
        remedy = f"{_waiting_text(state)}\nIf it was refused, `qlop status` shows how to be asked again."
        raise CommandError(f"no action waiting for approval matches {name}", remedy)
    if not is_clear:
        raise CommandError(
            f"several actions waiting for approval match {name}", _waiting_text(state)
        )
    return [ActionId(str(one["action"])) for one in found]


def end_of_approval(action: ActionId, begin: datetime, wanted: datetime) -> datetime:
    """Return when an approval ends. That of a rollback of disks can't be made to last longer."""
    if action_name(action).verb is Verb.ROLLBACK:
        return min(wanted, begin + DISKS_APPROVED_FOR)
    return wanted


def _waiting_text(state: Waiting) -> str:
    waiting = [f"{one['id']} ({one['summary']})" for one in state.awaiting_approval]
    waiting += (f"{fuse['fingerprint']} ({fuse['message']})" for fuse in state.fuses)
    return f"waiting: {', '.join(waiting) or 'nothing'}"


def fuse_named(state: Waiting, name: str) -> Request | None:
    """Return the fuse with the fingerprint ``name``, unless this also means a waiting action."""
    fuse = next((fuse for fuse in state.fuses if fuse["fingerprint"] == name), None)
    if fuse is not None and any(matches(request, name) for request in state.awaiting_approval):
        raise CommandError(f"{name} means a fuse and an action", _waiting_text(state))
    return fuse


def routine_actions(state: Waiting) -> tuple[list[str], list[str]]:
    """Return the actions that ``--all`` approves, and a note for each thing that it leaves out."""
    found, left_out = [], []
    for one in state.awaiting_approval:
        if "undoes" not in one:
            raise CommandError("The daemon is too old for --all.", _waiting_text(state))
        if one["undoes"] or one["impact"] == json_value(Impact.DATA_LOSS):
            why = "undoes a change in PVE" if one["undoes"] else "loses data"
            verb = "undo" if one["undoes"] else "approve"
            alone = Remedy(f"To {verb} it: ", command("qlop", verb, one["id"]))
            left_out.append(f"Left out, because it {why}: {one['summary']}. {alone}")
        else:
            found.append(str(one["action"]))
    for fuse in state.fuses:
        alone = Remedy("To approve it: ", command("qlop", "approve", fuse["fingerprint"]))
        left_out.append(f"Left out, because it is a fuse: {fuse['message']} {alone}")
    return found, left_out


def fuse_warning(
    state: Waiting, orders: Iterable[Order], *, is_all: bool, is_answered: bool
) -> str:
    """Return why the fuse would object to approvals for later or of ``--all``. Empty if it won't.

    ``is_answered`` says whether a person can confirm them now, or has done so.
    """
    approved = {
        order.action for order in orders if isinstance(order, Approve) and (order.since or is_all)
    }
    harmless = (json_value(Impact.NONE), json_value(Impact.HOT))
    found = [
        one
        for one in state.awaiting_approval
        if one["action"] in approved and one["impact"] not in harmless
    ]
    new = {str(one["subject"]) for one in found}
    earlier = state.approved_for_later - new
    count = len(new | earlier) + sum(int(str(one.get("guests", 1))) - 1 for one in found)
    if not found or state.fuse_limit is None or count <= state.fuse_limit:
        return ""
    loses_data = any(one["impact"] == json_value(Impact.DATA_LOSS) for one in found)
    later = "qlop will not ask again."
    if loses_data and not is_answered:
        later = "Changes that lose data will wait for the fuse. To confirm them now, add --yes."
    what = "With the earlier approvals, this" if earlier else "This"
    return (
        f"{what} {'loses data of' if loses_data else 'interrupts'} up to {counted(count, 'guest')},"
        f" and the safety limit (policy.fuse) allows {state.fuse_limit}. {later}"
    )


def question(
    chosen: Sequence[Request],
    names: Sequence[str],
    before: Sequence[Request],
    *,
    has_foreign_commit: bool,
    may_be_old: bool,
) -> str:
    """Return the question about the requests that ``names`` have chosen. Empty if none is needed.

    ``before`` waited until the daemon fetched the manifests. A foreign commit came with that fetch,
    and is not the one in the person's clone.
    """

    def is_unseen(request: Request) -> bool:
        waited = [one for one in before if one["subject"] == request["subject"]]
        if same := [one for one in waited if one["action"] == request["action"]]:
            return same[0].get("changes") != request.get("changes")
        if request["id"] in names or request["action"] in names:
            return False
        return bool(waited or request.get("undoes")) or has_foreign_commit

    if not names:
        return "Approve all of this?"
    if unseen := dict.fromkeys(str(one["subject"]) for one in chosen if is_unseen(one)):
        return f"What waits for {', '.join(unseen)} has just changed. Approve it as shown?"
    return "This may lack the newest commit. Approve it as shown?" if chosen and may_be_old else ""
