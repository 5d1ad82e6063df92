"""Record why each action is taken: its reason, its commit, and the orders of people."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from itertools import groupby
from typing import assert_never

from qlop.model.action import expect
from qlop.model.action.action_id import approval_key, does
from qlop.model.action.traits import nodes_of
from qlop.model.action.verb import Verb
from qlop.model.desired.commit import Commit
from qlop.model.guest.purpose import original_service
from qlop.model.history.records import AnyIntended, Finished, History
from qlop.model.ids import ActionId, Revision
from qlop.model.orders import active_orders, orders
from qlop.model.orders.base import ReplicaOrder
from qlop.model.orders.timed_snapshot import KeepSnapshot
from qlop.model.plan import write_group
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.text.json_value import Document, Plain, json_value
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.descriptions import by_hand
from qlop.reporting.descriptions.order import what_text
from qlop.reporting.descriptions.request_commit import commits_for
from qlop.reporting.render.plan import action_document

_SHOWN = ("verb", "subject", "vmid", "node", "summary", "reason", "impact", "changes")


class DecisionTrail:
    """Writes the records about manifests and actions."""

    def __init__(self, trail: Trail, history: Callable[[], History]) -> None:
        self._trail = trail
        self._history = history
        self._in_force: tuple[Revision, Commit | None] | None = None

    def note_cycle(
        self, inputs: PlanInput, commit: Commit | None, plan: Plan, started: Collection[ActionId]
    ) -> None:
        """Record new manifests, changes by hand, and the actions that a cycle has started."""
        desired = inputs.desired
        manifests: Document = {"cluster": desired.cluster.name, "revision": desired.revision}
        if self._in_force != (desired.revision, commit):
            self._in_force = desired.revision, commit
            self._trail.write("manifests-in-force", {**manifests, "commit": json_value(commit)})
        watched = plan.seen.watched if plan.seen is not None else ()
        for guest in watched:
            if guest.changes and self._history().watched.get(guest.vmid) is guest:
                for event in by_hand.new_events(inputs.history.watched.get(guest.vmid), guest):
                    facts = by_hand.event_document(event, with_notes=False)
                    del facts["at"]
                    self._trail.write(str(facts.pop("notice")), facts)
        begun = (planned for planned in plan.actions if planned.id in started)
        for _, (first, *others) in groupby(begun, lambda planned: planned.action.subject):
            step = write_group.as_one(first, others)
            self._trail.write("action-started", manifests | self._decision(inputs, step))

    def note_orders(self, given: Sequence[orders.Order]) -> None:
        """Record orders that qlop has given itself."""
        self._trail.write_orders(given)

    def note_end(self, intended: AnyIntended, finished: Finished) -> None:
        """Record the result of an action."""
        facts: Document = {
            "action": intended.action,
            "attempt": intended.attempt,
            "subject": intended.subject,
            "result": finished.outcome.value,
            "message": finished.message,
        }
        self._trail.write("action-finished", facts)

    def _decision(self, inputs: PlanInput, planned: Planned) -> Document:
        history = self._history()
        document = action_document(planned)
        name = planned.service if isinstance(planned, PlannedAction) else None
        incomplete = history.incomplete_commits.values()
        commits = commits_for(planned, incomplete) if isinstance(planned, PlannedAction) else []
        service = inputs.desired.services.get(name) if name is not None else None
        given: list[Plain] = [
            {"id": one.id, "by": one.by, "text": what_text(one), "reason": one.reason}
            for one in active_orders.in_force(_orders_for(inputs.orders, planned), inputs.now)
            if applies(one, planned)
        ]
        return {
            "action": planned.id,
            "attempt": history.attempts.get(planned.id),
            **{key: document[key] for key in _SHOWN},
            "manifest": str(service.origin) if service is not None else None,
            "commit": json_value(commits[-1]) if commits else None,
            "orders": given,
        }


def _orders_for(given: active_orders.Orders, planned: Planned) -> active_orders.Orders:
    """Return the orders to search. An owner mark needs only one of thousands of adoptions."""
    if not isinstance(planned, PlannedAction) or not expect.OWNER.is_in(planned):
        return given
    vmid = planned.action.vmid
    return replace(
        given,
        adoptions={vmid: given.adoptions[vmid]} if vmid in given.adoptions else {},
        releases={vmid: given.releases[vmid]} if vmid in given.releases else {},
    )


def applies(order: orders.Order, planned: Planned) -> bool:
    """Return whether an order in force is about an action, its guest or its node."""
    if isinstance(order, orders.Approve):
        prepares = isinstance(planned, PlannedAction) and planned.prepares and not order.is_refusal
        is_for_reboot = prepares and does(order.action, Verb.REBOOT, planned.action.subject)
        return is_for_reboot or order.action in {planned.id, approval_key(planned.action)}
    if not isinstance(planned, PlannedAction):
        return isinstance(order, orders.Acknowledge) and planned.id in order.actions
    action = planned.action
    mark = planned.precondition.mark if planned.precondition is not None else None
    match order:
        case orders.Acknowledge():
            is_named = not order.actions.isdisjoint({planned.id, approval_key(action)})
            return is_named or planned.service in order.services
        case orders.BreakGlass():
            return order.scope.covers(action.subject, planned.service, nodes_of(action))
        case orders.Relocate() | orders.ReturnHome():
            return order.vmid == action.vmid
        case orders.Drain():
            return order.node == action.node
        case orders.Rename() | orders.RenameCluster():
            has_old_name = mark is not None and order.old in {mark.service, mark.cluster}
            return has_old_name and action.vmid in order.guests
        case orders.ConfirmMissing():
            return (planned.service, planned.index) in order.replicas
        case orders.MakeCopy() | orders.DeleteCopy():
            return order.replica == (
                original_service(planned.service),
                planned.index,
            )
        case KeepSnapshot():
            return order.first in {expect.ORDER.get(planned), expect.TAKEN_FOR.get(planned)}
        case ReplicaOrder():
            return order.replica == (planned.service, planned.index)
        case (
            orders.Suspend() | orders.Freeze() | orders.RunLoadTest() | orders.NotOurs()
            | orders.CancelReturn() | orders.Rebalance() | orders.Revoke() | orders.Accept()
            | orders.NodeOff() | orders.Silence()
        ):  # fmt: skip
            return False
        case _ as never:
            assert_never(never)
