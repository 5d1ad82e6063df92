"""Discard the pending values of a reboot that a person has refused.

Such a value was approved and written, and then its reboot failed. PVE would apply it at any start.
"""

from dataclasses import replace

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.value_record import checksum
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import allowed_changes, select_fields
from qlop.rules.reverts import fields, removed_keys


def discard(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> tuple[ProposedAction, ...]:
    """Return the write that takes back the pending values which qlop wrote.

    The address of a VM stays: its NIC is in the new network already, and only a boot repairs that.
    """
    values = {
        name: running
        for name, entry in removed_keys.record_of(have).items()
        if not name.startswith("ipconfig")
        and (running := removed_keys.running_value(guest, have, name)) is not None
        and entry.written == checksum(fields.value_of(guest, have, name))
    }
    if not values or want.change_policy.writes_ahead:
        return ()
    bare = select_fields.only_fields(want, have, lambda _: False)
    bare = replace(bare, pool=None, leaves_pool=False)
    writes = allowed_changes.plan_writes(
        builder, fields.with_values(bare, have, values), guest, have
    )
    reason = "the reboot was refused, so the next start must not apply these values"
    return tuple(replace(step, reason=reason) for step in writes.steps)
