"""Find the accepted faults that are over. The other risks are states that may come and go."""

from collections.abc import Sequence

from qlop.model.features.protections.overdue import all_waits
from qlop.model.features.protections.report import Protection
from qlop.model.features.risks import RiskKind
from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.orders.orders import Accept
from qlop.model.status.node_outage import node_subject
from qlop.model.status.outage import CLUSTER
from qlop.model.status.problem import Problem, accepted_parts
from qlop.model.status.renamed_guests import new_subjects
from qlop.model.status.status import Status
from qlop.reporting.problems import space
from qlop.reporting.problems.find import problems_of
from qlop.watch.risks.show.in_daemon import is_complete

_REMEMBERED = ("zfs-", "stays-off", "silent-agent", Protection.UPDATES.value)
"""These risks stay in the status until qlop has seen their end."""
_OF_BACKUPS = (
    RiskKind.DAMAGED.value,
    RiskKind.KEY_MISSING.value,
    RiskKind.JOB_WITHOUT_BACKUP.value,
)
_PASSING = (*_REMEMBERED, *_OF_BACKUPS, *space.RISKS)


def expiring(status: Status) -> list[Accept]:
    """Return the acceptances that end with their risks."""
    accepted = [order for order in status.orders if isinstance(order, Accept)]
    return [order for order in accepted if not order.is_recurring]


def ends_with_cause(order: Accept) -> bool:
    """Return whether an order is for one cause of a warning or a broken protection."""
    return not accepted_parts(order) and (bool(order.cause) or order.subject == CLUSTER)


def ends_with_recovery(order: Accept) -> bool:
    """Return whether an order ends as soon as its fault is over."""
    is_fault = order.risk.startswith(_PASSING) and order.risk != space.RISKS[0]
    return is_fault or ends_with_cause(order)


def outlived(status: Status, problems: Sequence[Problem] | None = None) -> list[Accept]:
    """Return the orders that would silence the next fault of their kind."""
    orders = [order for order in expiring(status) if order.risk.startswith(_PASSING)]
    if not (orders and status.is_read and status.watched):
        return []
    found = problems_of(status) if problems is None else problems
    used = {one.accepted for one in found}
    is_read = is_complete(status) and all(
        one.code != RiskKind.BACKUP_UNKNOWN.value for one in found
    )

    def is_over(order: Accept) -> bool:
        if order.risk in space.RISKS:
            subject = new_subjects(status).get(order.subject, order.subject)
            return space.is_outgrown(order, subject, status, found)
        if order in used:
            return False
        return is_read if order.risk in _OF_BACKUPS else _has_seen_end(order, status)

    return [*filter(is_over, orders)]


def _has_seen_end(order: Accept, status: Status) -> bool:
    """Return whether a fresh look shows the end. The fault may only be missing in qlop's memory."""
    if order.risk == Protection.UPDATES.value:
        nodes = status.protections.updates
        waits = {wait.part for wait in all_waits(nodes)}
        return bool(nodes) and waits.isdisjoint(accepted_parts(order))
    if order.risk.startswith("zfs-"):
        node = order.subject.rpartition("@")[2]
        return node in status.seen.pool_healths or all(
            other.name != node for other in status.nodes
        )
    for listed in status.nodes:
        if node_subject(listed.name) == order.subject:
            return listed.online
    vmids = {VmId(int(name)) for name in order.other_names if name.isdecimal()}
    if order.risk == "silent-agent":
        return vmids.isdisjoint(status.seen.unanswered)
    return all(status.guests[vmid].power is Power.RUNNING for vmid in vmids & status.guests.keys())
