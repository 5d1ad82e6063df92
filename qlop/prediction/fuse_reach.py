"""Tell without a second plan that the approval of all requests can't trip a fuse.

The answer errs only to one side: in doubt a fuse may trip, and the planner decides.
"""

from qlop.model.desired.site_policy import Disruption
from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.verdict import Converged, SubjectVerdict


def may_trip(inputs: PlanInput, plan: Plan) -> bool:
    """Return whether approvals for the requests of ``plan`` may trip a fuse.

    In a plan without work, each guest that waits for something has a hold. So approvals disrupt no
    guest that matches its manifest, and no unmanaged one. If all other guests together stay within
    the lowest limit, no fuse can trip.
    """
    if _has_other_work(plan) or any(not turn.ended_at for turn in inputs.history.turns.values()):
        return True
    declared = [guest for name, guest in plan.verdicts.items() if name in inputs.desired.guests]
    matching = {guest.vmid for guest in declared if _matches(guest)}
    held = [guest for guest in plan.verdicts.values() if not _matches(guest)]
    unsettled = _unsettled_guests(inputs, plan, matching)

    fuse = inputs.desired.cluster.policy.fuse
    without_manifest = unsettled - {guest.vmid for guest in declared}
    if len(without_manifest) > fuse.lost_services:
        return True
    lowest_limit = min(fuse.limit(kind, len(matching)) for kind in Disruption)
    # The fuse counts some guests by their VMID, and some by their name. One guest may have both.
    return len(unsettled) + len(held) > lowest_limit


def _has_other_work(plan: Plan) -> bool:
    """Return whether a plan has work that takes turns with the requests, or reaches many guests."""
    if plan.actions or plan.journal_notes or plan.trial_results or plan.drains or plan.fuses:
        return True
    if any(request.action.subject not in plan.verdicts for request in plan.awaiting_approval):
        return True  # A request on an object, such as a firewall rule.
    return not all(map(_matches, plan.object_verdicts.values()))


def _matches(subject: SubjectVerdict) -> bool:
    return isinstance(subject.verdict, Converged)


def _unsettled_guests(inputs: PlanInput, plan: Plan, matching: set[VmId | None]) -> set[VmId]:
    """Return all guests except the readable ones that match their manifests or are unmanaged."""
    spared = matching | {guest.vmid for guest in plan.unmanaged}
    unsettled = set()
    for vmid, guest in inputs.observed.guests.items():
        if not isinstance(guest.config, Known) or guest.power is Power.UNKNOWN:
            unsettled.add(vmid)
        elif guest.template and guest.config.value.mark is None:
            continue  # The list of unmanaged guests leaves templates out.
        elif vmid not in spared:
            unsettled.add(vmid)
    return unsettled
