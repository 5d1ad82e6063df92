"""Check that no plan writes what a node does not have: a bridge, cores, memory.

PVE accepts all of these. The guest then has no network, or fails at its next start.
"""

from collections.abc import Iterator, Mapping

from qlop.model.action.action import ConfigureGuest, CreateGuest
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.units import MIB
from qlop.safety.finding import refused
from qlop.safety.managed_guests import known_config


def check_node_limits(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that need more than their node has.

    Values that the guest already has are not checked.
    """
    for planned in plan.on_guests:
        action = planned.action
        if isinstance(action, ConfigureGuest | CreateGuest):
            written = action.set if isinstance(action, ConfigureGuest) else action.params
            for missing in _missing(source, planned, written):
                why = f"needs {missing}, which node {action.node} does not have"
                yield refused(planned, "node-limits", why)


def _missing(
    source: PlanInput, planned: PlannedAction, written: Mapping[str, str]
) -> Iterator[str]:
    action, observed = planned.action, source.observed
    config = known_config(observed.guests.get(action.vmid))
    nics = config.nics if config is not None else {}
    bridges = observed.site.bridges.get(action.node) if observed.site is not None else None
    for key, value in written.items():
        bridge = _bridge(value) if key.startswith("net") else ""
        is_new = key not in nics or nics[key].properties.get("bridge") != bridge
        if bridge and is_new and bridges is not None and bridge not in bridges:
            yield f"bridge {bridge}"
    node, want = observed.nodes.get(action.node), source.desired.guests.get(action.subject)
    if node is None or want is None:
        return
    old = config.options if config is not None else {}
    deleted = action.delete if isinstance(action, ConfigureGuest) else ()
    new = {**{key: old[key] for key in old if key not in deleted}, **written}
    cores = _number(new, "cores") * _number(new, "sockets")
    old_cores = _number(old, "cores") * _number(old, "sockets")
    if action.kind is GuestKind.VM and 0 < node.cores < cores and cores > old_cores:
        yield f"{cores} cores"
    memory = _number(written, "memory")
    usable = node.memory_bytes * max(1.0, source.desired.cluster.policy.memory_overcommit)
    is_more = memory > _number(old, "memory") and 0 < usable < memory * MIB
    if is_more and want.power is Power.RUNNING:
        yield f"{memory} MiB of memory"


def _bridge(nic: str) -> str:
    return dict(part.partition("=")[::2] for part in nic.split(",")).get("bridge", "")


def _number(options: Mapping[str, OptionValue], key: str) -> int:
    """Return the number in an option, by default 1."""
    value = options.get(key)
    return int(value) if isinstance(value, str) and value.isdecimal() else 1
