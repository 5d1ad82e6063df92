"""Find the problems of nodes, and decide when they have ended."""

from qlop.model.status.node_outage import node_outages
from qlop.model.status.problem import DOWN, Problems, Proof, problem_of
from qlop.model.status.status import Status
from qlop.model.subject import Subject, SubjectKind


def down(status: Status) -> Problems:
    """Yield the nodes that are down."""
    for outage in node_outages(status):
        yield problem_of(outage, f"{DOWN}{outage.subject}", Proof.NODE)


def has_recovered(status: Status, _key: str, subject: str) -> bool | None:
    """Return whether the node of a problem works again, None if that is still open.

    False ends the problem without a word.
    """
    for node in status.nodes:
        if str(Subject(SubjectKind.NODE, node.name)) == subject:
            return node.online or None
    return False
