"""Give the page the facts that choose the steps for an offline node. The page words the steps."""

from qlop.model.ids import NodeName
from qlop.model.messages.remedy import command
from qlop.model.orders.orders import Relocate
from qlop.model.status.guest_record import awaits_adoption
from qlop.model.status.outage import Cause, restore_command
from qlop.model.status.problem import Problem
from qlop.reporting.render.status.situation import Fields, Situation, first_rows


def steps_for(situation: Situation, problem: Problem) -> Fields | None:
    """Return the facts for the steps, None unless a member of the cluster is offline."""
    status = situation.status
    outage = problem.outage
    if outage is None or outage.cause is not Cause.NODE_OFFLINE or outage.node is None:
        return None
    name = outage.node
    if not any(node.name == name and node.is_member for node in status.nodes):
        return None
    stranded = [guest for guest in situation.records if guest.node == name]
    moves = [order for order in status.orders if isinstance(order, Relocate)]
    return {
        "node": name,
        "has_bug": status.lacks_plan,
        "has_guests": bool(stranded),
        "has_unmanaged": any(
            not guest.declared or awaits_adoption(guest.declared) for guest in stranded
        ),
        "was_restored": any(order.node == name and not order.is_noticed for order in moves),
        "newer_data": first_rows(with_newer_data(situation, name)),
        "restore": restore_command(name).text,
        "failback": command("qlop", "failback", name).text,
    }


def with_newer_data(situation: Situation, node: NodeName | None) -> list[str]:
    """Return the guests that run from a replica, and whose newest data the node's boot endangers."""
    starts = situation.status.protections.replica_starts.values()
    at_risk = (start for start in starts if node in start.better_on and start.protection)
    guests = (situation.records.with_vmid(start.vmid) for start in at_risk)
    return [guest.name for guest in guests if guest is not None]
