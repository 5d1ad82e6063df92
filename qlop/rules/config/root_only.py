"""Hold options that only root@pam may write, because qlop uses an API token.

PVE accepts or refuses a write as a whole. Without this check, a hook script would prevent all
other changes of the guest, and its creation.
"""

import re
import shlex
from collections.abc import Collection, Mapping

from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import node_device
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.option import base_of, is_met
from qlop.model.guest.option_rule import Right
from qlop.model.guest.option_table import DISK_BASES, options_where
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan import change_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import Capacity
from qlop.rules.config import select_fields
from qlop.rules.config.config_diff import ConfigDiff

_SERIAL = re.compile(r"serial\d+")
_DEVICE = re.compile(r"dev\d+")
ALWAYS = options_where(lambda rule: rule.right is Right.ROOT)
"""The options that a token can't write with any value."""

NOT_STARTED = Held(
    reason=Hold.DENIED,
    message="qlop starts the guest only after root has made this change.",
    remedy="",
)
"""The hold of a first start, after the hold that has the command."""


def hold_back(
    diff: ConfigDiff,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    capacity: Capacity | None = None,
) -> None:
    """Hold the changes that PVE allows only to root@pam, with one command for all of them."""
    if not diff.set and not diff.delete:
        return
    written = {*diff.set, *diff.delete}
    keys = written & {*missing(want, have), *(by_version(written, capacity) if capacity else ())}
    if not keys:
        return
    values = {key: diff.set.get(key, "") for key in keys}
    differences = [
        "The lxc.* lines differ from the manifest."
        if change.field == "lxc"
        else f"{'; '.join(change_text.mismatches(want.kind, [change]))}."
        for change in diff.changes
        if change.field in keys
    ]
    these, them = ("this change", "it") if len(keys) == 1 else ("these changes", "them")
    is_later = diff.is_running and any(needs_edit(*item) for item in values.items())
    later = " Then restart the guest." if is_later else ""
    command = set_options(guest, have, values)
    way_back = f"remove {them} from the manifest"
    if keys <= {*diff.delete}:
        way_back = f"write {them} into the manifest again"
    diff.hold_back(
        keys,
        Held(
            reason=Hold.DENIED,
            message=f"{' '.join(differences)} PVE allows {these} to root@pam only, not to API"
            " tokens.",
            remedy=f"As root on {guest.node}: `{command}`.{later} Or {way_back}.",
        ),
    )


def by_version(keys: Collection[str], capacity: Capacity) -> tuple[str, ...]:
    """Return the options that tokens may write only in a newer PVE (``check_rng_perm``)."""
    rights = capacity.token_rights() if "rng0" in keys else None
    return ("rng0",) if rights is not None and rights.version < (8, 4) else ()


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
        for key, value in select_fields.with_removals(want, have).options.items()
        if not is_met(want.kind, key, value, options.get(key))
        and _is_reserved(want, key, value, have)
    ]
    for disk in want.disks:
        has_no_owner = disk.existing_volume and node_device.owner_of(disk.existing_volume) is None
        if not has_no_owner and not (disk.volume or "").startswith("/"):
            continue  # A token may use a volume with a VMID in its name.
        current = have.disks.get(disk.slot) if have is not None else None
        if current is None or not is_met(
            want.kind, disk.slot, disk.properties, current.properties
        ):
            found.append(disk.slot)
    return tuple(found)


def refused_at_creation(want: DesiredGuest) -> tuple[str, ...]:
    """Return the options that a token must not send for a new guest, even with their defaults."""
    reserved = (key for key, value in want.options.items() if _is_reserved(want, key, value, None))
    return (*missing(want, None), *reserved)


def _is_reserved(
    want: DesiredGuest, key: str, value: OptionValue, have: GuestConfig | None
) -> bool:
    """Return whether only root@pam may give ``key`` this value.

    See ``$check_vm_modify_config_perm`` in qemu-server's ``PVE/API2/Qemu.pm`` and
    ``check_ct_modify_config_perm`` in pve-container's ``PVE/LXC.pm``.
    """
    if key in ALWAYS:
        return True
    old = have.options.get(key) if have is not None else None
    match want.kind:
        case GuestKind.VM:
            is_socket = value in ("", "socket") and old in (None, "", "socket")
            is_port = _SERIAL.fullmatch(key) is not None and not is_socket
            return is_port or _needs_node(key, value) or _needs_node(key, old or "")
        case GuestKind.CONTAINER if key == "features":
            options = want.options if have is None else have.options
            is_privileged = options.get("unprivileged") != "1"
            running = as_running(have).options.get(key) if have is not None else None
            return is_privileged or _changes_more_than_nesting(value, old, running)
        case GuestKind.CONTAINER:
            return _DEVICE.fullmatch(key) is not None


def _needs_node(key: str, value: OptionValue) -> bool:
    """Return whether a device of a VM has a raw address, or a ROM from a file of the node."""
    return node_device.is_raw(key, value) or bool(
        not isinstance(value, str) and value.get("romfile")
    )


def _changes_more_than_nesting(
    value: OptionValue, old: OptionValue | None, running: OptionValue | None
) -> bool:
    """Return whether a feature other than ``nesting`` changes.

    PVE counts ``keyctl=0`` as a change if ``keyctl`` was not set before. A write also sends the
    pending features again, and PVE compares them with the running ones.
    """
    wanted, current, in_effect = (
        one if isinstance(one, Mapping) else {} for one in (value, old, running)
    )
    return any(
        len({wanted.get(name, current.get(name, "")), current.get(name, ""), text}) > 1
        for name, text in (dict.fromkeys({**wanted, **current}, "") | dict(in_effect)).items()
        if name != "nesting"
    )


# Return commands for root. Each is one line, is safe to paste, and can be repeated.

_FILES = {
    GuestKind.VM: ("/var/lock/qemu-server/lock-{}.conf", "/etc/pve/qemu-server/{}.conf"),
    GuestKind.CONTAINER: ("/run/lock/lxc/pve-config-{}.lock", "/etc/pve/lxc/{}.conf"),
}
"""PVE's lock of a configuration (``config_file_lock``), and its file."""

_DELETE_RAW_LINES = r"/^lxc\.environment\.runtime/!{/^lxc\./d}"
"""For sed. The variables are the option ``env``."""


def command_line(words: list[str], options: Mapping[str, str]) -> str:
    """Return a command with its options."""
    return shlex.join(
        [*words, *(word for key in sorted(options) for word in (f"--{key}", options[key]))]
    )


def set_options(guest: ObservedGuest, have: GuestConfig, values: Mapping[str, str]) -> str:
    """Return the commands that write options. An empty value removes its option."""
    words = ["qm" if guest.kind is GuestKind.VM else "pct", "set", str(guest.vmid)]
    in_file = {key: value for key, value in values.items() if needs_edit(key, value)}
    options = {key: value for key, value in values.items() if value and key not in in_file}
    if removed := sorted(values.keys() - options.keys() - in_file.keys()):
        options["delete"] = ",".join(removed)
    commands = [command_line(words, options)] if options else []
    if have.options.get("protection") == "1" and "mp" in map(base_of, options):
        # PVE refuses changes of the volumes of a protected container.
        commands = [
            command_line(words, {"protection": "0"}),
            command_line(words, {**options, "protection": "1"}),
        ]
    pending = [key for key in removed if key in have.pending and key in have.options]
    if pending and guest.kind is GuestKind.CONTAINER:  # A deletion would leave the pending value.
        commands.insert(0, command_line(words, {"revert": ",".join(pending)}))
    return " && ".join([*commands, _edit(guest, in_file)] if in_file else commands)


def needs_edit(key: str, value: str) -> bool:
    """Return whether only the file takes an option: ``lxc.*`` lines, and an ISO file as a disk."""
    is_iso = ":iso/" in value and "media=disk" in value.split(",")
    return key == "lxc" or (is_iso and base_of(key) in DISK_BASES[GuestKind.VM])


def _edit(guest: ObservedGuest, values: Mapping[str, str]) -> str:
    """Return the command that replaces options in the file, while it holds PVE's lock.

    Snapshots and pending changes follow the first ``[``, and stay as they are. PVE sorts the lines
    when it writes the file again.
    """
    lines, deletions = [], []
    for key, value in sorted(values.items()):
        if key == "lxc":
            lines += [raw.replace(" =", ":", 1) for raw in value.splitlines()]
            deletions.append(_DELETE_RAW_LINES)
        else:
            lines.append(f"{key}: {value}")
            deletions.append(f"/^{key}:/d")
    scripts = ["1i " + one.replace("\\", "\\\\") for one in lines]
    scripts += [rf"1,/^\[/{{{deletion}}}" for deletion in deletions]
    lock, file = (path.format(guest.vmid) for path in _FILES[guest.kind])
    arguments = (word for script in scripts for word in ("-e", script))
    return shlex.join(["flock", lock, "sed", "-i", *arguments, file])
