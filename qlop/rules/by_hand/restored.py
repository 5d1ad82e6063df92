"""Give a restored guest the undecided changes of the guest before it. A restore answers no question."""

from collections.abc import Collection
from dataclasses import replace

from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import POWER
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.history.by_hand import HandChange, Watched
from qlop.model.observed.config_versions import as_written
from qlop.model.observed.state import ObservedGuest
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand.values import OF_VOLUME, Fields
from qlop.rules.config import select_fields
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields


def undecided(want: DesiredGuest | None, record: Watched | None) -> tuple[HandChange, ...]:
    """Return the changes that outlast a restore."""
    if want is None or record is None or not want.change_policy.asks_by_hand:
        return ()
    return tuple(change for change in settings(record) if change.approval is None)


def settings(record: Watched) -> list[HandChange]:
    """Return the open changes, except a stop and *Disconnect*: the next guest has to serve users."""
    return [
        change for change in record.open if change.field != POWER and not change.is_disconnection
    ]


def lacks_changes(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether a guest has just come from a backup that is older than an undecided change."""
    record = builder.inputs.history.watched.get(guest.vmid)
    if record is None or record.values is not None or guest.power is not Power.STOPPED:
        return False
    changes = undecided(want, record)
    is_restored = bool(changes) and builder.since_last_start(want.name, Verb.RESTORE)
    return is_restored and bool(_lacking(want, guest, changes))


def with_changes(
    want: DesiredGuest, guest: ObservedGuest, changes: Collection[HandChange]
) -> DesiredGuest:
    """Return ``want`` with the values of these changes. Disks and secrets stay as in the backup."""
    if not changes:
        return want
    have, values = config_of(guest), fields.Values()
    lacking = _lacking(want, guest, changes)
    want = select_fields.without_fields(want, have, {one.field for one in changes})
    for one in lacking:
        if "." in one.field or not fields.is_nic(one.field):
            values[one.field] = one.after
        elif one.after:
            added = as_written(guest.kind, have, {one.field: one.after}, ())
            values |= fields.below(one.field, fields.properties_of(added, one.field))
        else:
            want = replace(want, nics=tuple(nic for nic in want.nics if nic.slot != one.field))
    return fields.with_values(want, have, values)


def _lacking(
    want: DesiredGuest, guest: ObservedGuest, changes: Collection[HandChange]
) -> list[HandChange]:
    """Return the changes that a guest does not have, and that a write can give it."""
    live = Fields(want, guest, config_of(guest))

    def is_lacking(name: str, value: str) -> bool:
        key = fields.key_of(name)
        if live.is_slot(name):
            return fields.is_nic(name) and bool(live.value(name)) is not bool(value)
        has_device = not live.is_slot(key) or bool(live.value(key))
        is_met = name.endswith(OF_VOLUME) or fields.has_value(guest, live.have, name, value)
        return has_device and not is_met

    return [one for one in changes if not one.is_secret and is_lacking(one.field, one.after)]
