"""Stop managing a guest that a person has released, by removing its owner mark.

Older backups and snapshots of the guest still have the mark.
"""

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OWN_TAG, strip_mark
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Held
from qlop.rules.adoption import mark_write
from qlop.rules.adoption.mark_write import option_text
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.config.config_diff import change_of
from qlop.rules.ownership.marks import config_of, mark_of


def plan_guest(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, guest: ObservedGuest
) -> bool:
    """Plan the release of a guest; return False if nobody ordered it."""
    order = builder.orders.releases.get(guest.vmid)
    if order is None or order.replica != replica:
        return False
    is_leaving = any(one.is_leaving for one in builder.orders.freezes)
    want = None if is_leaving else builder.inputs.desired.guests.get(name)
    held = mark_write.why_not_writable(
        builder, guest, f"Guest {guest.vmid} will be released"
    ) or _recreation_hold(want, guest)
    steps = () if held is not None else (_unmarking(name, guest, by=order.by),)
    builder.add_actions(name, guest.vmid, replica, Proposal(steps=steps, held=held))
    return True


def _recreation_hold(want: DesiredGuest | None, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest that qlop would create again after the release."""
    if want is None or want.vmid == guest.vmid:
        return None
    return mark_write.not_possible(
        "The guest can't be released: qlop would then create a new one for"
        f" its manifest, which does not say vmid: {guest.vmid}.",
        f"Remove the manifest, or add vmid: {guest.vmid} to it.",
    )


def _unmarking(name: GuestName, guest: ObservedGuest, *, by: str) -> ProposedAction:
    """Return the action that removes the owner mark and the tag of qlop."""
    have = config_of(guest)
    changes = [change_of("owner mark", mark_of(guest).hardware_id, "", Impact.NONE)]
    options = {"description": strip_mark(option_text(have, "description"))}
    old_tags = option_text(have, "tags")
    if OWN_TAG in old_tags.split(";"):
        options["tags"] = ";".join(tag for tag in old_tags.split(";") if tag != OWN_TAG)
        changes.append(change_of("tags", old_tags, options["tags"], Impact.NONE))
    return mark_write.owner_step(
        name,
        guest,
        have,
        written={key: value for key, value in options.items() if value},
        deleted=tuple(key for key, value in options.items() if not value),
        changes=changes,
        reason=f"{by} ordered the release",
    )
