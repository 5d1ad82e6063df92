"""Hold options that only root@pam may write, because qlop uses an API token.

PVE accepts or refuses a write as a whole. Without this check, a hook script would prevent all
other changes of the guest, and its creation.
"""

import re
import shlex

from qlop.guests.config.config_diff import ConfigDiff
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.option import is_met
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.verdict import Held, Hold

_SERIAL = re.compile(r"serial\d+")
_DEVICE = re.compile(r"dev\d+")


def hold_back(
    diff: ConfigDiff, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> None:
    """Hold the changes that PVE allows only to root@pam, and keep the others."""
    if not diff.set and not diff.delete:
        return
    for key in missing(want, have):
        value = diff.set.get(key)
        if value is None and key not in diff.delete:
            continue
        change = next(change for change in diff.changes if change.field == key)
        tool = "qm" if want.kind is GuestKind.VM else "pct"
        option = f"--{key} {shlex.quote(value)}" if value is not None else f"--delete {key}"
        diff.hold_back(
            {key},
            Held(
                reason=Hold.DENIED,
                message=f"{key} is {change.old or 'not set'}, should be"
                f" {change.new or 'not set'}. PVE allows this change to root@pam"
                " only, not to API tokens.",
                remedy=f"As root on {guest.node}: `{tool} set {guest.vmid} {option}`. Or"
                " remove it from the manifest.",
            ),
        )


def leave_out(diff: ConfigDiff, want: DesiredGuest, have: GuestConfig) -> None:
    """Remove the changes that PVE allows only to root@pam."""
    for key in missing(want, have):
        diff.leave_out({key})


def start_hold(want: DesiredGuest, have: GuestConfig | None) -> Held | None:
    """Return the hold of the first start of a guest that lacks options for root@pam, else None.

    Without a mount point or a device, the guest may write to the wrong place, or not work at all.
    Options that the manifest ignores or only reports do not matter.
    """
    if want.power is not Power.RUNNING:
        return None
    optional = {ChangeMode.IGNORE, ChangeMode.WARN}
    lacking = [
        key for key in missing(want, have) if want.change_policy.of_field(key) not in optional
    ]
    if not lacking:
        return None
    return Held(
        reason=Hold.DENIED,
        message=f"Not started: {', '.join(lacking)} is not set yet. PVE allows this to"
        " root@pam only, not to API tokens.",
        remedy="Set it by hand (`qlop plan` shows the command), set it in the template,"
        " or remove it from the manifest.",
    )


def missing(want: DesiredGuest, have: GuestConfig | None) -> tuple[str, ...]:
    """Return the options that a guest lacks and that only root@pam may write.

    ``have`` is None for a guest that does not exist yet.
    """
    options = {} if have is None else have.options
    found = [
        key
        for key, value in want.options.items()
        if not is_met(want.kind, key, value, options.get(key))
        and _is_reserved(want, key, value, have)
    ]
    for disk in want.disks:
        if disk.volume is None or not disk.volume.startswith("/"):
            continue  # Only mounts of a path on the node are reserved.
        current = have.disks.get(disk.slot) if have is not None else None
        if current is None or not is_met(
            want.kind, disk.slot, disk.properties, current.properties
        ):
            found.append(disk.slot)
    return tuple(found)


def _is_reserved(
    want: DesiredGuest, key: str, value: OptionValue, have: GuestConfig | None
) -> bool:
    """Return whether only root@pam may give ``key`` this value.

    See ``$check_vm_modify_config_perm`` in qemu-server's ``PVE/API2/Qemu.pm`` and
    ``check_ct_modify_config_perm`` in pve-container's ``PVE/LXC.pm``.
    """
    if key == "hookscript":
        return True
    old = have.options.get(key) if have is not None else None
    match want.kind:
        case GuestKind.VM:
            is_socket = value in ("", "socket") and old in (None, "", "socket")
            return _SERIAL.fullmatch(key) is not None and not is_socket
        case GuestKind.CONTAINER if key == "features":
            options = want.options if have is None else have.options
            is_privileged = options.get("unprivileged") != "1"
            return is_privileged or _changes_more_than_nesting(value, old)
        case GuestKind.CONTAINER:
            return _DEVICE.fullmatch(key) is not None


def _changes_more_than_nesting(value: OptionValue, old: OptionValue | None) -> bool:
    """Return whether a feature other than ``nesting`` changes.

    PVE counts ``keyctl=0`` as a change if ``keyctl`` was not set before.
    """
    wanted = {} if isinstance(value, str) else value
    current = {} if old is None or isinstance(old, str) else old
    return any(
        name != "nesting" and text != current.get(name, "") for name, text in wanted.items()
    )
