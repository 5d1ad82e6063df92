"""Return commands for root. Each is one line, is safe to paste, and can be repeated."""

import shlex
from collections.abc import Mapping

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.observed.state import GuestConfig, ObservedGuest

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
        raw = [one.replace(" =", ":", 1) for one in value.splitlines()]
        lines += raw if key == "lxc" else [f"{key}: {value}"]
        deletions.append(_DELETE_RAW_LINES if key == "lxc" else f"/^{key}:/d")
    scripts = ["1i " + one.replace("\\", "\\\\") for one in lines]
    scripts += [rf"1,/^\[/{{{deletion}}}" for deletion in deletions]
    lock, file = (path.format(guest.vmid) for path in _FILES[guest.kind])
    arguments = (word for script in scripts for word in ("-e", script))
    return shlex.join(["flock", lock, "sed", "-i", *arguments, file])
