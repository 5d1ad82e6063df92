"""Find the nodes that an action in flight needs, and the one that does not answer."""

from qlop.model.guest import source_file
from qlop.model.history.records import AnyIntended, History, Inflight, Intended
from qlop.model.ids import NodeName, SubjectId
from qlop.model.observed.state import Observed


def task_node(action: Inflight[AnyIntended]) -> NodeName | None:
    """Return the node that carries out an action, None for an object of the whole cluster."""
    intended = action.intended
    if action.upid is not None and action.upid.startswith("UPID:"):
        return NodeName(action.upid.split(":")[1])
    if isinstance(intended, Intended):
        return intended.node
    return NodeName(intended.options[source_file.NODE]) if _is_on_file(intended) else None


def _is_on_file(intended: AnyIntended) -> bool:
    return not isinstance(intended, Intended) and source_file.VOLUME in intended.options


def silent_node(action: Inflight[AnyIntended], observed: Observed) -> NodeName | None:
    """Return the node of an action that is offline, or has left the cluster."""
    if action.ended_at is not None or not observed.complete:
        return None
    target = action.intended.target if isinstance(action.intended, Intended) else None
    nodes = filter(None, (task_node(action), target))
    return next((node for node in nodes if not observed.is_online(node)), None)


def waiting_for_node(history: History, observed: Observed) -> frozenset[SubjectId]:
    """Return the subjects of the actions in flight that make no progress, because of their node."""
    waiting = (one for one in history.all_in_flight if silent_node(one, observed))
    return frozenset(one.intended.subject for one in waiting)
