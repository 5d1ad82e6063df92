"""Decide whether the VM of the test network leaves a drained node. It has no users."""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.changes import power
from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def is_runner(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a guest is ``testNetwork.runner``, and is connected to nothing else."""
    network = builder.source.desired.cluster.test_network
    if network is None or guest.vmid != network.runner or not isinstance(guest.config, Known):
        return False
    bridges = {nic.properties.get("bridge") for nic in guest.config.value.nics.values()}
    return bridges == {network.bridge} and not power.is_ha_managed(guest)


def runner_stays(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether a guest is the runner, and no other node has its bridge."""
    network = builder.source.desired.cluster.test_network
    if network is None or not is_runner(builder, guest):
        return False
    site = builder.capacity.site()
    return site is not None and not any(
        network.bridge in bridges for node, bridges in site.bridges.items() if node != guest.node
    )


def runner_note(builder: PlanBuilder, node: NodeName) -> str:
    """Return a sentence about the runner if it is on a drained node, else an empty text."""
    network = builder.source.desired.cluster.test_network
    guest = builder.source.observed.guests.get(network.runner) if network is not None else None
    if guest is None or guest.node != node or not isinstance(guest.config, Known):
        return ""
    starts = guest.config.value.options.get("onboot") == "1" or guest.vmid in builder.replicas
    later = "" if starts else " Start it again after a reboot."
    return f"The exception is VM {guest.vmid} (testNetwork.runner), which stays.{later}"
