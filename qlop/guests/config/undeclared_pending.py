"""Find pending changes that a reboot would apply although no manifest asks for them.

PVE applies all pending changes at a reboot, including those that somebody made in the web
interface and forgot.
"""

from collections.abc import Collection, Iterator

from qlop.guests.config.config_diff import MAC_KEYS
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import nic_text
from qlop.model.guest.guest import GuestKind, Nic
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import change_impact, property_default, render_properties
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import Change


def applied_values(want: DesiredGuest, have: GuestConfig, known: Collection[str]) -> list[str]:
    """Return the pending options except ``known``, with their new values."""
    return [
        f"{key}={_next_value(want.kind, have, key)}" for key in sorted(have.pending - {*known})
    ]


def disconnecting_pending(want: DesiredGuest, have: GuestConfig) -> tuple[Change, ...]:
    """Return the pending changes of NICs that disconnect users and are in no manifest."""
    return tuple(
        change
        for slot in sorted(have.running_nics.keys() & have.pending)
        if want.change_policy.of(slot, Impact.DISCONNECT) is not ChangeMode.IGNORE
        for change in _nic_change(want, have.running_nics[slot], have.nics.get(slot))
    )


def strictest_pending_mode(
    policy: ChangePolicy, have: GuestConfig, known: Collection[str]
) -> ChangeMode:
    """Return the strictest policy of all pending options except ``known``.

    Options with ``warn`` or ``ignore`` never prevent a reboot.
    """
    modes = {policy.of(key, Impact.REBOOT) for key in have.pending - {*known}}
    return strictest(ChangeMode.DO, *(modes - {ChangeMode.WARN, ChangeMode.IGNORE}))


def _nic_change(want: DesiredGuest, now: Nic, later: Nic | None) -> Iterator[Change]:
    """Yield the change of a NIC if properties that are not in the manifest disconnect users."""
    old = nic_text(want.kind, now.mac, now.properties)
    if later is None:
        yield Change(field=now.slot, old=old, new="", impact=Impact.DISCONNECT)
        return
    declared = next((nic for nic in want.nics if nic.slot == now.slot), None)
    in_manifest = declared.properties if declared is not None else {}
    wanted = {
        name: later.properties.get(name, property_default(want.kind, now.slot, name))
        for name in sorted(now.properties.keys() | later.properties.keys())
        if name not in in_manifest
    }
    if later.mac != now.mac and (declared is None or declared.mac is None):
        wanted[MAC_KEYS[want.kind]] = later.mac
    if change_impact(want.kind, now.slot, wanted, now.properties) is Impact.DISCONNECT:
        new = nic_text(want.kind, later.mac, later.properties)
        yield Change(field=now.slot, old=old, new=new, impact=Impact.DISCONNECT)


def _next_value(kind: GuestKind, have: GuestConfig, key: str) -> str:
    if key in have.nics:
        return nic_text(kind, have.nics[key].mac, have.nics[key].properties)
    if key in have.disks:
        return render_properties(have.disks[key].properties)
    value = have.options.get(key, "")
    return value if isinstance(value, str) else render_properties(value)
