"""Find the limits that a write lowers, and decide which of them it cuts.

A *cut* leaves less than the guest uses, or less than a quarter of the present limit. Pending values
count too, because any start applies them. PVE lists no present use of disks, networks and swap.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from math import inf

from qlop.model.guest.guest import GuestKind, OptionValue
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import canonical
from qlop.model.ids import StorageId
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.reason import Reason
from qlop.model.units import MIB
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import hiding_mounts
from qlop.rules.config.config_diff import ConfigDiff
from qlop.rules.data.snapshot_support import pauses_backups

Numbers = Mapping[str, float]
"""The numbers in a configuration, by field: ``memory``, ``net0.rate``."""

IPV6_MTU = 1280
_CPU = ("sockets", "cores", "vcpus", "cpulimit")
_MEMORY, _BALLOON = ("memory",), ("balloon",)
_BELOW_USE = "is less than the guest has used"
_LEAST = {"MB/s": 5, "IOPS": 100, "cores": 0.5, "s": 10, "bytes": IPV6_MTU}
"""The lowest ordinary limit where there was none, by its unit."""


@dataclass(frozen=True, slots=True)
class Lowered:
    """The changed fields of a lower limit. ``harm`` is empty unless the limit is cut."""

    fields: frozenset[str]
    harm: str
    is_mount: bool = False
    """A mount point hides files of the guest. It waits like a cut, but harms no new guest."""


def lowered(
    diff: ConfigDiff, guest: ObservedGuest, have: GuestConfig, builder: PlanBuilder
) -> Iterator[Lowered]:
    """Yield the limits that ``diff`` lowers. A cut stays one when a restart lowers the use."""
    observed = builder.inputs.observed
    stored = {**have.options, **{key: one.properties for key, one in have.disks.items()}}
    stored |= {key: one.properties for key, one in have.nics.items()}
    written = {key: canonical(guest.kind, key, text) for key, text in diff.set.items()}
    now, after = _numbers(stored), _numbers(stored | written | dict.fromkeys(diff.delete, ""))
    before = _numbers({**stored, **dict.fromkeys(have.pending_new, ""), **have.running_options})
    hot = {change.field for change in diff.changes if change.impact is Impact.HOT}
    known = builder.inputs.history.last_known.get(guest.vmid)
    has_run = diff.is_running or (known is not None and known.has_run)
    yield from _hiding_mounts(builder, diff, guest, have) if has_run else ()
    pairs = zip(_limits(guest, have, before), _limits(guest, have, after), strict=True)
    for (name, unit, fields, old), (_, _, _, new) in pairs:
        changed = frozenset(one for one in fields if now.get(one) != after.get(one))
        if not changed or new >= old:
            continue
        use = _use(fields, guest, before, observed) if has_run else 0.0
        # After a reboot the guest adapts. Much of the used memory of a VM is its file cache.
        share = 1.0 if changed & hot else 0.5
        if fields == _BALLOON and after.get("shares") != 0:
            share = 0.5  # PVE takes the memory only if the node is short of it.
        # If the use is unknown, qlop assumes a high one, and may ask without need.
        assumed = old / 2 if fields == _CPU else before.get("memory", 512)
        harm, cut = "", (guest.vmid, f"{fields[0]} {old:.10g} {new:.10g}")
        if old == inf and new < _LEAST[unit]:
            harm = f"is less than {_LEAST[unit]} {unit}"
        elif new < old / 4 < inf:
            harm = f"is less than a quarter of the present {old:.10g} {unit}"
        elif cut in builder.inputs.history.cuts:
            harm = _BELOW_USE
        elif use is None and new < share * assumed:
            harm = "may be too low, because the present use is unknown"
        elif use is not None and new < share * use:
            harm = _BELOW_USE
            builder.cuts.add(cut)
        yield Lowered(changed, harm and f"The new {name} ({new:.10g} {unit}) {harm}")


def _hiding_mounts(
    builder: PlanBuilder, diff: ConfigDiff, guest: ObservedGuest, have: GuestConfig
) -> Iterator[Lowered]:
    for found in hiding_mounts.in_write(diff.set, have):
        if hiding_mounts.is_dangerous(builder.inputs, found):
            harm = f"The mount point hides all files that the guest has in {found.path}"
            if found.slot not in have.disks and _pauses(builder, guest, diff.set[found.slot]):
                harm += ". Its storage has no snapshots, so each backup will pause the container"
            yield Lowered(frozenset({found.field}), harm, is_mount=True)


def _pauses(builder: PlanBuilder, guest: ObservedGuest, written: str) -> bool:
    """Return whether a new mount point, such as ``nas:8,backup=1,mp=/srv``, pauses backups."""
    volume, *properties = written.split(",")
    storage = StorageId(volume.partition(":")[0])
    is_saved = "backup=1" in properties
    return is_saved and pauses_backups(builder.inputs.observed, guest.node, storage)


def with_harm(step: ProposedAction, limits: list[Lowered]) -> ProposedAction:
    """Return a write with the harm of its cuts. Those that take effect at once are downtime."""
    cut = {name.partition(".")[0] for one in limits if one.harm for name in one.fields}
    if not any(change.field in cut for change in step.changes):
        return step
    changes = tuple(
        replace(one, impact=Impact.DOWNTIME)
        if one.field in cut and one.impact is Impact.HOT
        else one
        for one in step.changes
    )
    harms = dict.fromkeys(f". {one.harm}" for one in limits if one.harm)
    reason = Reason(step.reason, "".join(harms))
    return replace(step, changes=changes, impact=max(one.impact for one in changes), reason=reason)


def _limits(
    guest: ObservedGuest, have: GuestConfig, values: Numbers
) -> Iterator[tuple[str, str, tuple[str, ...], float]]:
    """Yield the name, the unit, the fields and the value of each limit. No limit is ``inf``.

    The manifest's ``shutdown.timeout`` is not stored in PVE, so qlop does not ask about a lower one.
    """
    get, memory = values.get, values.get("memory", 512)
    yield "memory", "MiB", _MEMORY, memory
    yield "balloon", "MiB", _BALLOON, get("balloon") or memory
    yield "swap", "MiB", ("swap",), get("swap", 512)
    yield "CPU limit", "cores", _CPU, min(_cores(guest, values) or inf, get("cpulimit") or inf)
    yield "CPU weight", "units", ("cpuunits",), get("cpuunits", 100)
    yield "shutdown timeout", "s", ("startup.down",), get("startup.down", inf)
    for slot in sorted(have.nics):
        yield f"rate of {slot}", "MB/s", (f"{slot}.rate",), get(f"{slot}.rate") or inf
        mtu = get(f"{slot}.mtu", inf)  # 1 is the MTU of the bridge.
        yield f"MTU of {slot}", "bytes", (f"{slot}.mtu",), mtu if 1 < mtu < IPV6_MTU else inf
    for slot in sorted(have.disks):
        for both, unit in ((f"{slot}.mbps", "MB/s"), (f"{slot}.iops", "IOPS")):
            for way in (f"{both}_rd", f"{both}_wr"):
                yield f"limit of {slot}", unit, (both, way), get(way) or get(both) or inf


def _cores(guest: ObservedGuest, values: Numbers) -> float:
    """Return the cores of which PVE lists the used share (``vmstatus``). 0: all of the node."""
    if guest.kind is GuestKind.VM:
        return values.get("vcpus") or values.get("sockets", 1) * values.get("cores", 1)
    return values.get("cores") or values.get("cpulimit", 0)


def _use(
    fields: tuple[str, ...], guest: ObservedGuest, values: Numbers, observed: Observed
) -> float | None:
    """Return how much of a limit is used, None if that is unknown. 0 if PVE never lists it."""
    if fields not in {_MEMORY, _BALLOON, _CPU}:
        return 0.0
    load, node = observed.usage.guests.get(guest.vmid), observed.nodes.get(guest.node)
    if load is None or not load.memory_used_bytes:
        return None
    if fields != _CPU:
        return load.memory_used_bytes / MIB
    cores = _cores(guest, values) or (node.cores if node is not None else 0)
    return load.cpu * cores if cores else None


def _numbers(options: Mapping[str, OptionValue]) -> Numbers:
    numbers = {}
    for key, value in options.items():
        properties = {"": value} if isinstance(value, str) else value
        for name, text in properties.items():
            if text.replace(".", "", 1).isdecimal():
                path = f"{key}.{name}" if name else key
                numbers[path] = float(text)
    return numbers
