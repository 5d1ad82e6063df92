"""In any cluster, a guest exists, is missing, or its restore is refused with a reason and a command."""

import re

from qlop.cycle.controller.cycle import CycleResult
from qlop.model.messages.command_error import CommandError
from qlop.model.status.status import BEFORE_FIRST_CYCLE
from qlop.model.verdict import held_in
from qlop.recovery import guest_in_use, restore_orders
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.worlds import worlds


@for_all(worlds())
def test_refusal_has_the_reason_of_the_hold_and_a_command(world: PlannedWorld) -> None:
    source, plan = world.source, world.plan
    seen = CycleResult(status=BEFORE_FIRST_CYCLE, plan=plan, inputs=source)

    for name, want in source.desired.guests.items():
        if restore_orders.is_missing(seen, name):
            continue
        found = _guest_or_refusal(seen, want)
        if isinstance(found, CommandError):
            held = held_in(plan.verdicts[name].verdict)
            assert held is None or held.message in str(found)
            assert re.search(r"`qlop \w+", found.remedy)
        else:
            assert source.observed.is_online(found.node)


def _guest_or_refusal(seen, want):
    try:
        return guest_in_use.existing(seen, want)
    except CommandError as error:
        return error
