"""Leave notes alone that people have edited in PVE (``changes.byHand: ask`` or ``keep``).

Notes often contain passwords, so qlop neither commits nor records such an edit. It only remembers
which ``description`` the guest has had last. That tells an edit in PVE from a commit.
"""

from dataclasses import replace

from qlop.model.desired.change_policy import ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.impact import Impact
from qlop.model.history.by_hand import Watched
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import NOTES
from qlop.rules.by_hand.values import Fields, stored
from qlop.rules.ownership.marks import config_of

_EMPTY = "empty"
_NEVER = "never"
"""The guest has not had any ``description`` of its manifest."""


def agreed(live: Fields, before: Watched | None) -> str:
    """Return ``Watched.agreed_notes`` for the present notes and manifest."""
    if NOTES not in live.declared or not live.want.change_policy.asks_by_hand:
        return ""
    notes = live.value(NOTES)
    wanted = live.wanted_notes()
    if notes == wanted:
        return _checksum(wanted)
    if before is None:
        return _NEVER
    if before.agreed_notes:
        return before.agreed_notes
    if before.values is None:  # A restore has brought back the edited notes of its backup.
        return _checksum(wanted) if notes else _NEVER
    # The guest had another `byHand` until now, or an older release has written this record.
    edit = next((change for change in before.open if change.field == NOTES), None)
    if edit is not None:
        return _checksum(wanted if edit.is_secret else edit.before)
    return before.values.get(NOTES) or _NEVER


def protected(want: DesiredGuest, guest: ObservedGuest, found: Watched) -> DesiredGuest:
    """Return ``want`` with a policy that ignores edited notes, and asks before a commit overwrites them."""
    policy = want.change_policy
    if NOTES not in want.options or not policy.asks_by_hand or found.values is None:
        return want
    live = Fields(want, guest, config_of(guest))
    notes = live.value(NOTES)
    wanted = live.wanted_notes()
    if notes == wanted or found.agreed_notes == _checksum(notes):
        return want
    if found.agreed_notes == _checksum(wanted):
        mode = ChangeMode.IGNORE
    elif notes:
        mode = strictest(policy.of(NOTES, Impact.NONE), ChangeMode.ASK)
    else:
        return want
    return replace(want, change_policy=replace(policy, fields={**policy.fields, NOTES: mode}))


def _checksum(notes: str) -> str:
    return stored(NOTES, notes) or _EMPTY
