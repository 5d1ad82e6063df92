"""Check the remedy of each hold that keeps a guest off. qlop starts the guest when the hold ends."""

from dataclasses import replace
from typing import Final

from qlop.model.action.action import ResumeGuest, StartGuest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.hold_table import HOLDS, Awaits
from qlop.model.messages.remedy import has_warning
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder

_ENDED_BY_PEOPLE: Final = frozenset({Awaits.CONSENT, Awaits.RELEASE, Awaits.PERSON, Awaits.RETRY})
_NAME_THEIR_RISK: Final = frozenset({Hold.ADDRESS_IN_USE, Hold.NODE_RETURNED, Hold.NODE_OFFLINE})


def add_risks(builder: PlanBuilder) -> None:
    """Add the risk of a start to these holds, and to each request for such a start."""
    for name, verdict in [*builder.verdicts.items()]:
        held = verdict.verdict
        if not isinstance(held, Held) or name not in builder.inputs.desired.guests:
            continue
        with builder.planning(name):
            guest = _kept_off(builder, builder.inputs.desired.guests[name], held)
            remedy = builder.start_remedy(guest, held.way_out or held.remedy) if guest else ""
            if guest is not None and has_warning(remedy):
                way_out = remedy if held.way_out else ""
                builder.reword_hold(name, replace(held, remedy=remedy, way_out=way_out))
                _add_to_request(builder, guest)


def _kept_off(builder: PlanBuilder, want: DesiredGuest, held: Held) -> ObservedGuest | None:
    """Return the guest that starts if a person follows the remedy of a hold."""
    if HOLDS[held.reason].awaits not in _ENDED_BY_PEOPLE or held.reason in _NAME_THEIR_RISK:
        return None
    if held.is_refused or not held.remedy or want.replica in builder.ownership.successors:
        return None
    guest = builder.ownership.owned.get(want.replica)
    if len(held.to_claim) == 1:  # Of several copies, `qlop claim` starts none beside another.
        guest = builder.inputs.observed.guests.get(held.to_claim[0])
    if guest is None or guest.power in {Power.RUNNING, Power.UNKNOWN}:
        return None
    return guest if want.power is Power.RUNNING else None


def _add_to_request(builder: PlanBuilder, guest: ObservedGuest) -> None:
    for request in [*builder.awaiting_approval.values()]:
        action = request.action
        is_start = isinstance(action, StartGuest | ResumeGuest) and action.vmid == guest.vmid
        if is_start and not any(map(has_warning, request.hints)):
            hint = builder.start_remedy(guest, "Approve the start.")
            builder.request(replace(request, hints=(*request.hints, hint)))
