"""Make the status of a cycle from its plan."""

from collections.abc import Mapping
from functools import partial

from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.orders.states import open_orders
from qlop.cycle.controller.status import cycle_warnings, status, working
from qlop.cycle.controller.status.status import with_progress
from qlop.model.bugs import Hides, contained, judgement
from qlop.model.guest.health import Health
from qlop.model.ids import CycleId, OrderId, SubjectId, VmId
from qlop.model.orders.active_orders import in_force, planned
from qlop.model.orders.orders import Order
from qlop.model.plan import copy_checks, missing_zone
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.start_advice import StartAdvice
from qlop.model.reading import Known
from qlop.model.status import guests_alone, seen_boots
from qlop.model.status.renamed_guests import with_former_names
from qlop.model.status.status import BEFORE_FIRST_CYCLE, NodeStatus, Status, SubjectStatus
from qlop.rules.gates import later_approvals


class StatusBuilder:
    """Makes each status, and uses the guests and nodes again while the plan is the same."""

    def __init__(self) -> None:
        self._subjects: tuple[SubjectStatus, ...] = ()
        """The guests of the last plan, without the progress of their actions."""
        self._used: set[OrderId] = set()
        """The orders that the last complete observation has shown to be carried out."""

    def _orders(self, inputs: PlanInput) -> tuple[Order, ...]:
        """Return the open orders. One that was carried out stays so while its guest is unknown."""
        unused = open_orders(inputs)
        if inputs.observed.complete:
            active = in_force(inputs.orders, inputs.now)
            self._used = {order.id for order in active} - {order.id for order in unused}
        return tuple(order for order in unused if order.id not in self._used)

    def build(
        self,
        inputs: PlanInput,
        plan: Plan,
        cycle: CycleId,
        active: ActiveManifests,
        *,
        last: Status | None,
        is_same_plan: bool,
        leading: bool,
        progress: Mapping[SubjectId, str],
    ) -> Status:
        """Return the status without the parts of the daemon and of the features."""
        observed = inputs.observed
        times = (last.observed_at, last.reconciled_at) if last else (None, None)
        observed_at, reconciled_at = (
            (observed.taken_at, inputs.now) if observed.complete else times
        )
        is_same_plan = is_same_plan and last is not None
        before = last or BEFORE_FIRST_CYCLE

        subjects: tuple[SubjectStatus, ...] = ()
        with contained(judgement("the managed guests", Hides.OUTAGES, stops_plan=True)):
            if not is_same_plan:
                self._subjects = _subjects(inputs, plan, before)
            subjects = with_progress(self._subjects, progress)

        unhealthy = before.unhealthy
        other_unhealthy = before.other_unhealthy
        alone = before.unhealthy_alone
        others_alone = before.other_unhealthy_alone
        other_health: Mapping[VmId, Health] = {}
        with contained(judgement("the failed health checks", Hides.OUTAGES, stops_plan=True)):
            other_health = status.of_unmanaged(observed)
            unhealthy = working.reported_unhealthy(inputs, subjects, unhealthy)
            other_unhealthy = working.unhealthy_others(inputs, other_health, other_unhealthy)
            alone = working.reported_unhealthy(
                inputs, guests_alone.subjects_alone(subjects), alone
            )
            healths_alone = guests_alone.others_alone(other_health)
            others_alone = working.unhealthy_others(inputs, healths_alone, others_alone)

        orders = before.orders
        planned_orders = before.planned_orders
        silences = before.silences
        lacks_orders = last is None or last.lacks_orders
        with contained(judgement("the orders in force", stops_plan=True)):
            orders = self._orders(inputs)
            planned_orders = planned(inputs.orders, inputs.now)
            silences = status.silences(inputs)
            lacks_orders = False

        report = partial(
            Status,
            at=inputs.now,
            cycle=cycle,
            revision=inputs.desired.revision,
            observed_at=observed_at,
            reconciled_at=reconciled_at,
            leading=leading,
            quorate=observed.quorate == Known(True),
            has_lost_quorum=observed.quorate == Known(False),
            zone=inputs.desired.cluster.policy.timezone,
            zone_of_nodes=missing_zone.zone_of_nodes(inputs),
            nodes=before.nodes if is_same_plan else _nodes(inputs, last),
            subjects=subjects,
            guests=observed.guests,
            starts=StartAdvice(inputs),
            desired=inputs.desired,
            listed_checks=observed.listed_checks,
            unchecked_databases=observed.unchecked_databases,
            unmanaged=plan.unmanaged,
            unknown=plan.unknown,
            findings=plan.findings,
            cluster_ahead=inputs.cluster_ahead,
            gaps=observed.gaps,
            skipped=observed.skipped,
            usage=observed.usage,
            orders=orders,
            planned_orders=planned_orders,
            order_states=before.order_states,
            failed_orders=before.failed_orders,
            silences=silences,
            lacks_orders=lacks_orders,
            by_hand=plan.by_hand,
            keeping=plan.keeping,
            timed_snapshots=plan.timed_snapshots,
            awaiting_approval=plan.awaiting_approval,
            offers=plan.offers,
            fuses=plan.fuses,
            unhealthy=unhealthy,
            other_health=other_health,
            other_unhealthy=other_unhealthy,
            unhealthy_alone=alone,
            other_unhealthy_alone=others_alone,
            commit=active.commit,
        )
        with contained(judgement("the work of qlop", stops_plan=True)):
            return report(
                stalled=cycle_warnings.stalled(active, observed, plan, leading=leading),
                objects=with_progress(status.objects(inputs.history, observed, plan), progress),
                deeds=None if inputs.history.is_empty else inputs.history.deeds,
                boot_waits=seen_boots.still_waiting(inputs, subjects),
                restore_tests=tuple(
                    copy_checks.as_proven(test, inputs.desired)
                    for test in inputs.history.last_restore_tests
                ),
                fuse_limit=later_approvals.lowest_limit(inputs.desired, plan.awaiting_approval),
                windows=status.windows(inputs),
            )
        return report(stalled="")


def _subjects(inputs: PlanInput, plan: Plan, before: Status) -> tuple[SubjectStatus, ...]:
    found = status.subjects(inputs.desired, inputs.observed, inputs.history, plan)
    found = tuple(status.with_works(inputs, guest) for guest in found)
    found = with_former_names(found, inputs.orders.renames)
    found = working.with_lost_nodes(inputs, found)
    return working.with_earlier_outages(found, before.subjects)


def _nodes(inputs: PlanInput, last: Status | None) -> tuple[NodeStatus, ...]:
    """Return the nodes. If none could be read, return the last known ones."""
    if not inputs.observed.nodes and last is not None:
        return status.unseen(last.nodes)
    return status.nodes(inputs.desired, inputs.observed)
