"""Never stop, reboot, replace or disconnect the guest in which qlop runs.

Nobody could start it again or undo the change. A live migration is allowed.
"""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.action.action import Action, ConfigureGuest, MigrateGuest, RebootGuest
from qlop.model.action.traits import Downtime, traits_of
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlannedAction
from qlop.model.verdict import Act, Held, Hold


def hold_own_guest(builder: PlanBuilder) -> None:
    """Hold actions that would interrupt the guest that qlop runs in, also approved ones."""
    source = builder.source
    own_guests = {
        vmid: guest
        for vmid, guest in source.observed.guests.items()
        if source.machine.is_guest(guest, source.history.last_known)
    }
    if not own_guests:
        return
    for subject, first in builder.first_actions(interrupts).items():
        guest = own_guests.get(builder.actions[subject][0].action.vmid)
        if guest is not None:
            builder.hold_from(subject, first.id, _left_to_a_person(first.action, guest))
    waiting = [one for one in builder.awaiting_approval.values() if isinstance(one, PlannedAction)]
    for planned in waiting:
        guest = own_guests.get(planned.action.vmid)
        if guest is None or not interrupts(planned):
            continue
        del builder.awaiting_approval[planned.id]
        verdict = builder.verdicts[planned.action.subject].verdict
        if isinstance(verdict, Held | Act):
            builder.reword_hold(planned.action.subject, _left_to_a_person(planned.action, guest))


def interrupts(planned: PlannedAction) -> bool:
    """Return whether an action could stop a guest, or cut it off from the network."""
    match planned.action:
        case MigrateGuest(mode=mode):
            return mode is not MigrationMode.ONLINE
        case ConfigureGuest(set=written, delete=deleted):
            return any(key.startswith("net") for key in (*written, *deleted))
        case _:
            return traits_of(planned.action).downtime in {Downtime.ALWAYS, Downtime.STOPPED}


def _left_to_a_person(action: Action, guest: ObservedGuest) -> Held:
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    match action:
        case RebootGuest():
            remedy = f"Reboot it yourself, on {guest.node}: {tool} reboot {guest.vmid}"
        case ConfigureGuest():
            remedy = "Change its network settings yourself, in PVE."
        case MigrateGuest():
            remedy = f"Shut it down, then move it: {tool} migrate {guest.vmid} NODE"
        case _:
            remedy = "Do it yourself, in PVE, with another qlop or none running."
    return Held(
        reason=Hold.RUNS_QLOP,
        message="qlop runs in this guest, and does not interrupt it.",
        remedy=remedy,
    )
