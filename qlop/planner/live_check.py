"""Check whether the cluster has everything that the manifests name, and enough resources.

The planner checks this only for changes. This check also covers existing settings.
"""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.desired.state import CloneSource, Desired, DesiredGuest
from qlop.model.history.records import History
from qlop.model.ids import NodeName
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.rules.builder.capacity import Capacity, storage_on
from qlop.rules.builder.missing_privilege import VNET
from qlop.rules.config import can_start, device_check, node_check
from qlop.rules.ownership import ownership
from qlop.rules.placement import find_template
from qlop.rules.placement.choose_node import is_allowed


def check(desired: Desired, observed: Observed) -> tuple[Finding, ...]:
    """Return one finding for everything that a service needs and the cluster does not have."""
    owners = ownership.identify(desired.cluster.name, observed, History())
    capacity = Capacity(desired, observed, owners)
    found: dict[tuple[str, str], Finding] = {}
    for name in sorted(desired.guests):
        want = desired.guests[name]
        for message in _problems(want, owners.owned.get(want.replica), observed, capacity):
            found.setdefault(
                (want.service, message),
                Finding.error(
                    "not-in-cluster",
                    f"{want.service}: {message}",
                    origin=want.origin,
                    hint="Correct the manifest, or add what is missing in PVE."
                    + (f" {VNET}" if _lacks_bridge(want, capacity) else ""),
                ),
            )
    unread = observed.site.unread if observed.site is not None else ()
    warnings = (Finding.warning("not-checked", text) for text in unread)
    return (*found.values(), *warnings)


def _lacks_bridge(want: DesiredGuest, capacity: Capacity) -> bool:
    """Return whether no node lists one of the bridges of a guest."""
    site = capacity.site()
    listed = {name for bridges in site.bridges.values() for name in bridges} if site else set()
    names = {nic.properties["bridge"] for nic in want.nics if "bridge" in nic.properties}
    return bool(listed) and not names <= listed


def _problems(
    want: DesiredGuest, guest: ObservedGuest | None, observed: Observed, capacity: Capacity
) -> Iterator[str]:
    """Yield why a guest can't match its manifest: on its node or, without a node, on any node."""
    present = guest.pool if guest is not None else None
    stays_outside = guest is not None and present is None
    is_checked = not (want.leaves_pool and (stays_outside or observed.token_rights is None))
    held = node_check.pool_hold(want, capacity, present) if is_checked else None
    if held is not None and want.pool not in capacity.declared_pools:
        yield held.message
    nodes = [
        name
        for name, node in sorted(observed.nodes.items())
        if node.online and is_allowed(want, name)
    ]
    if guest is not None:
        nodes = [guest.node]
    by_node = {node: set(_node_problems(want, guest, node, observed, capacity)) for node in nodes}
    if not all(by_node.values()):
        return
    for node, texts in by_node.items():
        for text in sorted(texts):
            yield f"node {node} {text}"


def _node_problems(
    want: DesiredGuest,
    guest: ObservedGuest | None,
    node: NodeName,
    observed: Observed,
    capacity: Capacity,
) -> Iterator[str]:
    needs = replace(can_start.declared(want), home=node if guest else None, runs=False)
    for found in can_start.obstacles(needs, node, capacity):
        if found.weight is not can_start.Weight.UNKNOWN:
            yield found.text
    mappings = (device_check.lacks(device, node, capacity) for device in needs.mappings)
    yield from filter(None, (node_check.memory_problem(want, node, capacity), *mappings))
    storages = [disk.storage for disk in want.disks]
    if guest is None and isinstance(want.source, CloneSource) and want.source.full:
        storages.append(want.source.storage)
    for storage in filter(None, storages):
        text = node_check.storage_refusal(want, storage, storage_on(observed, storage, node))
        if text:
            yield text
    if guest is not None:
        return
    refused = node_check.file_refusal(want, node, capacity)
    if refused is not None:
        yield refused[1]
    if isinstance(want.source, CloneSource) and not want.source.is_built:
        templates = [guest for guest in observed.guests.values() if guest.template]
        template = find_template.find(want, want.source, node, observed, templates)
        if isinstance(template, str):
            yield template
