"""Suggest ``qlop adopt`` if the VMID in a manifest belongs to an unmanaged guest."""

from collections.abc import Iterable
from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.desired.state import DesiredGuest
from qlop.model.text import after_colon
from qlop.model.verdict import Held, Hold
from qlop.planner import adopt_guest


def suggest_adoption(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> None:
    """Add the command for an adoption to the holds of guests whose VMID is in use.

    If the existing guest differs from the manifest, the command shows the differences. There
    is no suggestion for a guest that can't be adopted.
    """
    scratch: PlanBuilder | None = None
    for want in missing:
        held = builder.verdicts[want.name].verdict
        if not isinstance(held, Held) or held.reason is not Hold.NOT_OURS or want.vmid is None:
            continue
        scratch = scratch or PlanBuilder(builder.source)
        preview = adopt_guest.preview_adoption(scratch, want)
        if preview is None or preview.kind is not want.kind:
            continue
        is_template = builder.source.observed.guests[preview.vmid].template
        if is_template or not (preview.fits or preview.changes or preview.reasons):
            continue
        command = f"qlop adopt {want.name}" + ("" if preview.fits else " --dry-run")
        remedy = f"If that is this guest: `{command}`. If not: {after_colon(held.remedy)}"
        builder.reword_hold(want.name, replace(held, remedy=remedy))
