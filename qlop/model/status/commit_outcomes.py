"""Find what has become of the keys that a commit has changed, from the journal and the status."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.action.action import RebootGuest
from qlop.model.action.action_id import approval_key, does
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import Power
from qlop.model.history.commits import CommitActive, window_wait
from qlop.model.history.folds.boot_keys import boots_after
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName
from qlop.model.outcomes.key_outcome import KeyOutcome, TakesEffect
from qlop.model.status.key_progress import Waiting, outcomes_of
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.subject import Subject, SubjectKind
from qlop.model.verdict import Act, Held, Hold


def outcomes_since(
    active: CommitActive, later: Sequence[JournalRecord], status: Status | None, *, is_done: bool
) -> tuple[KeyOutcome, ...]:
    """Return the present outcomes of a commit. ``later`` are the records after it."""
    changes = active.changes or ()
    waiting = _waiting(status) if status is not None and changes else Waiting()
    if is_done:
        # The holds of guests have other causes now. A commit does not wait for jobs and rules.
        commits = [record for record in later if isinstance(record, CommitActive)]
        edited = {name for commit in commits for name in commit.services}
        reboots = {
            name: reboot
            for name, reboot in waiting.own_reboots.items()
            if reboot.service not in edited
        }
        waiting = Waiting(
            object_holds={} if commits else waiting.object_holds, own_reboots=reboots
        )
    return outcomes_of(changes, waiting, boots_after(active, later))


def _waiting(status: Status) -> Waiting:
    verdicts = {str(one.name): one.verdict for one in status.everything}
    scheduled = {change.guest for change in status.nights.changes if change.held is None}
    return replace(Waiting.of(verdicts, status.awaiting_approval), scheduled=scheduled)


def own_questions(active: CommitActive, status: Status) -> set[str]:
    """Return the guests in which a change of this commit waits for a person."""
    waiting = _waiting(status)
    outcomes = outcomes_of(active.changes or (), waiting)
    own = {key.guest for key in outcomes if key.outcome is TakesEffect.WAITS_FOR_PERSON}
    for guest, requests in waiting.requests.items():
        for request in requests:
            is_from_pve = request.is_by_hand or request == waiting.own_reboots.get(guest)
            if not is_from_pve and approval_key(request.action) not in (active.earlier or ()):
                own.add(guest)
    return own


def asking_for_others(active: CommitActive, status: Status) -> set[GuestName]:
    """Return the guests that work, and only wait for answers or windows of other changes."""
    own = own_questions(active, status)
    asking = {request.action.subject for request in status.awaiting_approval}
    names = set()
    for subject in status.subjects:
        held = subject.verdict
        if not isinstance(held, Held) or subject.name in own or subject.awaits_health:
            continue
        is_earlier = window_wait(subject.name) in (active.earlier or ())
        awaits_window = held.reason is Hold.WINDOW and is_earlier
        if awaits_window or (held.repeats_request and subject.name in asking):
            names.add(subject.name)
    return names


def awaiting_boot(status: Status) -> list[KeyOutcome]:
    """Return the keys of all commits that PVE has, and that running guests have not read yet."""
    waits = [one for one in status.boot_waits if not (one.is_restarted or one.is_replaced)]
    if not waits:
        return []
    running = [guest for guest in status.subjects if guest.power is Power.RUNNING]
    matching = {guest.name for guest in running if guest.is_ready}
    mounting = {guest.name for guest in running if _mounts_or_grows(guest)}
    changes = (
        replace(wait.change, guests=(wait.guest,))
        for wait in waits
        if wait.guest in matching or (wait.is_written and wait.guest in mounting)
    )
    return [*dict.fromkeys(outcomes_of(changes, Waiting()))]


def _mounts_or_grows(guest: SubjectStatus) -> bool:
    """Return whether qlop only works on the file systems of a guest. That does not boot it."""
    if guest.inflight is not None:
        return guest.inflight.intended.verb is Verb.GROW_FILE_SYSTEMS
    planned = guest.verdict.actions if isinstance(guest.verdict, Act) else ()
    return bool(planned) and all(
        does(action, Verb.GROW_FILE_SYSTEMS, guest.name) for action in planned
    )


def unbooted(active: CommitActive, status: Status) -> set[GuestName]:
    """Return the changed VMs whose agent has answered before, and is silent now."""
    names = {guest for change in active.changes or () for guest in change.guests}
    silent = status.seen.silent
    return {one.name for one in status.subjects if one.name in names and one.vmid in silent}


def unwritten(outcomes: Sequence[KeyOutcome], status: Status) -> set[str]:
    """Return the guests whose values PVE lacks, because qlop only offers their useless reboot."""
    unused = {key.guest for key in outcomes if key.outcome is TakesEffect.NO_EFFECT}
    offered = (offer.action for offer in status.offers)
    return unused & {action.subject for action in offered if isinstance(action, RebootGuest)}


def ungrown(active: CommitActive, status: Status) -> set[GuestName]:
    """Return the VMs whose file systems have not grown yet as the commit says."""
    names = {guest for one in active.changes or () if one.needs_growth for guest in one.guests}
    unready = {one.name for one in status.objects if not one.is_ready} if names else set()
    return {name for name in names if Subject(SubjectKind.FILE_SYSTEMS, name).object_id in unready}
