"""Check what goes with a write: its reboot, and the value record in the notes."""

from collections.abc import Iterator

from qlop.model.action.action import ConfigureGuest, RebootGuest, RestartGuest
from qlop.model.guest.option import is_met
from qlop.model.guest.owner_mark import parse_mark, strip_mark
from qlop.model.messages.finding import Finding
from qlop.model.observed.config_versions import as_running, as_written
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import NOTES, Plan, PlanInput, PlannedAction
from qlop.safety.finding import refused
from qlop.safety.managed_guests import known_config


def check_notes(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the writes whose value record would change other parts of the notes."""
    for planned in plan.on_guests:
        write, guest = planned.action, source.observed.guests.get(planned.action.vmid)
        have = known_config(guest) if guest is not None else None
        if planned.notes and isinstance(write, ConfigureGuest) and have is not None:
            both = (planned.notes, write.set.get(NOTES, str(have.options.get(NOTES, ""))))
            if len({(strip_mark(one), parse_mark(one)) for one in both}) > 1:
                yield refused(planned, "notes", "would change more than the value record")


def last_reboots(plan: Plan) -> dict[int, PlannedAction]:
    """Return the reboot or restart of each guest whose actions end with one, by VMID."""
    last = {planned.action.vmid: planned for planned in plan.on_guests}
    return {
        vmid: one
        for vmid, one in last.items()
        if isinstance(one.action, RebootGuest | RestartGuest)
    }


def left_pending(write: ConfigureGuest, have: GuestConfig, key: str) -> bool:
    """Return whether a write gives an option a value that is neither in effect nor pending yet."""
    if key not in have.pending:
        return True
    if have.running is None or key == "env":  # The running value is not known exactly.
        return False
    new, *known = (
        _parts(one, key)
        for one in (as_written(write.kind, have, write.set, write.delete), as_running(have), have)
    )
    return new != known[0] and not all(
        any(
            is_met(write.kind, key, {name: new.get(name, "")}, old)
            if name
            else is_met(write.kind, key, new.get("", ""), old.get(""))
            for old in known
        )
        for name in {*new, *known[1]}
    )


def _parts(have: GuestConfig, key: str) -> dict[str, str]:
    device = have.disks.get(key) or have.nics.get(key)
    value = device.properties if device is not None else have.options.get(key, {})
    return {"": value} if isinstance(value, str) else dict(value)
