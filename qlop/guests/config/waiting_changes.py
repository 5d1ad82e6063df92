"""Find the changes that the users of a guest have to agree to, however they would take effect.

A start after a crash, a replacement and a swap give a guest its manifest without a reboot.
"""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.config import allowed_changes, config_diff, reboot_writes
from qlop.guests.ownership.marks import config_of
from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Change


def modes(want: DesiredGuest, guest: ObservedGuest) -> dict[Change, ChangeMode]:
    """Return each change with the impact and the mode that it has while the guest runs."""
    if guest.kind is not want.kind:
        return {}
    have, policy = config_of(guest), want.change_policy
    running = replace(guest, power=Power.RUNNING)
    diff = config_diff.config_diff(allowed_changes.without_ignored(want, have), running, have)
    rebooting = reboot_writes.needing_reboot(diff, want.kind, have)
    return {
        one: strictest(
            policy.of(one.field, one.impact),
            policy.of(one.field, Impact.REBOOT) if one.field in rebooting else ChangeMode.DO,
        )
        for one in (*diff.changes, *(change for _, _, change in diff.grow))
        if one.field != config_diff.OWNER_MARK
    }


def asking(want: DesiredGuest, guest: ObservedGuest) -> list[Change]:
    """Return the changes that need an approval while the guest runs."""
    return [one for one, mode in modes(want, guest).items() if mode is ChangeMode.ASK]


def has_refusal(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a person has refused a change of a guest.

    Another commit gives the request another id, although it may still have the refused value.
    """
    return any(
        order.is_refusal and does(order.action, verb, want.name)
        for order in builder.orders.approvals.values()
        for verb in (Verb.CONFIGURE, Verb.REBOOT)
    )
