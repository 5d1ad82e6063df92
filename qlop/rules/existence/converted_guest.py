"""Hold a managed guest that somebody has converted to a template."""

from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence.missing_guest import ask_for_last_backup, why_manifest_stays
from qlop.rules.preconditions import availability


def hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest that is a template now, None for all others."""
    if not guest.template:
        return None
    remedy: str = (
        "Remove the owner mark (the line with qlop/v1) from its notes. Then create an empty guest with"
        f" `qlop recreate {want.name}`."
    )
    if isinstance(want.source, ExistingSource):
        remedy = "To get the guest back, make a full clone of the template, and adopt that."
    forget = command("qlop", "forget", want.name)
    if not why_manifest_stays(builder, want):
        ask_for_last_backup(builder, want)
        remedy = Remedy(remedy, " If it was converted on purpose: ", forget, ".")
    return availability.new_clone_hold(builder, guest, "The guest") or Held(
        reason=Hold.IS_TEMPLATE, message="The guest was converted to a template.", remedy=remedy
    )
