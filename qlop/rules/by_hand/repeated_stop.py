"""Recognize a stop that follows one that qlop undid. qlop does not fight a person for a guest."""

from datetime import datetime

from qlop.model.guest.guest import Power
from qlop.model.history.by_hand import STOP_STAYS_WITHIN, HandChange, HandState


def would_repeat(last: HandChange | None, at: datetime) -> bool:
    """Return whether a stop at this time repeats ``last``, the last change of the power by hand."""
    if last is None or last.ended_at is None or last.after == Power.RUNNING.value:
        return False
    was_undone = last.state is HandState.UNDONE or last.is_repeated
    return was_undone and at - last.ended_at <= STOP_STAYS_WITHIN
