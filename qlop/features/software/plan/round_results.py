"""Follow a round from cycle to cycle.

A plan knows only what the guests show now. It can't tell a guest that the window did not reach
from one that was adopted later, and it loses the result of a guest that is stopped.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.features.software import UPDATE_TIMEOUT, PatchedGuest, PatchRound, PatchState

_PATIENCE = {PatchState.RUNNING: UPDATE_TIMEOUT, PatchState.UNKNOWN: timedelta(minutes=10)}
"""How long after the window the message waits for a guest."""
_RESULTS = frozenset({PatchState.UPDATED, PatchState.CURRENT, PatchState.FAILED})
_WAS_OFF = "qlop was not running, or could not read the cluster."
_NEXT_TIME = "qlop tries again in the next window."


def followed(before: PatchRound, seen: PatchRound, now: datetime, *, was_off: bool) -> PatchRound:
    """Return the round after a cycle. ``was_off``: there was no cycle just before this one."""
    if before.is_open and _has_begun(before, seen):
        # No cycle has seen the window closed. The message comes before the next round.
        last = tuple(_at_close(row, was_off=was_off) for row in before.guests)
        return replace(before, is_open=False, guests=last, closed_at=now, ended_at=now)
    if _has_begun(before, seen):
        before = PatchRound(opened_at=seen.opened_at, guests=tuple(map(_anew, before.guests)))
    if seen.is_open:  # A person may have made the window longer.
        before = replace(before, closed_at=None, ended_at=None)
    is_closing = before.opened_at is not None and not seen.is_open and before.ended_at is None
    earlier = {(row.name, row.vmid): row for row in before.guests}
    rows = []
    for row in seen.guests:
        old = earlier.get((row.name, row.vmid))
        if old is not None and is_closing and row.state is not PatchState.RUNNING:
            old = _at_close(old, was_off=was_off)
        rows.append(_merged(old, row) if old else row)
    closed_at, ended_at = before.closed_at, before.ended_at
    if is_closing:
        closed_at = closed_at or now
        waits = (_PATIENCE[row.state] for row in seen.guests if row.state in _PATIENCE)
        if now >= closed_at + max(waits, default=timedelta()):
            ended_at = now
    return replace(
        seen,
        opened_at=before.opened_at,
        guests=tuple(rows),
        closed_at=closed_at,
        ended_at=ended_at,
    )


def _has_begun(before: PatchRound, seen: PatchRound) -> bool:
    """Return whether there is a new round. An opening from before the commit was none."""
    if seen.opened_at is None or seen.opened_at == before.opened_at:
        return False
    return seen.is_open or (before.next_at is not None and before.next_at <= seen.opened_at)


def _anew(row: PatchedGuest) -> PatchedGuest:
    if row.state is PatchState.LEFT_OUT:
        return row
    return PatchedGuest(
        name=row.name, vmid=row.vmid, state=PatchState.PLANNED, needs_reboot=row.needs_reboot
    )


def _at_close(row: PatchedGuest, *, was_off: bool) -> PatchedGuest:
    if row.state in {*_RESULTS, PatchState.LEFT_OUT, PatchState.NOT_REACHED}:
        return row
    reason = _WAS_OFF if was_off else f"The window has closed. {row.reason}".strip()
    return replace(row, state=PatchState.NOT_REACHED, reason=reason, remedy=_NEXT_TIME)


def _merged(old: PatchedGuest, new: PatchedGuest) -> PatchedGuest:
    if new.state is PatchState.FAILED:
        return new  # A guest that hangs after its reboot would still be said to wait for it.
    needs_reboot = old.needs_reboot if new.needs_reboot is None else new.needs_reboot
    if new.state in {*_RESULTS, PatchState.NOT_REACHED}:  # The second one is a rollback.
        row = new
    elif old.state in _RESULTS or old.state is PatchState.NOT_REACHED:
        row = new if new.lacks else old  # A lost privilege must be told before the next round.
    elif new.state is PatchState.UNKNOWN and old.state is PatchState.LEFT_OUT:
        row = old  # After each start of qlop, the set-up would be told again.
    else:
        row = new
    return replace(row, needs_reboot=needs_reboot)
