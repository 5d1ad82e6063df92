"""Decide which waiting changes ``qlop approve`` means, and what it must ask first."""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from qlop.cycle.command_rules.waiting import Request, Waiting, WaitingFuse, fuses_in, requests_in
from qlop.model.action.action_id import action_name
from qlop.model.action.verb import Verb
from qlop.model.archives import backup_job
from qlop.model.history.trial import DISKS_APPROVED_FOR
from qlop.model.ids import ActionId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.orders import Approve, approval_id
from qlop.model.text.json_value import Plain
from qlop.model.units import format_span

ID_LENGTH_MIN = 4
"""Fewer digits of an id could be a typing error that matches another action."""
_MOVES = "moves a disk"
_REMOUNTS = "mounts a disk again"
_FORCES = "stops a guest by force"


def matches(request: Request, name: str) -> bool:
    """Return whether ``name`` is the short id, the full id or the guest of a waiting action."""
    if name in {request.action, request.subject}:
        return True
    digits = action_name(request.action).fingerprint
    return len(name) >= ID_LENGTH_MIN and digits.startswith(name)


def _matching(state: Waiting, name: str) -> list[Request]:
    return [request for request in state.awaiting_approval if matches(request, name)]


def actions_named(state: Waiting, name: str, *, is_refusal: bool = False) -> list[ActionId]:
    """Return the waiting actions that an id, a guest or a service means.

    A name means several actions of one guest only if all are routine. A refusal does no harm, so
    it takes all actions of the guests that it names.

    Raises:
        CommandError: if the name means no action, or is not exact enough.
    """
    meant = _matching(state, name)
    is_id = any(request.subject != name for request in meant)
    if is_id and len(meant) > 1:
        raise _several_match(name, meant)

    if not meant:
        meant = _requests_of_service(state, name, is_refusal=is_refusal)
    if not meant:
        remedy = f"{_waiting_text(state)}\nIf it was refused, `qlop status` shows how to be asked again."
        # A guest with a lock or on an offline node has no request until that ends.
        held = (guest for guest in state.guests_of(name) or [name] if guest in state.holds)
        reasons = "".join(f"{guest} is held: {state.holds[guest].strip()}\n" for guest in held)
        raise CommandError(f"no action waiting for approval matches {name}", reasons + remedy)

    needs_id = any(_why_not_routine(request) for request in _sharing_a_guest(meant))
    if needs_id and not is_refusal:
        raise _several_match(name, meant)
    return [request.action for request in meant]


def _requests_of_service(state: Waiting, name: str, *, is_refusal: bool) -> list[Request]:
    """Return the requests of all guests of a service.

    Raises:
        CommandError: if the name of the service would hide which guest loses data.
    """
    guests = state.guests_of(name)
    requests = [request for request in state.awaiting_approval if request.subject in guests]
    loses_data = any(request.loses_data for request in requests)
    if loses_data and len(guests) > 1 and not is_refusal:
        problem = f"an action on a guest of {name} loses data: name its id or its guest"
        raise CommandError(problem, _waiting_text(state))
    return requests


def _several_match(name: str, requests: Sequence[Request]) -> CommandError:
    """Return the error that lets the person choose one of the requests by its id."""
    choices = [
        Remedy(command("qlop", "approve", request.id), f": {request.summary}")
        for request in requests
    ]
    return CommandError(f"several actions waiting for approval match {name}", "\n".join(choices))


def _sharing_a_guest(requests: Sequence[Request]) -> list[Request]:
    """Return the requests whose guest has another one."""
    counts = Counter(request.subject for request in requests)
    return [request for request in requests if counts[request.subject] > 1]


def beside_other_changes(requests: Sequence[Request], names: Sequence[str]) -> list[Request]:
    """Return the unexpected requests beside another change of their guest, unless an id names them.

    The name of such a guest means the other change, also with ``--yes``.
    """
    beside: list[Request] = []
    for request in requests:
        of_guest = (other for other in requests if other.subject == request.subject)
        if _rank(request) > min(map(_rank, of_guest)) and not _is_named_by_id(request, names):
            beside.append(request)
    return beside


def _rank(request: Request) -> int:
    """Return the order in which a name means requests: a change, a move, a mount, a forced stop."""
    return ("", _MOVES, _REMOUNTS, _FORCES).index(_why_unexpected(request))


def _why_unexpected(request: Request) -> str:
    """Return what a request does that may wait without a new commit. Empty for other requests.

    A manifest may have named another storage for years, a person may have unmounted a disk, and a
    guest may have ignored a restart.
    """
    if request.needs_force:
        return _FORCES
    if action_name(request.action).verb is Verb.MOVE_DISK:
        return _MOVES
    return _REMOUNTS if request.remounts else ""


def left_out_text(request: Request) -> str:
    """Return why ``--all`` or the name of a guest has left a request out, and how to approve it."""
    why = _why_not_routine(request) or _why_unexpected(request)
    verb = "undo" if request.undoes else "approve"
    remedy = Remedy(f"To {verb} it: ", command("qlop", verb, request.id))
    return f"Left out, because it {why}: {request.summary}. {remedy}"


def is_routine(request: Request) -> bool:
    """Return whether a plain yes is enough for a request."""
    return not _why_not_routine(request)


def _why_not_routine(request: Request) -> str:
    """Return why a request needs an answer of its own. Empty if it is routine."""
    if request.undoes:
        return "undoes a change in PVE"
    if request.loses_data:
        return "loses data"
    if request.endangers_others:
        return "may cut off the users of another guest"
    return ""


def end_of_approval(action: ActionId, begin: datetime, wanted: datetime) -> datetime:
    """Return when an approval ends. That of a rollback of disks can't be made to last longer."""
    if action_name(action).verb is Verb.ROLLBACK:
        return min(wanted, begin + DISKS_APPROVED_FOR)
    return wanted


def is_standing(action: ActionId) -> bool:
    """Return whether an approval lasts until it is revoked, unless a person gives it an end."""
    return bool(backup_job.storage_in(action_name(action).subject))


def _waiting_text(state: Waiting) -> str:
    waiting = [f"{request.id} ({request.summary})" for request in state.awaiting_approval]
    waiting += [f"{fuse.fingerprint} ({fuse.message})" for fuse in state.fuses]
    return f"waiting: {', '.join(waiting) or 'nothing'}"


def fuse_named(state: Waiting, name: str) -> WaitingFuse | None:
    """Return the fuse with the fingerprint ``name``, None if there is none.

    Raises:
        CommandError: if the name also means a waiting action.
    """
    for fuse in state.fuses:
        if fuse.fingerprint != name:
            continue
        if _matching(state, name):
            raise CommandError(f"{name} means a fuse and an action", _waiting_text(state))
        return fuse
    return None


def routine_actions(state: Waiting) -> tuple[list[str], list[str]]:
    """Return the actions that ``--all`` approves, and a note for each thing that it leaves out."""
    routine: list[str] = []
    left_out: list[str] = []
    for request in state.awaiting_approval:
        if _why_not_routine(request) or _why_unexpected(request):
            left_out.append(left_out_text(request))
        else:
            routine.append(request.action)

    for fuse in state.fuses:
        remedy = Remedy("To approve it: ", command("qlop", "approve", fuse.fingerprint))
        left_out.append(f"Left out, because it is a fuse: {fuse.message} {remedy}")
    return routine, left_out


def unknown_names(state: Waiting, names: Iterable[str]) -> list[str]:
    """Return the names that mean no waiting action and no fuse."""
    fingerprints = {fuse.fingerprint for fuse in state.fuses}
    return [name for name in names if name not in fingerprints and not _matching(state, name)]


def coming(
    foresight: Mapping[str, Plain], names: Sequence[str], *, has_times: bool = False
) -> tuple[list[Request], list[WaitingFuse]]:
    """Return the requests and the fuses with these names, which the daemon will have soon.

    A command that ``has_times`` may also mean a change that is approved for other times.
    """
    named_requests: list[Request] = []
    approved = requests_in(foresight.get("approved")) if has_times else []
    for request in (*requests_in(foresight.get("asks")), *approved):
        if any(matches(request, name) for name in names):
            named_requests.append(request)

    fuses = fuses_in(foresight.get("fuses")) + fuses_in(foresight.get("expected_fuses"))
    named_fuses = [fuse for fuse in fuses if fuse.fingerprint in names]
    return named_requests, named_fuses


def fuse_notes(fuse: WaitingFuse) -> list[str]:
    """Return the announcement of a fuse, with all that an answer would let pass."""
    by_verb: dict[str, list[str]] = {}
    for action in sorted(fuse.actions):
        name = action_name(action)
        by_verb.setdefault(name.word, []).append(name.subject)
    if fuse.services:
        by_verb["services without a manifest"] = sorted(fuse.services)

    notes = [f"This approval trips a fuse. {fuse.message}"]
    for verb, subjects in by_verb.items():
        notes.append(f"  {verb}: {', '.join(subjects)}")
    return notes


def hold_note(approval: Approve, held: Mapping[str, Plain]) -> str:
    """Return what a person must know who has approved a change that something else holds."""
    subject = action_name(approval.action).subject
    note = f"The change of {subject} is held. {held.get('message')} {held.get('remedy')}".strip()
    return f"{note} If it is held for an hour, qlop asks again." if approval.lapses else note


def late_note(late_s: Mapping[str, Plain], more_words: Sequence[str]) -> str:
    """Return the warning that turns do not fit into an approval, with the command for a longer one."""
    needed = timedelta(seconds=max(int(str(seconds)) for seconds in late_s.values()))
    hours = math.ceil(2 * needed / timedelta(hours=1))  # Half of it is a reserve.
    ids = [approval_id(ActionId(action)) for action in late_s]
    names = ", ".join(action_name(ActionId(action)).subject for action in late_s)
    return Remedy(
        f"The guests take turns, which probably takes {format_span(needed)}. This approval may end"
        f" before the turn of {names}, and qlop then asks again. For more time: ",
        command("qlop", "approve", *ids, "--for", f"{hours}h", *more_words),
    )


def question(
    chosen: Sequence[Request],
    names: Sequence[str],
    before: Sequence[Request],
    *,
    has_foreign_commit: bool,
    may_be_old: bool,
    passes_fuse: bool = False,
) -> str:
    """Return the question about the requests that ``names`` have chosen. Empty if none is needed.

    ``before`` waited until the daemon fetched the manifests. A foreign commit came with that fetch,
    and is not the one in the person's clone. With ``passes_fuse``, the answer covers a fuse too.
    """
    end = ", and let it pass the fuse?" if passes_fuse else "?"
    if not names:
        return f"Approve all of this{end}"

    # A person who types the id of a request has read its warnings.
    without_id = [request for request in chosen if not _is_named_by_id(request, names)]
    if any(request.leaves_disk for request in without_id):
        return f"A disk that was persistent stays behind. Approve it without that disk{end}"

    changed: list[str] = []
    for request in chosen:
        is_unseen = _is_unseen(request, names, before, has_foreign_commit=has_foreign_commit)
        if is_unseen and request.subject not in changed:
            changed.append(request.subject)
    if changed:
        return f"What waits for {', '.join(changed)} has just changed. Approve it as shown{end}"

    if chosen and may_be_old:
        return f"This may lack the newest commit. Approve it as shown{end}"
    if any(request.endangers_others for request in without_id):
        return f"Approve it in spite of this warning{end}"
    name_means_several = any(request in without_id for request in _sharing_a_guest(chosen))
    if passes_fuse or name_means_several:
        return f"Approve all of this{end}"
    return ""


def _is_named_by_id(request: Request, names: Sequence[str]) -> bool:
    """Return whether the person has typed the id of a request, and not only its guest."""
    return any(matches(request, name) for name in names if name != request.subject)


def _is_unseen(
    request: Request, names: Sequence[str], before: Sequence[Request], *, has_foreign_commit: bool
) -> bool:
    """Return whether the fetch may have brought a request that the person does not know."""
    earlier_requests = [earlier for earlier in before if earlier.subject == request.subject]
    for earlier in earlier_requests:
        if earlier.action == request.action:
            return earlier.changes != request.changes

    # The request is new.
    if request.id in names or request.action in names:
        return False  # The person has its whole id, for example from a plan.
    if earlier_requests:
        return True  # The person may mean what waited before.
    if request.undoes:
        return True  # It comes from a change in PVE, and not from the person's commit.
    return has_foreign_commit
