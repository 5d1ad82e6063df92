"""Decide what becomes of an action when one of its nodes dies.

While the node is only offline, its task may still run, so the action stays in flight. The action
ends when the task can't change the guest any more: the node has left the cluster, or the guest is
on another node. The state of the cluster then shows the result.
"""

from dataclasses import dataclass, replace

from qlop.guests.changes import power
from qlop.guests.lost_answers import Settled, has_taken_effect
from qlop.model.action.verb import Verb
from qlop.model.history.action_nodes import silent_node, task_node
from qlop.model.history.records import AnyIntended, History, Inflight, Intended, Outcome
from qlop.model.ids import NodeName, Upid
from qlop.model.local_time import utc_clock_text
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.outage import offline_remedy
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold


@dataclass(frozen=True, slots=True, kw_only=True)
class StopTask:
    """The task waits for a target that has left the cluster, so it can't succeed."""

    node: NodeName
    upid: Upid


def settle(action: Inflight[AnyIntended], observed: Observed) -> Settled | StopTask | None:
    """Return how an action with a dead node ends. None: it has no such node, or it has to wait."""
    node = silent_node(action, observed)
    if node is None:
        return None
    guests = _guests(action.intended, observed)
    if any(observed.is_online(one.node) and not isinstance(one.config, Known) for one in guests):
        return None
    if node not in observed.nodes:
        event = f"node {node} has left the cluster during the task"
        worker, may_run = (
            task_node(action),
            _is_running(action, observed) or not observed.has_tasks,
        )
        if worker and worker != node and action.upid is not None and may_run:
            return StopTask(node=worker, upid=action.upid)
    elif node == task_node(action) and guests and _have_left(action, guests, observed):
        event = f"node {node} went offline during the task, and the guest is on {guests[0].node}"
    else:
        return None
    if isinstance(action.intended, Intended) and has_taken_effect(action.intended, observed):
        return Settled(outcome=Outcome.SUCCEEDED, message=f"{event}; the change has taken effect")
    return Settled(outcome=Outcome.FAILED, message=f"{event}, so its result is unknown")


def _guests(intended: AnyIntended, observed: Observed) -> list[ObservedGuest]:
    vmids = intended.touches if isinstance(intended, Intended) else ()
    return [observed.guests[vmid] for vmid in vmids if vmid in observed.guests]


def _have_left(
    action: Inflight[AnyIntended], guests: list[ObservedGuest], observed: Observed
) -> bool:
    """Return whether the guests are out of the reach of a task on an offline node.

    A migration still works on its target, until it has removed the lock there.
    """
    intended = action.intended
    target = intended.target if isinstance(intended, Intended) else None
    return all(
        observed.is_online(one.node) and not (one.lock and one.node == target) for one in guests
    )


def without_settled(history: History, observed: Observed) -> History:
    """Return the history for a command that only reads, and so can't record these results."""
    ended = {
        one.intended.subject
        for one in history.all_in_flight
        if isinstance(settle(one, observed), Settled)
    }
    if not ended:
        return history
    return replace(
        history,
        inflight={name: one for name, one in history.inflight.items() if name not in ended},
        objects_in_flight={
            name: one for name, one in history.objects_in_flight.items() if name not in ended
        },
    )


def hold(action: Inflight[AnyIntended], observed: Observed) -> Held | None:
    """Return the hold of an action that waits for a dead node, None if its nodes are online."""
    node, intended = silent_node(action, observed), action.intended
    if node is None:
        return None
    state = "is offline" if node in observed.nodes else "has left the cluster"
    message = (
        f"Node {node} {state}, so the result of '{intended.summary or intended.verb.value}' is"
        f" unknown. It began at {utc_clock_text(intended.at)}."
    )
    guest = next(iter(_guests(intended, observed)), None)
    remedy = (guest and guest.node == node and power.ha_remedy(guest, observed)) or ""
    worker = task_node(action)
    if worker != node and intended.verb is Verb.MIGRATE and _is_running(action, observed):
        remedy = (
            f"The task waits for {node}. To keep the guest on {worker}, stop the task in PVE, or run"
            f" on a node: `pvesh delete '/nodes/{worker}/tasks/{action.upid}'`."
        )
    return Held(reason=Hold.NODE_OFFLINE, message=message, remedy=remedy or offline_remedy(node))


def _is_running(action: Inflight[AnyIntended], observed: Observed) -> bool:
    return any(task.upid == action.upid and not task.exit_status for task in observed.tasks)
