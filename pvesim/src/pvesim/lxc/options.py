"""Describe the options of containers: types, defaults, permissions, network interfaces.

The lists are from ``pve-container src/PVE/LXC/Config.pm`` and ``src/PVE/LXC.pm``.
"""

import functools
import re
from collections.abc import Iterable, Mapping

from pvesim.core.access import denied
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.guests import drives
from pvesim.messages import Row
from pvesim.qemu import options as qemu_options
from pvesim.schema import schema
from pvesim.schema.params import as_digit

FAST = {
    "description",
    "onboot",
    "startup",
    "protection",
    "hostname",
    "hookscript",
    "cores",
    "tags",
    "lock",
}
"""Options that a running container always accepts at once."""

LIVE = {"cpulimit", "cpuunits", "memory", "swap"}
"""Options that change the control group of a running container."""

_NOT_OPTIONS = {"delete", "digest", "revert", "node", "vmid"}


def exists(option: str) -> bool:
    """Return whether a container has an option of this name."""
    route = schema.table().route("PUT", "/nodes/x/lxc/100/config")
    return option not in _NOT_OPTIONS and route.spec(option) is not None


@functools.cache
def integer_options() -> frozenset[str]:
    """Return the options that are shown as numbers."""
    route = schema.table().route("PUT", "/nodes/x/lxc/100/config")
    names = {name for name, spec in route.params.items() if spec.type in {"i", "b"}}
    return frozenset(names | {"snaptime"})


def shown(config: Mapping[str, str]) -> Row:
    """Return a section of the configuration as the API shows it."""
    row: Row = {}
    for key, value in config.items():
        if key == "description":
            if text := value.rstrip("\n"):
                row[key] = text + "\n"
        elif not key.startswith("lxc."):
            row[key] = qemu_options.shown_value(key, value, integer_options())
    return row


def print_net(world: World, value: str) -> str:
    """Return a network interface as PVE stores it. Without a MAC address it gets a new one."""
    net = drives.parse(value, "name")
    net.setdefault("hwaddr", qemu_options.new_mac(world))
    net["hwaddr"] = net["hwaddr"].upper()
    net.setdefault("type", "veth")
    rest = ",".join(f"{key}={net[key]}" for key in sorted(net) if key != "name")
    return f"name={net['name']},{rest}"


def memory_bytes(config: Mapping[str, str]) -> int:
    """Return a container's memory."""
    return int(config.get("memory", "512")) * 1024**2


def swap_bytes(config: Mapping[str, str]) -> int:
    """Return a container's swap."""
    return int(config.get("swap", "0")) * 1024**2


def cpus(config: Mapping[str, str], host_cores: int) -> float:
    """Return how many processors a container may use: its cores, its limit, or all."""
    limit = float(config.get("cpulimit", "0"))
    number = float(config.get("cores", "0")) or limit or host_cores
    return int(number) if number == int(number) else number


def check_permissions(
    call: Call,
    options: Iterable[str],
    config: Mapping[str, str],
    *,
    unprivileged: bool,
    pool: str,
    before: Mapping[str, str] | None = None,
) -> None:
    """Refuse the call unless the caller may give each of ``options`` its value in ``config``."""
    if call.who.is_root:
        return
    path = f"/vms/{call.vmid}"
    for option in sorted(options):
        if option == "tags":
            continue  # ``tags.check`` checks each tag.
        if option.startswith("dev") and option[3:].isdigit():
            raise denied("configuring device passthrough is only allowed for root@pam")
        if option == "hookscript":
            raise denied("changing the hookscript is only allowed for root@pam")
        if option == "features":
            old, new = (one.get(option, "") for one in (before or {}, config))
            _check_features(old, new, unprivileged=unprivileged)
        if drives.is_mount(option) and option in config:
            volume = drives.parse(config[option]).get("file", "")
            if volume.startswith("/"):
                kind = "device" if volume.startswith("/dev/") else "bind"
                raise denied(f"mount point type {kind} is only allowed for root@pam")
        if not (pool and call.may(f"/pool/{pool}", *_privilege(option))):
            call.demand(path, *_privilege(option))


def _privilege(option: str) -> tuple[str, ...]:
    if option in {"cores", "cpuunits", "cpulimit"}:
        return ("VM.Config.CPU",)
    if drives.is_mount(option) or option.startswith("unused"):
        return ("VM.Config.Disk",)
    if option in {"memory", "swap"}:
        return ("VM.Config.Memory",)
    if re.fullmatch(r"net\d+", option) or option in {"nameserver", "searchdomain", "hostname"}:
        return ("VM.Config.Network",)
    return ("VM.Allocate" if option == "features" else "VM.Config.Options",)


def _check_features(old: str, new: str, *, unprivileged: bool) -> None:
    if not unprivileged:
        raise denied(
            "changing feature flags for privileged container is only allowed for root@pam"
        )
    before, after = (
        {(name, as_digit(text)) for name, text in drives.parse(value, "nesting").items()}
        for value in (old, new)
    )
    if {name for name, _ in before ^ after} - {"nesting"}:
        raise denied("changing feature flags (except nesting) is only allowed for root@pam")
