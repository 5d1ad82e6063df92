"""Give a guest the notes that people wrote for the one that it succeeds, or that its backup has.

qlop writes them itself before the first start, because a command for root must not contain them.
"""

from dataclasses import replace

from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.owner_mark import strip_mark
from qlop.model.observed.state import BackupContent, GuestConfig, ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import NOTES
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of, mark_of


def of_people(want: DesiredGuest, config: GuestConfig) -> str:
    """Return the notes in a configuration, unless qlop would undo an edit of them."""
    if NOTES in want.options and not want.change_policy.asks_by_hand:
        return ""
    return strip_mark(str(config.options.get(NOTES, "")))


def added_to(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    old: ObservedGuest | None = None,
) -> DesiredGuest:
    """Return ``want`` with the notes that ``guest`` inherits. ``old`` is the guest still in use."""
    order = builder.orders.restores.get(want.replica)
    own = of_people(want, config_of(guest))
    watched = builder.watched.get(guest.vmid)
    is_edited = want.change_policy.of_field(NOTES) is ChangeMode.IGNORE  # See ``edited_notes``.
    if order and old is None and builder.last_starts.get(want.name, order.at) > order.at:
        order = None  # The restored guest is in use, so its notes are those of any other.
    if isinstance(order, Restore) and order.replaces != guest.vmid:
        content = content_of(builder, order.volume)
        saved = of_people(want, content.config) if isinstance(content, BackupContent) else ""
        text = own or saved
    elif old is not None and (is_edited or NOTES not in want.options):
        text = of_people(want, config_of(old))
    elif is_edited or (mark_of(guest).generation and watched and watched.values is None):
        text = own  # It has got them before its turn.
    else:
        return want
    return replace(want, options={**want.options, NOTES: text}) if text else want
