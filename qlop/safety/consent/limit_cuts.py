"""Find the limits that a write cuts, from its values. The impact in the plan does not count."""

from collections.abc import Iterator, Mapping
from math import inf

from qlop.model.action.action import ConfigureGuest
from qlop.model.guest import hotplug
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.option import canonical
from qlop.model.plan.plan import PlanInput
from qlop.model.units import MIB
from qlop.safety.managed_guests import known_config

Options = Mapping[str, OptionValue]

_CPU = ("vcpus", "cores", "sockets", "cpulimit")


def lowered_fields(source: PlanInput, write: ConfigureGuest) -> Iterator[tuple[set[str], bool]]:
    """Yield the changed fields of each lower limit, and whether it is too low for a running guest."""
    guest = source.observed.guests[write.vmid]
    if (have := known_config(guest)) is None:
        return
    stored = {**have.options, **{key: one.properties for key, one in have.nics.items()}}
    stored |= {key: one.properties for key, one in have.disks.items()}
    old = {key: one for key, one in stored.items() if key not in have.pending_new}
    old |= have.running_options
    new = {key: one for key, one in stored.items() if key not in write.delete}
    new |= {key: canonical(guest.kind, key, text) for key, text in write.set.items()}
    for fields, before, after, least in (
        *_measured(source, write, old, new),
        *_unmeasured(sorted(write.set.keys() & {*have.nics, *have.disks}), old, new),
    ):
        changed = {one for one in fields if _number(stored, one, -1) != _number(new, one, -1)}
        if changed and after < before:
            is_cut = after < least or 4 * after < before < inf
            yield changed, is_cut and guest.power is not Power.STOPPED


_Limit = tuple[tuple[str, ...], float, float, float]
"""The fields of a limit, its old and new value, and the lowest value that is no cut."""


def _measured(
    source: PlanInput, write: ConfigureGuest, old: Options, new: Options
) -> Iterator[_Limit]:
    """Yield memory and CPU. Before a reboot, half of their use counts."""
    is_vm, load = write.kind is GuestKind.VM, source.observed.usage.guests.get(write.vmid)
    load = load if load is not None and load.memory_used_bytes else None
    plugs = hotplug.features(old) if is_vm else {"memory"}
    memory, less = (_number(one, "memory", 512) for one in (old, new))
    used = load.memory_used_bytes / MIB if load else memory
    yield ("memory",), memory, less, used if "memory" in plugs else used / 2
    least = used / 2 if _number(new, "shares", 1) or not _number(old, "balloon", 1) else used
    yield ("balloon",), _number(old, "balloon") or memory, _number(new, "balloon") or inf, least

    def cores(options: Options) -> float:
        vcpus, count, sockets, limit = (_number(options, key) for key in _CPU)
        return (vcpus or (count or 1) * (sockets or 1)) if is_vm else (count or limit or inf)

    before, after = (min(cores(one), _number(one, "cpulimit") or inf) for one in (old, new))
    node = source.observed.nodes.get(write.node)
    whole = cores(old) if before < inf else node and node.cores
    used = load.cpu * whole if load and whole else before / 2
    is_hot = not is_vm or "cpulimit" in write.set or ("vcpus" in write.set and "cpu" in plugs)
    yield _CPU, before, after, max(used if is_hot else used / 2, 0.5 if before == inf else 0)


def _unmeasured(slots: list[str], old: Options, new: Options) -> Iterator[_Limit]:
    for name, default in (("swap", 512), ("cpuunits", 100), ("startup.down", inf)):
        before = _number(old, name, default)
        yield (name,), before, _number(new, name, default), 10 if before == inf else 0
    for slot in slots:
        mtus = (_number(one, f"{slot}.mtu") for one in (old, new))
        before, after = (mtu if 1 < mtu < 1280 else inf for mtu in mtus)
        yield (f"{slot}.mtu",), before, after, 1280 if before == inf else 0
        for name in ("rate", "mbps_rd", "mbps_wr", "iops_rd", "iops_wr"):
            way, both = f"{slot}.{name}", f"{slot}.{name.partition('_')[0]}"
            before, after = (_number(one, way) or _number(one, both) or inf for one in (old, new))
            least = 100 if "iops" in name else 5
            yield (way, both), before, after, least if before == inf else 0


def _number(options: Options, field: str, default: float = 0) -> float:
    key, _, name = field.partition(".")
    value = options.get(key, "")
    try:
        return float(value if isinstance(value, str) else value[name])
    except (KeyError, ValueError):
        return default
