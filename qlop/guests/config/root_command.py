"""Return commands for root. Each is one line, is safe to paste, and can be repeated."""

import shlex
from collections.abc import Mapping

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import base_of
from qlop.model.observed.state import GuestConfig, ObservedGuest

_DELETE_LINES = r"1,/^\[/{/^lxc\.environment\.runtime/!{/^lxc\./d}}"
"""For sed: snapshots and pending changes follow the first ``[``. The variables are the option ``env``."""


def line(words: list[str], options: Mapping[str, str]) -> str:
    """Return a command with its options."""
    return shlex.join(
        [*words, *(word for key in sorted(options) for word in (f"--{key}", options[key]))]
    )


def set_options(guest: ObservedGuest, have: GuestConfig, values: Mapping[str, str]) -> str:
    """Return the commands that write options. An empty value removes its option."""
    words = ["qm" if guest.kind is GuestKind.VM else "pct", "set", str(guest.vmid)]
    options = {key: value for key, value in values.items() if value and key != "lxc"}
    if removed := sorted(values.keys() - options.keys() - {"lxc"}):
        options["delete"] = ",".join(removed)
    commands = [line(words, options)] if options else []
    if have.options.get("protection") == "1" and "mp" in map(base_of, options):
        # PVE refuses changes of the volumes of a protected container.
        commands = [line(words, {"protection": "0"}), line(words, {**options, "protection": "1"})]
    if "lxc" in values:
        commands.append(_set_lines(guest, values["lxc"]))
    return " && ".join(commands)


def _set_lines(guest: ObservedGuest, lines: str) -> str:
    """Return the command that replaces the ``lxc.*`` lines, for which ``pct`` has no option.

    It holds PVE's lock of the file (``config_file_lock`` in PVE/LXC/Config.pm). PVE moves the lines
    to the end of their section when it writes the file again.
    """
    texts = (one.replace(" =", ":", 1).replace("\\", "\\\\") for one in lines.splitlines())
    scripts = [*(f"1i {text}" for text in texts), _DELETE_LINES]
    return shlex.join(
        [
            *("flock", f"/run/lock/lxc/pve-config-{guest.vmid}.lock", "sed", "-i"),
            *(word for script in scripts for word in ("-e", script)),
            f"/etc/pve/lxc/{guest.vmid}.conf",
        ]
    )
