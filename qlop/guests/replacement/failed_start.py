"""Name the way back for a restored guest that has replaced another one, and does not start."""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.ownership.marks import mark_of
from qlop.guests.ownership.ownership import previous
from qlop.model.desired.source_name import is_restored
from qlop.model.guest.guest import Power
from qlop.model.verdict import Held, Hold


def recommend_undo(builder: PlanBuilder) -> None:
    """Add ``qlop restore --undo`` to the hold of each such guest."""
    for replica in sorted(builder.ownership.predecessors):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        old = previous(builder.ownership, replica)
        if want is None or guest is None or old is None:
            continue
        held = builder.verdicts[want.name].verdict
        is_down = want.power is Power.RUNNING and guest.power is Power.STOPPED
        is_swapped = is_restored(mark_of(old).next_build)
        if is_down and is_swapped and isinstance(held, Held) and held.reason is Hold.BACKOFF:
            remedy = (
                f"{held.remedy} To return to guest {old.vmid}, with its data from before the swap:"
                f" `qlop restore {want.name} --undo`."
            )
            builder.reword_hold(want.name, replace(held, remedy=remedy))
