"""Hold changes that could lose data until a restore of the guest was tested.

Restores, the undoing of a bad change, and emergencies never wait for a test.
"""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.action.action import MarkForReplacement, nodes_of
from qlop.model.desired.site_policy import ProofMode
from qlop.model.desired.source_name import is_restored
from qlop.model.features.restore_tests import TestResult
from qlop.model.guest.impact import Impact
from qlop.model.guest.purpose import purpose_of
from qlop.model.local_time import utc_text
from qlop.model.plan.plan import PlannedAction
from qlop.model.units import format_span
from qlop.model.verdict import Held, Hold


def hold_unproven(builder: PlanBuilder) -> None:
    """Hold or report the changes that could lose data, if no recent restore test has passed."""
    proof = builder.source.desired.cluster.policy.restore_proof
    if proof.mode is ProofMode.OFF:
        return
    for subject, first in builder.first_actions(_could_lose_data).items():
        if _is_exempt(builder, first):
            continue
        missing = _missing_proof(builder, first)
        if not missing:
            continue
        if proof.mode is ProofMode.REQUIRE:
            held = Held(
                reason=Hold.RESTORE_UNPROVEN,
                message=f"The change could lose data, and {missing}.",
                remedy=f"Run `qlop restore-test {subject}`. The change continues after the test has"
                " passed.",
            )
            builder.hold_from(subject, first.id, held)
        elif builder.source.desired.cluster.test_network is not None:
            builder.warn(subject, f"a change could lose data, and {missing}")


def _could_lose_data(planned: PlannedAction) -> bool:
    return planned.impact is Impact.DATA_LOSS and purpose_of(planned.service) is None


def _is_exempt(builder: PlanBuilder, planned: PlannedAction) -> bool:
    """Return whether a change undoes another one, restores a guest, or belongs to an emergency."""
    action = planned.action
    is_restore = isinstance(action, MarkForReplacement) and is_restored(action.build)
    if planned.undoes or is_restore:
        return True
    subject, nodes = planned.action.subject, nodes_of(planned.action)
    return any(
        order.scope.covers(subject, planned.service, nodes) for order in builder.orders.emergencies
    )


def _missing_proof(builder: PlanBuilder, planned: PlannedAction) -> str:
    """Return why there is no proof that the guest can be restored, empty text if there is one."""
    results = builder.source.history.restore_tests.get((planned.service, planned.index), ())
    passed = [result.at for result in results if result.result is TestResult.PASSED]
    within = builder.source.desired.cluster.policy.restore_proof.within
    if not passed:
        return "no restore test of this guest has passed yet"
    if builder.source.now - passed[-1] <= within:
        builder.replan_at(passed[-1] + within)
        return ""
    return (
        f"its last successful restore test was at {utc_text(passed[-1])}, more than"
        f" {format_span(within)} ago"
    )
