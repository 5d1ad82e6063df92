"""Check that firewall changes concern only managed guests, and that they keep qlop's way in."""

from collections.abc import Collection, Iterator

from qlop.model.action.action import RemoveObject
from qlop.model.active_orders import in_force
from qlop.model.desired.traffic.access import OWN_NETWORK
from qlop.model.finding import Finding
from qlop.model.ids import ClusterName
from qlop.model.observed.cluster_object import is_ours
from qlop.model.observed.firewall import Version
from qlop.model.observed.reading import Known
from qlop.model.plan.access import AccessChange, GroupContent
from qlop.model.plan.plan import PlanInput, PlannedObject
from qlop.planner.audit.finding import refused
from qlop.planner.audit.managed_guests import known_config


def check_access(
    source: PlanInput, planned: PlannedObject, change: AccessChange, names: Collection[ClusterName]
) -> Iterator[Finding]:
    """Yield the reasons why a change of firewall rules is not safe."""
    reading = source.observed.firewalls.get(change.question.service)
    if reading is None or reading.found != Known(change.found):
        yield refused(planned, "no-evidence", "changes firewall rules that were not read")
    if change.found.group is not None and not is_ours(change.found.group, names):
        yield refused(planned, "not-ours", "changes a security group that qlop does not manage")
    for edit in change.guests:
        config = known_config(source.observed.guests.get(edit.place.vmid))
        mark = config.mark if config is not None else None
        if mark is None or mark.cluster not in names or mark.vmid != edit.place.vmid:
            yield refused(planned, "not-ours", f"changes the unmanaged guest {edit.place.vmid}")
    content = change.content
    drops = content is not None and any(rule["action"] != "ACCEPT" for rule in content.rules)
    if content is not None and drops and not _admits_qlop(source, content):
        yield refused(planned, "lockout", "would lock qlop out")
    begins = drops and not (change.found.version or Version()).is_enforced
    is_approved = planned.id in in_force(source.orders, source.now).approvals
    if (begins or isinstance(planned.action, RemoveObject)) and not is_approved:
        yield refused(planned, "consent", "lacks a required approval")


def _admits_qlop(source: PlanInput, content: GroupContent) -> bool:
    own, first = source.desired.cluster.networks.get(OWN_NETWORK), content.rules[0]
    members = content.sets.get(first.get("source", "").removeprefix("+dc/"))
    is_open = first["action"] == "ACCEPT" and "proto" not in first
    return own is not None and is_open and members == own.addresses
