"""Check what goes with a write: its reboot, the value record in the notes, and ``ciupgrade``."""

from collections.abc import Iterator

from qlop.cycle.safety.finding import refused
from qlop.cycle.safety.managed_guests import known_config
from qlop.model.action.action import ConfigureGuest, RebootGuest, RestartGuest
from qlop.model.guest.device import UPGRADE_OPTION
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import is_met
from qlop.model.guest.owner_mark import parse_mark, strip_mark
from qlop.model.messages.finding import Finding
from qlop.model.observed.config_versions import as_running, as_written
from qlop.model.observed.state import GuestConfig
from qlop.model.orders.active_orders import Orders
from qlop.model.plan.plan import NOTES, Plan, PlanInput, PlannedAction

_PLAIN = ""
"""The name for the value of an option that has no properties, such as ``cores``."""


def check_notes(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the writes whose value record would change other parts of the notes."""
    for planned in plan.on_guests:
        write = planned.action
        if not planned.notes or not isinstance(write, ConfigureGuest):
            continue
        have = known_config(inputs.observed.guests.get(write.vmid))
        if have is None:
            continue
        present_notes = str(have.options.get(NOTES, ""))
        intended_notes = write.set.get(NOTES, present_notes)
        # ``planned.notes`` is sent in their place. Both comparisons ignore the value record.
        has_same_text = strip_mark(planned.notes) == strip_mark(intended_notes)
        has_same_mark = parse_mark(planned.notes) == parse_mark(intended_notes)
        if not has_same_text or not has_same_mark:
            yield refused(planned, "notes", "would change more than the value record")


def check_upgrades(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the writes that choose cloud-init's upgrade of packages, although the manifest does."""
    for planned in plan.on_guests:
        want = inputs.desired.guests.get(planned.action.subject)
        if planned.upgrade is not None and (want is None or UPGRADE_OPTION in want.options):
            yield refused(planned, "upgrade", "would overrule cloudInit.upgrade of the manifest")


def last_reboots(orders: Orders, plan: Plan) -> dict[int, PlannedAction]:
    """Return the reboot of each guest whose actions end with one, by VMID.

    A restart is such a reboot only if its order asks for waiting changes.
    """
    last_actions = {planned.action.vmid: planned for planned in plan.on_guests}
    with_changes = {order.id for order in orders.restarts.values() if order.changes}
    return {
        vmid: planned
        for vmid, planned in last_actions.items()
        if isinstance(planned.action, RebootGuest)
        or (isinstance(planned.action, RestartGuest) and planned.action.order in with_changes)
    }


def left_pending(write: ConfigureGuest, have: GuestConfig, key: str) -> bool:
    """Return whether a write gives an option a value that is neither in effect nor pending yet.

    ``key`` is an option that the write changes, and that needs a reboot.
    """
    if key not in have.pending:
        return True  # Nothing was pending, so this write is what makes the option pending.
    if have.running is None or key == "env":
        # The value in effect is not known exactly, so the write may only return to it.
        return False
    written = _properties(as_written(write.kind, have, write.set, write.delete), key)
    running = _properties(as_running(have), key)
    pending = _properties(have, key)
    if written == running:
        return False  # The write only takes back the pending change.

    # A write may take back one property of an option, and keep another one pending. That adds
    # nothing new, so each property is compared by itself.
    for name in written.keys() | pending.keys():
        value = written.get(name, "")
        is_in_effect = _has_value(write.kind, key, running, name, value)
        is_pending = _has_value(write.kind, key, pending, name, value)
        if not is_in_effect and not is_pending:
            return True
    return False


def _properties(have: GuestConfig, key: str) -> dict[str, str]:
    """Return the properties of an option or device. A plain value has the name ``_PLAIN``."""
    device = have.disks.get(key) or have.nics.get(key)
    if device is not None:
        return dict(device.properties)
    value = have.options.get(key, {})
    if isinstance(value, str):
        return {_PLAIN: value}
    return dict(value)


def _has_value(
    kind: GuestKind, key: str, properties: dict[str, str], name: str, value: str
) -> bool:
    """Return whether the property ``name`` of the option ``key`` has a value, also by default."""
    if name == _PLAIN:
        return is_met(kind, key, value, properties.get(_PLAIN))
    return is_met(kind, key, {name: value}, properties)
