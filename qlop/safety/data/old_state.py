"""Refuse each loss of data while the journal and the manifests may have gone back in time."""

from collections.abc import Iterator

from qlop.model.action.traits import traits_of
from qlop.model.action.verb import Verb, verb_of
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force, orders_of
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.relocation import is_agreed_replacement
from qlop.safety.consent.orders import is_approved
from qlop.safety.finding import refused


def check_old_state(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that may lose data without a new approval or a new order of a restore."""
    absence = source.absence
    if absence is None:
        return
    given = in_force(source.orders, source.now)
    new = orders_of(order for order in given if order.at >= absence.orders_since)
    for planned in plan.on_guests:
        trial = source.history.trials.get((planned.service, planned.index))
        if planned.undoes and trial is not None and absence.trusts(trial.applied_at):
            continue
        is_swap = (
            verb_of(planned.action) is Verb.REPLACE
            and (planned.service, planned.index) in new.restores
        ) or (planned.action.vmid in new.relocations and is_agreed_replacement(source, planned))
        if traits_of(planned.action).may_lose_data and not (
            is_swap or is_approved(source, new, planned)
        ):
            yield refused(
                planned, "data-loss", "relies on a journal that may have gone back in time"
            )
